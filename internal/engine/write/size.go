package write

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Admission
//
// Retention sets [Limits], and every write to the log passes them here. What happens at a limit depends only on the kind of write:
//
//	write                                         while deletion makes room        if it cannot
//	adds: a put, a batch, a redrive               waits                            is refused
//	the same, to finish a job                     goes on for a while, then waits  is refused; the job uses no attempt
//	completes or removes: it may use the reserve  goes on; due timers wait a bit   goes on
//
// No writer waits while it holds something that deletion needs, such as a job or the turn of a service. It asks for room first
// ([Writer.AwaitRoom]), and marks its change as Admitted. An Urgent change that adds and has not asked gets a [change.RoomError] at once.
//
// A write counts with its size, the ends of segments that it leaves empty, the files of the queues that it begins, and what its
// jobs will write (jobs.go). It claims that room until it returns. So a hundred
// puts at once get no more room than one after the other, and a batch gets no more than its messages would.

// How long a write waits for deletion, because the disk may hang.
const (
	longestStall    = 100 * time.Millisecond // then it goes on
	longestDelivery = time.Second            // the same for due timers
	longestStop     = 10 * time.Second       // without progress; then it fails
)

// Limits are ends of the log.
type Limits struct {
	Wake  int64 // past it, a write wakes retention
	Stall int64 // past it, the write also waits a moment
	Stop  int64 // past it, nothing is added

	// The fields below matter only with a Stop.

	Look      int64 // past it, nothing is added before the next limits, because the other files may have grown too
	Overrun   int64 // past it, due timers wait for the next limits
	Slack     int64 // bytes that fit after Stop
	Largest   int64 // bytes of the largest change that retention could keep
	QueueCost int64 // bytes of the files of a new queue
	Charged   int64 // the value of [SizeWatch.Charged] up to which queues take nothing from the log

	JobCost   map[string]int64 // bytes that a message of a topic will write as a job
	FollowUps int64            // the Stop of the writes that finish a job
	Ceiling   int64            // past it, workers wait for the next limits
	Crowded   int64            // past it, no new job begins while many are open

	Full   error     // for what is refused
	Stuck  bool      // deletion cannot make room, so a write past Stop fails at once
	Short  bool      // deletion frees something, such as the garbage of retries, but too little for a put
	Until  time.Time // later, such a write first lets retention look again
	Rested time.Time // the same after [SizeWatch.Doubt]
	Number int64     // what [SizeWatch.BeginLook] has returned before retention found this out
	HeldBy []string  // the topic@group that keep the oldest segment
}

// NoLimits holds up no write.
func NoLimits() Limits { return Limits{Wake: math.MaxInt64, Stall: math.MaxInt64, Stop: math.MaxInt64} }

// SizeWatch lets the writes enforce the size limits of retention between two rounds.
type SizeWatch struct {
	Exceeded chan struct{} // wakes retention; capacity 1
	End      func() int64  // returns the end of the log

	Charged atomic.Int64 // bytes of all queue files that writes have begun under a Stop
	Owed    atomic.Int64 // bytes that the accepted jobs will write, less the room that only they may use
	Steps   atomic.Int64 // grows while retention works
	Wanted  atomic.Int64 // bytes beyond Slack that the waiting writes need

	limits  atomic.Pointer[setLimits]
	looks   atomic.Int64 // the number of the last look
	doubted atomic.Int64 // its value at the last Doubt
	claimed atomic.Int64 // bytes of the admitted writes that have not returned

	refusesFollowUps atomic.Bool // a [Finisher] has been refused since puts last had room
}

type setLimits struct {
	Limits
	replaced chan struct{} // closed when the next limits are set
}

// Set moves the limits and releases the waiting writes.
func (w *SizeWatch) Set(l Limits) {
	old := w.limits.Swap(&setLimits{Limits: l, replaced: make(chan struct{})})
	if w.refusesFollowUps.Load() && !w.IsTight() {
		w.refusesFollowUps.Store(false)
	}
	if old != nil {
		close(old.replaced)
	}
}

// Err returns the error for a put, if retention has found that it must fail.
func (w *SizeWatch) Err() error {
	l := w.limits.Load()
	switch {
	case !l.Stuck && !l.Short, w.level(l) <= l.Stop:
		return nil
	case w.refusesFollowUps.Load():
		return fmt.Errorf("%w; the puts of handlers are refused too, because they add more than their jobs free", l.Full)
	}
	return l.Full
}

// IsHeldBy reports whether puts are refused until a group, as topic@group, has consumed more.
func (w *SizeWatch) IsHeldBy(consumer string) bool {
	l := w.limits.Load()
	return slices.Contains(l.HeldBy, consumer)
}

// Doubt says that some work has ended. If that has kept the oldest segment, the next put need not be refused.
func (w *SizeWatch) Doubt() {
	if look := w.looks.Load(); w.doubted.Load() < look {
		w.doubted.Store(look)
	}
}

// BeginLook numbers a look of retention at the sizes.
func (w *SizeWatch) BeginLook() int64 { return w.looks.Add(1) }

// level returns the end of the log, corrected by what else has happened to the directory since the limits were set.
func (w *SizeWatch) level(l *setLimits) int64 {
	return w.End() + max(0, w.Charged.Load()-l.Charged) + w.owing(0)
}

// fromLog returns how much of the log's room some bytes of new queue files would take.
func (w *SizeWatch) fromLog(l *setLimits, files int64) int64 {
	if files == 0 {
		return 0
	}
	return max(0, min(files, w.Charged.Load()+files-l.Charged))
}

func (w *SizeWatch) wake() { wait.Signal(w.Exceeded) }

// ForgetWake drops a signal on Exceeded. Call it before Set, after which the waiting writes signal again.
func (w *SizeWatch) ForgetWake() {
	select {
	case <-w.Exceeded:
	default:
	}
}

// hasStop reports whether writes need a claim.
func (l *Limits) hasStop() bool { return l.Stop != math.MaxInt64 }

// keepUp starts a deletion if the log is too long. It waits a moment if deletion is far behind, and the caller may wait.
func (w *SizeWatch) keepUp(ctx context.Context, l *setLimits, mayWait bool) {
	if l.Wake == math.MaxInt64 {
		return
	}
	level := w.level(l)
	if level > l.Wake {
		w.wake()
	}
	if mayWait && level > l.Stall {
		l.await(ctx, longestStall)
	}
}

// await waits for the next limits, and reports whether they have come.
func (l *setLimits) await(ctx context.Context, longest time.Duration) bool {
	select {
	case <-l.replaced:
		return true
	case <-ctx.Done():
	case <-time.After(longest):
	}
	return false
}

// AwaitDeletion precedes the delivery of due timers. A backlog of them would otherwise outrun the deletion of their old records.
func (w *SizeWatch) AwaitDeletion(ctx context.Context) {
	w.AwaitCeiling(ctx)
	for began := time.Now(); ; {
		l := w.limits.Load()
		if !l.hasStop() || w.level(l) <= l.Overrun {
			return
		}
		w.wake()
		if !l.await(ctx, longestDelivery-time.Since(began)) {
			return
		}
	}
}

// AwaitRoomFor waits until an urgent change would fit, or returns the error that refuses it.
func (w *SizeWatch) AwaitRoomFor(ctx context.Context, short *change.RoomError) error {
	err := w.claim(ctx, request{size: short.Size, replaces: short.Replaces})
	if err == nil {
		w.claimed.Add(-short.Size)
	}
	return err
}

// Release ends a claim.
func (w *SizeWatch) Release(claim int64) {
	if claim > 0 {
		w.claimed.Add(-claim)
	}
}

// request is a write that adds.
type request struct {
	size     int64 // bytes
	urgent   bool  // it must not wait
	replaces bool  // see change.Change
	finishes bool  // see Finisher; it is looked up only past the Stop
}

// mayOverrun reports whether the write goes on like a delivery, because what it replaces may be just what fills the store.
func (r request) mayOverrun(l *setLimits) bool { return r.replaces && l.Stuck && len(l.HeldBy) == 0 }

// goesFurther reports whether the write may go on up to Limits.FollowUps.
func (r request) goesFurther() bool { return r.finishes || r.replaces }

// isHopeless reports whether no deletion will make room for the write.
func (r request) isHopeless(l *setLimits) bool {
	return l.Stuck && !r.mayOverrun(l) || l.Short && !r.goesFurther()
}

// verdict is what the limits say about a write.
type verdict int

const (
	fits    verdict = iota
	unsure          // other writes have claimed the room, or the limits are old
	tooLong         // the log must shrink first
)

// tryClaim claims room for a write if it fits.
func (w *SizeWatch) tryClaim(l *setLimits, r request) verdict {
	size := r.size
	others := w.claimed.Add(size) - size // before the level, so that a write that returns meanwhile counts in one of the two
	level := w.level(l)
	if level > l.Wake {
		w.wake()
	}
	room := l.Stop - level - max(0, size-l.Slack)
	if r.mayOverrun(l) {
		room = l.Overrun - level
	}
	if r.goesFurther() {
		room = max(room, l.FollowUps-level-size)
	}
	if others <= room && level+others <= l.Look {
		return fits
	}
	w.claimed.Add(-size)
	if room < 0 {
		return tooLong
	}
	return unsure
}

// claim returns once a write that adds some bytes may go on. Unless it fails, the caller must release those bytes.
func (w *SizeWatch) claim(ctx context.Context, r request) error {
	size, mayWait := r.size, !r.urgent
	var waiting roomWait
	defer waiting.want(w, 0)
	for {
		l := w.limits.Load()
		if !l.hasStop() {
			w.claimed.Add(size)
			return nil
		}
		if size > l.Largest && waiting.began.IsZero() { // later, retention has deleted for it already
			return fmt.Errorf("a write of %d bytes is too large, because retention could keep only %d of them: %w", size, l.Largest, change.ErrNeverFits)
		}
		v := w.tryClaim(l, r)
		switch {
		case v == fits:
			return nil
		case v == tooLong && !r.finishes && w.finisherOf(ctx) != nil:
			r.finishes = true
			continue
		case v == tooLong && r.isHopeless(l) && waiting.believes(w, l, r):
			return l.Full
		case v == tooLong && !mayWait:
			return &change.RoomError{Size: size, Replaces: r.replaces}
		}
		if mayWait && waiting.once(ctx, w, l, size, v) {
			continue
		}
		if v == unsure { // that alone is no reason to fail
			w.claimed.Add(size)
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return l.Full
	}
}

// roomWait is the wait of one write.
type roomWait struct {
	began      time.Time // zero before the first wait
	look       int64     // the number of the last look then
	progressed time.Time // when deletion was last seen to work
	stop       int64     // Limits.Stop then
	steps      int64     // SizeWatch.Steps then
	wanted     int64     // its part of SizeWatch.Wanted
}

// want tells retention how many bytes the write lacks. That holds for the whole wait: a step of retention that found nothing due
// between two wakings would count as a failure to make room.
func (r *roomWait) want(w *SizeWatch, bytes int64) {
	if bytes != r.wanted {
		w.Wanted.Add(bytes - r.wanted)
		r.wanted = bytes
	}
}

// believes reports whether limits are recent enough to refuse the write.
func (r *roomWait) believes(w *SizeWatch, l *setLimits, of request) bool {
	if !r.began.IsZero() {
		return l.Number > r.look
	}
	if of.goesFurther() { // earlier jobs have just ended
		return false
	}
	if w.doubted.Load() >= l.Number {
		return time.Now().Before(l.Rested)
	}
	return time.Now().Before(l.Until)
}

// once waits until the write may fit. It returns false if the write has waited long enough.
func (r *roomWait) once(ctx context.Context, w *SizeWatch, l *setLimits, size int64, v verdict) bool {
	now, steps := time.Now(), w.Steps.Load()
	if r.began.IsZero() {
		r.began, r.look, r.progressed, r.stop, r.steps = now, w.looks.Load(), now, l.Stop, steps
	}
	if l.Stop > r.stop || steps > r.steps {
		r.progressed, r.stop, r.steps = now, l.Stop, steps
	}
	abandoned := ctx.Err() != nil && now.Sub(r.began) >= longestStall // a put with an ended context is stored too
	if abandoned || now.Sub(r.progressed) >= longestStop {
		return false
	}
	ctx = context.WithoutCancel(ctx)
	if v == unsure {
		l.await(ctx, time.Millisecond) // no signal says that another write has returned
		return true
	}
	r.want(w, max(0, size-l.Slack))
	w.wake()
	l.await(ctx, longestStall)
	return true
}
