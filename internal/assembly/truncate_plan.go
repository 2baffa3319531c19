package assembly

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// makePlan finds out what the cut takes back, and refuses it if that work could not become pending again.
func (c *truncation) makePlan(ctx context.Context) error {
	end, _, err := c.log.Sync()
	if err != nil {
		return err
	}
	if err := c.findQueueEnds(); err != nil {
		return err
	}
	if c.plan == nil || c.plan.End != end {
		queues := &truncatedQueues{Source: c.source, of: c}
		c.plan, err = cut.New(ctx, cut.Request{Log: state.LogOf(c.fsys, c.log), At: c.offset, End: end, Tables: c.progress, Queues: queues, Reuse: true})
		if err != nil {
			return err
		}
	}
	gone, err := c.compactor.Gone(c.plan)
	gone = slices.DeleteFunc(gone, func(text string) bool { return slices.Contains(c.plan.Gone, text) })
	gone = slices.Concat(c.plan.Gone, gone)
	if err != nil || len(gone) == 0 {
		return err
	}
	return remedy.Errorf("nothing was changed, because the cut would lose %s; cut further on, or accept the loss with %v",
		strings.Join(gone, "; and "), remedy.Run("repair", "cut", strconv.FormatInt(c.offset, 10)))
}

// takeBack lowers and saves the progress that rests on the records that go.
func (c *truncation) takeBack() error {
	if _, err := c.plan.Apply(); err != nil {
		return err
	}
	if err := c.services.each(func(s service.Service) error {
		return s.Undo(c.plan)
	}); err != nil {
		return err
	}
	return c.SaveOffsets()
}

// nextOf returns where a queue continues after the cut, whatever its units show.
func (c *truncation) nextOf(q names.Queue) int64 {
	if next, ok := c.firstCut[q]; ok {
		return next
	}
	return c.ends.Next(q.Topic, q.ID)
}

// truncatedQueues implements [cut.Queues] for an open store.
type truncatedQueues struct {
	*reader.Source
	of  *truncation
	err error
}

// EndOf returns where a queue ends after the cut.
func (t *truncatedQueues) EndOf(q names.Queue) int64 {
	end, ok := t.of.unitEnds[q]
	if !ok {
		_, end = t.of.reader.QueueBounds(q.Topic, q.ID)
	}
	return max(end, t.of.nextOf(q))
}

func (t *truncatedQueues) Oldest(name names.Queue) int64 {
	q := t.of.queues.Lookup(name.Topic, name.ID)
	if q == nil {
		return 0
	}
	start, _ := t.of.log.Bounds()
	first, err := q.MinFor(start)
	t.err = cmp.Or(t.err, err)
	return t.of.withKept(q, first)
}

func (t *truncatedQueues) FirstCut(name names.Queue) int64 {
	if end, ok := t.of.firstCut[name]; ok {
		return end
	}
	return math.MaxInt64
}

func (t *truncatedQueues) Err() error { return t.err }
