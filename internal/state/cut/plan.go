package cut

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Request describes a store, and where its log is cut.
type Request struct {
	Log state.Log
	// At is the physical offset at which the log will end. End is where it has ended, even if those bytes are missing now.
	At, End int64
	Tables  *progress.Tables
	// Queues are those of an open store. With nil, the plan reads the whole log if it needs them.
	Queues Queues
	// Reuse is set if new messages get the queue offsets of the cut ones. The groups then go back to the ends of their queues.
	// A repair leaves a gap instead, because clients may still hold those offsets.
	Reuse bool
}

// Plan says what a cut means. Making it changes nothing.
type Plan struct {
	Request
	// Gone names what the cut loses for good, because the earlier state is gone.
	Gone []string

	unreadable   int64                 // bytes that go, and that are damaged or were skipped as damage
	firsts       map[names.Queue]int64 // the first queue offset among the readable records that go
	removals     []catalog.Entry       // that go
	trailers     []trailer             // that go
	commits      int                   // that go, and whose prepared messages have expired
	movedIDs     int                   // ids of batches that go as copies
	movedLetters int                   // the same for dead letters
	doneTimers   []int64               // the cut done lists end these

	delays   delays.Undo
	halves   halves.Undo
	pops     pops.Undo
	levels   []delays.Level
	list     *kept.List
	half     int64             // the first half message that is open again
	setBacks []batchlog.Offset // for the trailers that are unreadable
	after    *catalog.Table    // nil until it is needed
}

// New reads the records that go, and as many earlier ones as their meaning needs.
func New(ctx context.Context, req Request) (*Plan, error) {
	list, err := kept.ReadList(req.Log.FS)
	if err != nil {
		return nil, err
	}
	p := &Plan{Request: req, list: list, firsts: map[names.Queue]int64{}}
	damaged, err := p.Log.Scan(ctx, p.At, p.End, p.add)
	if err != nil {
		return nil, err
	}
	p.unreadable += damaged
	if damaged > 0 {
		p.addCachedRemovals()
	}
	if p.Queues == nil {
		p.Queues = withKept{&scannedQueues{ctx: ctx, log: p.Log, at: p.At, end: p.End, firsts: p.firsts, damaged: damaged > 0}, list}
	}
	for _, step := range []func(context.Context) error{p.planDelays, p.planTransactions, p.planTimers, p.planOffsets, p.planDeletions} {
		if err := cmp.Or(step(ctx), p.Queues.Err()); err != nil {
			return nil, err
		}
	}
	if p.movedIDs > 0 && p.Log.Start() > 0 {
		p.gonef("ids of batches whose first records have expired (%d)", p.movedIDs)
	}
	if p.movedLetters > 0 && p.Log.Start() > 0 {
		p.gonef("dead letters whose first records have expired (%d)", p.movedLetters)
	}
	return p, nil
}

func isMovedLetter(r *commitlog.Record) bool {
	return bytes.HasPrefix(r.Topic, []byte(names.DeadLetterPrefix)) && message.Lookup(r.Properties, reserved.FirstLetter) != nil
}

// add takes in a record that goes.
func (p *Plan) add(r *commitlog.Record) {
	if _, seen := p.firsts[names.Queue{Topic: string(r.Topic), ID: r.QueueID}]; !seen && r.SysFlag.Queued() {
		p.firsts[names.Queue{Topic: string(r.Topic), ID: r.QueueID}] = r.QueueOffset
	}
	p.delays.Add(r)
	p.halves.Add(r)
	p.pops.Add(r)
	switch { // an invalid record has had no effect
	case derive.StandsForLoss(r):
		p.unreadable += int64(r.Size)
	case r.SysFlag.Transaction() == message.FlagCommit && p.isGone(r.PreparedTransactionOffset) && p.isCommit(r):
		p.commits++
	case batchlog.IsTrailer(r):
		t, _ := batchlog.DecodeTrailer(r.Body)
		p.trailers = append(p.trailers, trailer{r.QueueOffset, t.Offsets})
		if _, moved := batchlog.CommitTime(r); moved {
			p.movedIDs += len(t.IDs)
		}
	case isMovedLetter(r):
		p.movedLetters++
	case catalog.Is(r):
		decoded, _ := catalog.Decode(r)
		p.removals = append(p.removals, slices.DeleteFunc(decoded.Entries, func(e catalog.Entry) bool { return !e.IsRemoval() })...)
	case string(r.Topic) == names.TimerDoneTopic && p.Log.Start() > 0:
		var list timerindex.DoneList
		if list.Decode(r.Body) == nil {
			p.doneTimers = append(p.doneTimers, list.Done...)
		}
	}
}

// isCommit tells a commit from the delivery of a timer that was committed earlier, which keeps the flag.
func (p *Plan) isCommit(r *commitlog.Record) bool {
	t, timed := timerindex.Parse(r)
	beginsToWait := string(r.Topic) == names.TimerTopic && t.Rolls == 0
	return !timed || beginsToWait
}

func (p *Plan) gonef(format string, args ...any) {
	p.Gone = append(p.Gone, fmt.Sprintf(format, args...))
}

func (p *Plan) planDelays(ctx context.Context) (err error) {
	u := &p.delays
	u.Source, u.Walk, u.Start, u.At, u.Unreadable, u.Undeleted = p.Queues, p.Log.Walk(ctx), p.Log.Start(), p.At, p.unreadable, p.deletions()
	u.Catalog = p.catalogAfter
	var gone map[int]int
	p.levels, gone, err = u.Levels(p.Tables)
	for _, level := range slices.Sorted(maps.Keys(gone)) {
		if gone[level] > 0 {
			p.gonef("delayed messages of level %d whose waiting records have expired (%d)", level, gone[level])
		}
	}
	return err
}

func (p *Plan) planTransactions(context.Context) (err error) {
	var copies int
	p.half, copies, err = p.halves.Lowest(p.Queues, p.At)
	if p.unreadable > 0 {
		p.half = 0 // the damaged part may end any transaction
	}
	if p.commits > 0 {
		p.gonef("committed transactions whose prepared messages have expired (%d)", p.commits)
	}
	if copies > 0 && p.Log.Start() > 0 {
		p.gonef("transactions whose earlier half messages have expired (%d)", copies)
	}
	return err
}

func (p *Plan) planTimers(context.Context) error {
	if len(p.doneTimers) == 0 {
		return nil
	}
	first := p.Queues.Oldest(names.Queue{Topic: names.TimerTopic})
	stays := func(at int64) bool { return at >= first || p.list.Queues[names.Queue{Topic: names.TimerTopic}].Has(at) }
	if gone := slices.DeleteFunc(p.doneTimers, stays); len(gone) > 0 {
		p.gonef("timers or jobs whose earlier records have expired (%d)", len(gone))
	}
	return nil
}

// Apply takes back the progress that rests on the cut records. It reports whether the tables have changed.
func (p *Plan) Apply() (changed bool, _ error) {
	t := p.Tables
	t.KeepSignature()
	offsets, levels := t.List(), t.Delays()
	p.undoTrailers()
	p.pops.Apply(t)
	if saved, _ := t.Offset(names.HalfTopic, names.TransactionGroup, 0); p.half < saved {
		if half := max(p.half, p.retainedFrom(names.HalfTopic)); half < saved {
			t.SetOffset(names.HalfTopic, names.TransactionGroup, 0, half)
			if op, ok := t.Offset(names.OpTopic, names.TransactionGroup, 0); ok {
				t.SetOffset(names.OpTopic, names.TransactionGroup, 0, min(op, p.retainedFrom(names.OpTopic)))
			}
		}
	}
	for _, l := range p.levels {
		l.EndAt(p.Queues.EndOf(names.Queue{Topic: names.ScheduleTopic, ID: int32(l.Number - 1)}))
		t.SetDelay(l.Progress(p.Queues))
	}
	Lower(t, func(group string, q names.Queue, _ int64) int64 {
		if p.Reuse || names.ReadByStore(q.Topic) || group == revive.Group {
			return p.Queues.EndOf(q)
		}
		return math.MaxInt64
	})
	sameLevel := func(a, b progress.Delay) bool {
		return a.Offset == b.Offset && slices.Equal(a.After.Except, b.After.Except)
	}
	return !slices.Equal(offsets, t.List()) || !slices.EqualFunc(levels, t.Delays(), sameLevel), p.Queues.Err()
}

// retainedFrom returns the queue offset of the oldest record in queue 0 of a topic, or 0 if there is none.
func (p *Plan) retainedFrom(topic string) int64 {
	first, _ := p.Queues.Bounds(topic, 0)
	return first
}
