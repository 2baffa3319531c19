package jobs

import (
	"context"
	"math"
	"sync"

	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// A scheduled job is a timer for the group's topic. It belongs to no group until it has arrived there.

// Timers finds and ends the scheduled jobs. Package timer implements it, and has the details. Its calls may follow Group.mu.
type Timers interface {
	WaitingFor(ctx context.Context, topic string) ([]int64, error)
	FindNamed(ctx context.Context, topic, label string) (at, arrivedBy int64, err error)
	FindJob(ctx context.Context, topic string, id jobid.ID) (at, arrivedBy int64, err error)
	Cancel(ctx context.Context, physical int64) error
	CancelIn(ctx context.Context, d *batches.Draft, timers []int64, commit func() error) (waited bool, err error)
}

// Timer is a job as its record in the timer topic has it.
type Timer struct {
	Stored
	At, Physical int64 // its queue offset and its physical offset
	Due          int64 // ms
}

// Position returns what stands for the timer in [board.Board.Watch].
func (t *Timer) Position() board.Position { return board.Position{Offset: jobid.TimedOffset(t.At)} }

// ReadTimer reads the timer at a queue offset. It returns nil unless that is a job of the group's topic, which may have ended.
// The caller does not hold mu.
func (g *Group) ReadTimer(ctx context.Context, at int64) (found *Timer, _ error) {
	err := g.WhileUncut(ctx, func() error {
		src := g.Source()
		defer src.Release()
		r, err := src.Record(names.TimerTopic, 0, at)
		if r == nil {
			return err
		}
		t, valid := timerindex.Parse(r)
		if !valid || t.Recall || string(t.Topic) != g.Topic || g.Store.Removed(r) {
			return nil
		}
		found = &Timer{At: at, Physical: r.PhysicalOffset, Due: t.Due}
		found.Message, found.StoreTimestamp = *r.Message(), r.StoreTimestamp
		found.Origin = backlog.Original{QueueID: t.QueueID, Offset: -1, Timed: jobid.OfTimer(r, t.QueueID)}
		m := &found.Message
		m.Topic, m.QueueID = g.Topic, t.QueueID
		m.Properties = m.Properties.Delete(message.PropertyRealTopic).Delete(message.PropertyRealQueueID)
		return nil
	})
	return found, err
}

// ScheduledWith is ScheduledAs for the id of a timed job.
func (g *Group) ScheduledWith(ctx context.Context, id jobid.ID) (*Timer, error) {
	at, arrivedBy, err := g.Timers.FindJob(ctx, g.Topic, id)
	if err != nil {
		return nil, err
	}
	return g.foundTimer(ctx, at, arrivedBy, func(t *Timer) bool { return t.Origin.Timed == id })
}

// foundTimer returns the timer that a search of [Timers] has found, if it is the wanted one. If there was none, the job may just have
// arrived, so foundTimer waits until the queues have it.
func (g *Group) foundTimer(ctx context.Context, at, arrivedBy int64, isWanted func(*Timer) bool) (*Timer, error) {
	if at < 0 {
		return nil, g.AwaitQueued(ctx, arrivedBy)
	}
	t, err := g.ReadTimer(ctx, at)
	if t == nil || !isWanted(t) {
		return nil, err
	}
	return t, nil
}

// arrivals finds the finished timed jobs in a topic, which no index has. A finished job is mostly answered from its timer's record,
// but retention takes that first.
//
// An entry for each job would grow with the log. So arrivals has only the range of the ids in each block of a queue. Timers arrive
// roughly in the order of their ids, so few blocks can have any one of them.
type arrivals struct {
	mu     sync.Mutex
	blocks map[arrivalBlock]idRange // only those that were read whole
}

const arrivalsPerBlock = 1024

type arrivalBlock struct {
	queueID int32
	from    int64 // queue offset
}

// idRange has the lowest and the highest Offset of some ids.
type idRange struct{ low, high int64 }

// SearchArrival returns the queue offset of a timed job in the queue of its id, or -1. The caller does not hold mu.
func (g *Group) SearchArrival(ctx context.Context, id jobid.ID) (found int64, err error) {
	g.arrivals.mu.Lock()
	defer g.arrivals.mu.Unlock()
	src := g.Source()
	defer src.Release()
	first, end := src.Bounds(g.Topic, id.QueueID)
	g.arrivals.forgetBefore(id.QueueID, first)
	found = -1
	for at := src.SkipGap(g.Topic, id.QueueID, first); at < end && found < 0 && err == nil; {
		block := arrivalBlock{id.QueueID, at - at%arrivalsPerBlock}
		if ids, known := g.arrivals.blocks[block]; !known || ids.low <= id.Offset && id.Offset <= ids.high {
			err = g.WhileUncut(ctx, func() (err error) {
				found, err = g.searchBlock(src, block, at, end, id)
				return err
			})
		}
		at = src.SkipGap(g.Topic, id.QueueID, block.from+arrivalsPerBlock)
	}
	return found, err
}

// searchBlock reads a block from a queue offset on, in a queue that ends at end.
func (g *Group) searchBlock(src source, block arrivalBlock, from, end int64, id jobid.ID) (found int64, _ error) {
	defer src.Release()
	found, ids, to := -1, idRange{0, math.MinInt64}, block.from+arrivalsPerBlock
	for at := range state.Offsets(src, g.Topic, block.queueID, from, min(to, end)) {
		r, err := state.Intact(src, g.Topic, block.queueID, at)
		if err != nil {
			return -1, err
		}
		if r == nil {
			continue
		}
		if stated := jobid.Stated(r); stated.IsTimed() {
			ids = idRange{min(ids.low, stated.Offset), max(ids.high, stated.Offset)}
			if stated == id {
				found = at
			}
		}
	}
	if to <= end {
		g.arrivals.blocks[block] = ids
	}
	return found, nil
}

// forgetBefore drops the blocks of a queue that retention has taken.
func (a *arrivals) forgetBefore(queueID int32, first int64) {
	if a.blocks == nil {
		a.blocks = map[arrivalBlock]idRange{}
	}
	for block := range a.blocks {
		if block.queueID == queueID && block.from+arrivalsPerBlock <= first {
			delete(a.blocks, block)
		}
	}
}
