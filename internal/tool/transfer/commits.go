package transfer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/message"
)

// removedCommits finds the removed commits that lack their op messages, after a full disk or damage. Without them an import would
// open their transactions again. So the export gets an empty rollback for each, before the record of the removal.
type removedCommits struct {
	open      *halves.Set
	rollbacks map[int64]commitlog.Record // by the number of the half message
}

func newRemovedCommits() *removedCommits {
	return &removedCommits{open: halves.NewSet(), rollbacks: map[int64]commitlog.Record{}}
}

// follow takes in a record that is exported.
func (c *removedCommits) follow(r *commitlog.Record) {
	c.open.Fold(r, halves.Progress{}, 0)
	for number := range halves.Ended(r) {
		delete(c.rollbacks, number)
	}
}

// add takes in a record that is left out.
func (c *removedCommits) add(r *commitlog.Record) {
	if h := c.open.OutcomeOf(r); h != nil {
		outcome := *r
		makeRollback(&outcome)
		if message.Lookup(r.Properties, message.PropertyRealTopic) == nil { // a commit of 5.5
			outcome.Properties = fmt.Appendf(nil, "%s\x01%s\x02%s", message.PropertyRealTopic, r.Topic, r.Properties)
			outcome.Size = int32(outcome.EncodedSize())
		}
		c.rollbacks[h.Number] = outcome.Clone()
		c.open.Remove(h)
	}
}

// flush writes the rollbacks that no op message has made needless.
func (c *removedCommits) flush(w *Writer) error {
	defer clear(c.rollbacks)
	for _, number := range slices.Sorted(maps.Keys(c.rollbacks)) {
		r := c.rollbacks[number]
		if err := w.writeBytes(&r, read.WithPlainBody(&r, nil), Marks{}); err != nil {
			return err
		}
	}
	return nil
}
