package repair_test

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

func TestSkipLeavesNoFillerAtTheEndOfAQueue(t *testing.T) {
	for _, tt := range []struct {
		lost    []int
		fillers []bool // of the remaining units
	}{
		{[]int{1, 4}, []bool{false, true, false, false}},
		{[]int{1, 2, 3, 4}, []bool{false}},
		{[]int{0, 1, 2, 3, 4}, nil},
	} {
		t.Run(fmt.Sprint(tt.lost), func(t *testing.T) {
			dir := golden.TempDir(t)
			put := func(topic string) (physical, queueOffset int64) {
				s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 16, QueueSegmentSize: 40, IndexSlots: 7, IndexEntries: 50})
				require.NoError(t, err)
				r, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte("some body")})
				require.NoError(t, err)
				require.NoError(t, s.Close(t.Context()))
				return r.PhysicalOffset, r.QueueOffset
			}
			var lost []int64
			for i, topic := range []string{"A", "A", "A", "A", "A", "B"} {
				at, _ := put(topic)
				if slices.Contains(tt.lost, i) {
					lost = append(lost, at)
				}
			}
			for _, at := range lost {
				write(t, dir, log0, at+90, []byte{1})
			}
			before, r := content(t, dir), open(t, dir)
			_, err := r.Skip(t.Context())
			require.NoError(t, err)
			_, err = r.Undo()
			require.NoError(t, err)
			require.Equal(t, before, content(t, dir))
			_, err = r.Skip(t.Context())
			require.NoError(t, err)
			require.NoError(t, r.Close())

			d, err := read.Open(os.DirFS(dir))
			require.NoError(t, err)
			var fillers []bool
			for u, err := range d.Queues(t.Context(), read.QueueFilter{Topic: "A"}, func(finding.Finding) {}) {
				require.NoError(t, err)
				fillers = append(fillers, u.IsFiller())
			}
			require.Equal(t, tt.fillers, fillers)
			require.Empty(t, findings(t, dir))
			_, next := put("A")
			require.EqualValues(t, 5, next)
			require.Empty(t, findings(t, dir))
		})
	}
}
