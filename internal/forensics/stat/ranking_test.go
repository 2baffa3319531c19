package stat

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

func TestALateHeavyKeyIsRankedInBoundedMemory(t *testing.T) {
	for padding, count := range map[int]int64{0: 2 * maxShares, 30000: 1000} {
		var k ranking
		var heavy int64
		r, name := &read.LogRecord{Size: 100}, make([]byte, padding, padding+20)
		for n := int64(1); n <= count; n++ {
			k.add(strconv.AppendInt(name, n, 10), n, r)
			if n > count*3/4 && n%10 == 0 {
				k.add([]byte("heavy"), n, r)
				k.add([]byte("heavy"), n, r) // the message repeats its key
				heavy += 100
			}
		}
		require.LessOrEqual(t, len(k.shares), min(maxShares, maxRankedBytes/(padding+1)+2))
		first := k.sorted()[0]
		require.Equal(t, "heavy", first.Name)
		require.InDelta(t, heavy, first.Bytes, float64(k.floor))
		require.Less(t, k.floor, heavy/2)
	}
}
