package commitlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// sharedSync implements group commit.
//
// # Sharing a sync
//
// Under SyncGroup, an append returns only when its record is durable. A sync takes far longer than an append, but it covers
// everything written before it began. So an append writes its record, releases the append lock and calls Wait with the
// record's end. The first waiter starts a sync. Those who arrive meanwhile are served by that sync or share the next.
//
// # Invariants
//
//   - Wait returns nil only after a sync has reported a durable end at or past the waiter's offset.
//   - At most one goroutine runs rounds (busy), and it goes on while anybody waits or has requested a sync. So none is forgotten.
//   - A waiter gets one result, from the call that takes it off the list: round, expire or leave. Waiters can therefore be reused,
//     and the steady state allocates nothing.
//   - When the log is cut, durable is reset, because new records at the old offsets need their own sync (moveEnd, takeBack).
//
// # A round
//
// A round waits briefly for more waiters (see gathering), syncs, and wakes those that the sync has covered (split).
//
// # Making the sync cheap
//
// A sync is cheapest after pwrite, on blocks that were written before, because it then changes no metadata. So a store uses
// mappedfile.Pwrite with SyncGroup. The log then stages the waiting records on the heap (Log.stagesWrites), and a round writes
// them with one call just before its sync. An append that does not wait writes the buffer at once, to survive a kill.
//
// The store also sets Options.ZeroAhead, which keeps up to 4 MiB of zeros written past the end. They are written a MiB at a
// time, and slow down the sync that follows. Smaller steps would slow more syncs and lower the rate; larger ones raise the p99.
// The zeros double the bytes that the disk writes, so they stop while the syncs are long.
// With mappedfile.Mapped, long ranges leave the page tables before their sync, or each page would interrupt all processors.
//
// O_DIRECT would spare the copy into the page cache. But readers then need a cache of our own, and filling that costs as much.
//
// # Giving up, and failing
//
// A sync cannot be interrupted, so rounds run in a goroutine of their own, and a waiter can time out on a hung device.
// That is the only reason for the goroutine, and waking its thread costs more than an append. So a waiter with NoTimeout,
// whose context cannot end, does one round itself if the last sync had no other waiters (start).
//
// The record of an append is in the log before its wait begins. So the end of its context only shortens the wait (linger): at SIGTERM,
// a caller would otherwise take a stored message for a refused one.
//
// After a time-out, the record stays in the log, and a later sync makes it durable. If it is still
// staged, Log.Wait has it written through a second sharedSync, Log.writes, whose rounds only write. It waits up to 100 ms for that.
// Consumers do not see a held record until a sync has covered it; see Log.Held.
//
// If a sync fails, all waiters get its error, even those who came after it began. The failure is final, because the kernel
// may have dropped the pages, and a second sync could succeed without them. mappedfile.Queue keeps the error and refuses later
// appends and syncs; reads go on. Only a lack of descriptors or mappings, which keeps a sync from starting, is not final.
//
// # The simpler design
//
// Each append could sync under the append lock. Any number of writers would then get one append for each sync. By sharing them,
// 64 writers get about twenty times as many; see docs/reference/performance.md.
type sharedSync struct {
	// sync makes everything written so far durable and returns the end offset.
	sync func() (int64, error)
	// work caches the method value g.run, so that starting the goroutine does not allocate.
	work func()
	// free holds waiters that are off the list, and whose channel is empty.
	free sync.Pool

	durable atomic.Int64 // first offset not known to be on the device; raised by round, reset by a cut
	served  []*waiter    // round only: waiters covered by the last sync
	gathering

	mu      sync.Mutex
	idle    *sync.Cond  // on mu: busy has become false
	busy    bool        // guarded by mu: one goroutine runs rounds; it stops when nobody waits
	wanted  bool        // guarded by mu: a sync was requested after the last one began
	waiting []*waiter   // guarded by mu
	alarm   *time.Timer // guarded by mu: shared, because a timer per waiter would slow every put
	next    time.Time   // guarded by mu: when alarm fires; zero if it is not set
}

func newSharedSync(device func() (int64, error)) *sharedSync {
	g := &sharedSync{sync: device}
	g.work, g.free.New = g.run, newWaiter
	g.init()
	g.idle = sync.NewCond(&g.mu)
	return g
}

// enter puts a waiter on the list. If first is set, no sync is running, and the caller must start one.
func (g *sharedSync) enter(upTo int64, timeout time.Duration) (w *waiter, first bool) {
	deadline := time.Now().Add(timeout)
	w, _ = g.free.Get().(*waiter)
	w.upTo, w.deadline = upTo, deadline
	g.mu.Lock()
	defer g.mu.Unlock()
	g.setWaiting(append(g.waiting, w))
	if g.next.IsZero() || deadline.Before(g.next) {
		g.setAlarm(deadline, timeout)
	}
	first = !g.busy
	g.busy = true
	return w, first
}

// setWaiting stores the list. The caller holds mu.
func (g *sharedSync) setWaiting(list []*waiter) {
	g.waiting = list
	g.count(len(list))
}

// setAlarm schedules expire. The caller holds mu.
func (g *sharedSync) setAlarm(then time.Time, in time.Duration) {
	g.next = then
	if g.alarm == nil {
		g.alarm = time.AfterFunc(in, g.expire)
	} else {
		g.alarm.Reset(in)
	}
}

// expire fails the waiters past their deadline and sets the alarm for the next deadline. Under steady load it runs once
// per timeout period.
func (g *sharedSync) expire() {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	g.next = time.Time{}
	g.setWaiting(slices.DeleteFunc(g.waiting, func(w *waiter) bool {
		if !w.deadline.After(now) {
			wakeAll(ErrSyncTimeout, w)
			return true
		}
		if g.next.IsZero() || w.deadline.Before(g.next) {
			g.next = w.deadline
		}
		return false
	}))
	if !g.next.IsZero() {
		g.setAlarm(g.next, g.next.Sub(now))
	}
}

// request starts a sync for all that is written, and does not wait for it.
func (g *sharedSync) request() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wanted = true
	if !g.busy {
		g.busy = true
		go g.work()
	}
}

// Wait blocks until the bytes before upTo are durable. It returns ErrSyncTimeout or the context's error if the wait ends
// early; the bytes stay written.
func (g *sharedSync) Wait(ctx context.Context, upTo int64, timeout time.Duration) error {
	return g.waitLingering(ctx, upTo, timeout, 0)
}

// waitLingering is Wait that goes on for some time after ctx has ended.
func (g *sharedSync) waitLingering(ctx context.Context, upTo int64, timeout, linger time.Duration) error {
	if g.durable.Load() >= upTo {
		return nil
	}
	w, first := g.enter(upTo, timeout)
	defer g.free.Put(w)
	mayEnd := grace.Begun(ctx)
	if first {
		g.start(timeout == NoTimeout && mayEnd == nil)
	}
	if mayEnd == nil { // a select costs more
		return w.await()
	}
	if w.wakesBefore(mayEnd) || w.wakesBefore(ctx.Done()) {
		return w.passOn()
	}
	if linger == 0 {
		return g.leave(w, ctx.Err())
	}
	g.shorten(w, linger)
	err := w.await()
	if errors.Is(err, ErrSyncTimeout) {
		return fmt.Errorf("%w: %w", err, ctx.Err())
	}
	return err
}

// shorten lets a waiter time out after a duration, unless its deadline comes earlier.
func (g *sharedSync) shorten(w *waiter, within time.Duration) {
	deadline := time.Now().Add(within)
	g.mu.Lock()
	defer g.mu.Unlock()
	if deadline.Before(w.deadline) {
		w.deadline = deadline
	}
	if deadline.Before(g.next) {
		g.setAlarm(deadline, within)
	}
}

// start begins to sync. If the caller may block and was alone last time, it does the first sync itself.
func (g *sharedSync) start(mayBlock bool) {
	if mayBlock && g.crowd <= 1 {
		if more := g.round(); !more {
			return
		}
	}
	go g.work()
}

// leave removes a waiter that gave up. A result that arrived in the meantime takes precedence.
func (g *sharedSync) leave(w *waiter, why error) error {
	g.mu.Lock()
	if i := slices.Index(g.waiting, w); i >= 0 {
		g.setWaiting(slices.Delete(g.waiting, i, i+1))
		g.mu.Unlock()
		return why
	}
	g.mu.Unlock()
	return w.await()
}

// waitIdle blocks until no sync is running.
func (g *sharedSync) waitIdle() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.busy {
		g.idle.Wait()
	}
	if g.alarm != nil {
		g.alarm.Stop()
		g.next = time.Time{}
	}
}

// run syncs and wakes the covered waiters until none are left.
func (g *sharedSync) run() {
	for g.round() {
	}
}

// round syncs once and wakes the covered waiters. If more are left, the caller must see to the next round.
func (g *sharedSync) round() (more bool) {
	g.gather()
	g.mu.Lock()
	g.wanted = false
	g.mu.Unlock()
	began := time.Now()
	durable, err := g.sync()
	g.took = time.Since(began)
	if durable > g.durable.Load() {
		g.durable.Store(durable)
	}
	g.split(durable, err != nil)
	wakeAll(err, g.served...)
	clear(g.served)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.busy = len(g.waiting) > 0 || g.wanted
	if !g.busy {
		g.idle.Broadcast()
	}
	return g.busy
}

// split moves the waiters that a sync covered to served.
func (g *sharedSync) split(durable int64, all bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.crowd = int64(len(g.waiting))
	g.served = g.served[:0]
	kept := g.waiting[:0]
	for _, w := range g.waiting {
		if all || w.upTo <= durable {
			g.served = append(g.served, w)
		} else {
			kept = append(kept, w)
		}
	}
	clear(g.waiting[len(kept):])
	g.setWaiting(kept)
}
