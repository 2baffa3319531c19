package repair

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// queueTail describes the fillers and lost units after the last good unit of a queue.
type queueTail struct {
	last inspect.QueueUnit
	fill []Step // turn the lost units into fillers, if a good unit follows
	cut  []Step // clear the whole tail, if none follows
}

func (t *queueTail) add(u inspect.QueueUnit) {
	t.last = u
	if !u.IsFiller() {
		t.fill = append(t.fill, Step{
			Op: Patch, File: u.File, Offset: u.Offset, Length: consumequeue.UnitSize, content: consumequeue.Filler().AppendTo(nil),
			Why: fmt.Sprintf("unit %d of %s/%d, its record at %d is skipped", u.Index, u.Topic, u.QueueID, u.PhysicalOffset),
		})
	}
	if n := len(t.cut); n == 0 || t.cut[n-1].File != u.File {
		t.cut = append(t.cut, Step{
			Op: Patch, File: u.File, Offset: u.Offset, Why: fmt.Sprintf("%s/%d has no record from unit %d on", u.Topic, u.QueueID, u.Index),
		})
	}
	s := &t.cut[len(t.cut)-1]
	s.Length = u.Offset + consumequeue.UnitSize - s.Offset
}

// fillUnits turns the units that point into holes into fillers. At the end of a queue it removes them instead, as opening
// does, because RocketMQ serves no new message of a queue that ends with a filler.
func (p *plan) fillUnits(ctx context.Context, holes []inspect.Finding) error {
	if len(holes) == 0 {
		return nil
	}
	var tail queueTail
	var cuts []Step
	next := config.IdleQueues{}
	endTail := func(endsQueue bool) {
		if u := &tail.last; endsQueue && len(tail.fill) > 0 && !systopic.ReadByStore(u.Topic) {
			cuts, next[config.IdleKey(u.Topic, u.QueueID)] = append(cuts, tail.cut...), u.Index+1
		} else {
			p.steps = append(p.steps, tail.fill...)
		}
		tail = queueTail{}
	}
	for u, err := range p.dir.Queues(ctx, inspect.QueueFilter{}, func(inspect.Finding) {}) {
		if err != nil {
			return err
		}
		if u.Topic != tail.last.Topic || u.QueueID != tail.last.QueueID {
			endTail(true)
		}
		if u.Batch == nil && (u.IsFiller() || inHoles(holes, u.PhysicalOffset)) {
			tail.add(u)
		} else {
			endTail(false)
		}
	}
	endTail(true)
	if err := p.keepNextOffsets(next); err != nil {
		return err
	}
	slices.Reverse(cuts) // an interruption then leaves no zeros between units
	p.steps = append(p.steps, cuts...)
	return ctx.Err()
}

// keepNextOffsets notes where shortened queues continue, so that the store does not use their offsets again.
func (p *plan) keepNextOffsets(next config.IdleQueues) error {
	if len(next) == 0 {
		return nil
	}
	noted, _, err := config.LoadIdleQueues[mappedfile.File](p.fsys) // the journal keeps a damaged file
	if err != nil {
		return err
	}
	for key, offset := range noted {
		next[key] = max(next[key], offset)
	}
	content, err := json.MarshalIndent(map[string]config.IdleQueues{"queues": next}, "", "\t")
	if err != nil {
		return err
	}
	const why = "the next offsets of the shortened queues"
	p.moveAside(config.IdleQueuesFile, why)
	p.steps = append(p.steps, Step{Op: Place, File: config.IdleQueuesFile, content: content, Why: why})
	return nil
}
