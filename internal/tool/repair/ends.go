package repair

import (
	"cmp"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// keepEnd is the rule of every repair and swap for a queue that becomes shorter. The queue must continue at next, and its
// files will end at shown. Only an end that the files do not show is saved: an entry would outlast a later cut.
func keepEnd(saved *ends.Table, q names.Queue, next, shown int64) {
	if next > shown {
		saved.Raise(q.Topic, q.ID, next)
	}
}

// saveEnds adds the steps that replace the file of saved ends, if the table has changed. The journal keeps a damaged file.
func (p *plan) saveEnds(saved *ends.Table) {
	if !saved.Unsaved() {
		return
	}
	const why = "the next offsets of the shortened queues"
	file := memfs.New()
	p.err = cmp.Or(p.err, saved.SaveCopy(file))
	p.moveAside(layout.Ends, why)
	p.place(file, layout.Ends, layout.Ends, why)
}
