package cut

import (
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Lower moves the groups and the delay levels back to the ends of their queues, because they would skip the next messages.
// endOf returns that end for a group, or for a level if group is "". at is where the reader stands. Lower reports whether any has moved.
func Lower(t *progress.Tables, endOf func(group string, q names.Queue, at int64) int64) (moved bool) {
	for _, o := range t.List() {
		behind := revive.Behind(o.Group)
		if end := endOf(o.Group, names.Queue{Topic: o.Topic, ID: o.QueueID}, o.Offset+behind) - behind; o.Offset > end {
			t.SetOffset(o.Topic, o.Group, o.QueueID, end)
			moved = true
		}
	}
	for _, d := range t.Delays() {
		if end := endOf("", names.Queue{Topic: names.ScheduleTopic, ID: int32(d.Level - 1)}, d.Offset); d.Offset > end {
			t.SetDelay(progress.Delay{Level: d.Level, Offset: end})
			t.MarkUnsaved()
			moved = true
		}
	}
	return moved
}
