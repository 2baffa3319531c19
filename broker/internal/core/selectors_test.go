package core

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

func TestSQLFiltersCannotFillMemory(t *testing.T) {
	longtest.Only(t)
	var c state
	c.current.Store(&Settings{})
	large := func(n int) string { return fmt.Sprintf("a IN (%s'%d')", strings.Repeat("'',", 10000), n) }
	var held []*filter.Selector
	for {
		s, err := c.selector(share.Owner{}, large(len(held)))
		if err != nil {
			require.Equal(t, refusal.Busy, refusal.KindOf(err))
			break
		}
		held = append(held, s)
		require.LessOrEqual(t, len(c.selectors.parsed)*s.Size(), maxCachedSelectors)
		require.LessOrEqual(t, len(held)*s.Size(), maxLiveSelectors)
	}
	clear(held)
	require.Eventually(t, func() bool {
		runtime.GC()
		_, err := c.selector(share.Owner{}, large(-1))
		return err == nil
	}, time.Minute, time.Millisecond)
}
