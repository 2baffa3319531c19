package ends_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

func TestAQueueContinuesAfterWhatGroupsHaveReadOnlyIfItCanHaveLostThat(t *testing.T) {
	crashed, copied, expired := ends.Losses{Troubled: true}, ends.Losses{Copy: true}, ends.Losses{LogGone: 1 << 30}
	for _, c := range []struct {
		name         string
		losses       ends.Losses
		topic        string
		shown, saved int64
		read         []int64
		want         int64
	}{
		{name: "whole", shown: 10, read: []int64{15}, want: 10},
		{name: "new", read: []int64{5}, want: 0},
		{name: "a saved end", shown: 10, saved: 12, read: []int64{15}, want: 12},
		{name: "crashed", losses: crashed, shown: 10, read: []int64{15, 3, 12}, want: 15},
		{name: "crashed, and the folder is lost", losses: crashed, read: []int64{15}, want: 15},
		{name: "crashed, at the limit", losses: crashed, shown: 10, read: []int64{65546}, want: 65546},
		{name: "crashed, past the limit", losses: crashed, shown: 10, read: []int64{65547}, want: 10},
		{name: "crashed, one group is wild", losses: crashed, shown: 10, read: []int64{928803233967072000, 15}, want: 15},
		{name: "crashed, a topic of the store", losses: crashed, topic: names.HalfTopic, shown: 10, read: []int64{15}, want: 10},
		{name: "a copy", losses: copied, shown: 10, read: []int64{15}, want: 15},
		{name: "a copy without the queue", losses: copied, read: []int64{15}, want: 0},
		{name: "expired, with messages", losses: expired, shown: 10, read: []int64{15}, want: 10},
		{name: "expired, without messages", losses: expired, read: []int64{9_000_000}, want: 9_000_000},
		{name: "expired, more than the log had room for", losses: expired, read: []int64{1 << 30}, want: 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := new(ends.Table)
			table.Raise(c.topic, 0, c.saved)
			e := ends.NewEvidence(table, c.losses)
			for _, offset := range c.read {
				e.AddRead(c.topic, 0, offset)
			}
			require.Equal(t, c.want, e.Next(c.topic, 0, c.shown, c.shown == 0))
		})
	}
}
