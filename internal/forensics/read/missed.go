package read

import (
	"cmp"
	"sort"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/missed"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Missed returns what retention has taken from the groups, as the next opening counts it. floor returns the queue offset up to which
// a queue is trimmed. With an error about the store's own counts, the table still has what the offsets show.
func (d *Dir) Missed(offsets *config.ConsumerOffsets, floor func(names.Queue) int64) (*missed.Table, error) {
	table, err := missed.Load(d.Mapped())
	segments, _ := d.LogSegments(finding.Ignore) // every reader of the log reports a failure
	if len(segments) == 0 {
		return table, err
	}
	archives := d.Archives()
	defer archives.Close()
	table.CatchUp(segments[0].Start, progress.Of(offsets, nil).List(), func(q names.Queue) (from, to int64) {
		first, err := d.firstInLog(q, segments[0].Start)
		if err != nil || archives.Queue(q.Topic, q.ID) != nil {
			return 0, 0
		}
		return floor(q), d.KeptOf(q.Topic, q.ID).Lower(first)
	})
	return table, err
}

// firstInLog returns the queue offset of a queue's first message from a physical offset on. Its file may still have earlier units.
func (d *Dir) firstInLog(q names.Queue, start int64) (int64, error) {
	units, first, end, err := d.OpenQueue(q.Topic, q.ID)
	if err != nil {
		return 0, err
	}
	defer units.Close()
	n := sort.Search(int(end-first), func(i int) bool {
		u, _, failure := units.Unit(first + int64(i))
		err = cmp.Or(err, failure)
		return u.PhysicalOffset >= start
	})
	return first + int64(n), err
}
