package transfer

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnImportMovesTheClaimsThatNoConsumerCouldReach(t *testing.T) {
	var input strings.Builder
	for n, offset := range []int{9, 9, 12, 1 << 40} {
		r := sample(int64(n))
		r.Properties = []byte("INNER_MULTI_DISPATCH\x01%LMQ%a\x02INNER_MULTI_QUEUE_OFFSET\x01" + strconv.Itoa(offset))
		input.WriteString(lineOf(t, r))
	}
	s, done, err := build(t, input.String())
	require.NoError(t, err)
	require.Equal(t, []string{"9=m0", "10=m1", "12=m2", "13=m3"}, served(t, s, "%LMQ%a"))
	require.EqualValues(t, 2, done.Renumbered)
}

func TestAnArchivedMessageDoesNotReturnToItsLightQueues(t *testing.T) {
	var input strings.Builder
	for n := range int64(2) {
		r := sample(n)
		r.Properties = fmt.Appendf(nil, "INNER_MULTI_DISPATCH\x01%%LMQ%%a\x02INNER_MULTI_QUEUE_OFFSET\x01%d", n)
		if n == 0 {
			r.PhysicalOffset = -1
		}
		input.WriteString(lineOf(t, r))
	}
	s, _, err := build(t, input.String())
	require.NoError(t, err)
	require.Equal(t, []string{"1=m1"}, served(t, s, "%LMQ%a"))
}
