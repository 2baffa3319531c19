package commitlog

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// gathering delays a sync until the writers of the last one are back. Suppose that a sync takes 4 ms, and that A, B and C append
// records of 1,000 bytes in a loop:
//
//	0 ms  A waits for offset 1,000 and starts the first sync.
//	1 ms  B and C wait for 2,000 and 3,000. They have missed that sync.
//	4 ms  The sync reports 1,000, and A wakes. Three were waiting (crowd), so gather waits for a third again.
//	      A comes back with 4,000, and the second sync starts.
//	8 ms  The sync reports 4,000, and all three wake.
//
// Without that, A would just miss the second sync. The writers would form two groups that take turns, and each append would take
// 8 ms instead of 4.
//
// Hundreds of writers on a fast disk are better off in two groups, because the disk would rest while all of them append. So if that
// takes longer than a sync, a third of them is enough to start one (quorum). The others append during it.
//
// The writers may never come back. So gather gives up when none has come for some time (patience), or after half the time of a sync.
// The patience grows while it helps, and shrinks otherwise.
//
// gather first yields in a loop, because a timer takes a millisecond. If the last sync took two or more, it then also sleeps.
// The clients of a broker need that long to come back, and a loop would take their processor.
type gathering struct {
	crowd    int64         // number of waiters, served or not, when the last sync ended
	took     time.Duration // by that sync
	patience time.Duration
	step     *time.Timer // of sleep

	// The waiters use these too.
	here      atomic.Int64  // their number
	sleepsFor atomic.Int64  // the number that ends a sleep, or 0
	complete  chan struct{} // signals that it is reached
}

func (g *gathering) init() {
	g.complete, g.step = make(chan struct{}, 1), time.NewTimer(time.Hour)
	g.step.Stop()
}

const (
	leastPatience = 20 * time.Microsecond
	mostPatience  = time.Millisecond
	// yieldTime is the least that a yield takes. Counting them ends the wait when the clock is frozen.
	yieldTime = 50 * time.Nanosecond
	// largeCrowd is the least number of writers that gain from two groups.
	largeCrowd = 128
	// writerTime is about how long one of them takes from its waking to its next wait, with the write of its record.
	writerTime = 8 * time.Microsecond
	// slowSync is the time of a sync from which one group is always better.
	slowSync = 5 * time.Millisecond
)

// quorum returns the number of waiters for which a sync waits.
func (g *gathering) quorum() int64 {
	worthOverlapping := 0 < g.took && g.took < min(time.Duration(g.crowd)*writerTime, slowSync)
	if g.crowd >= largeCrowd && worthOverlapping {
		return g.crowd / 3
	}
	return g.crowd
}

// count notes the number of waiters. The caller holds the lock of their list.
func (g *gathering) count(waiters int) {
	g.here.Store(int64(waiters))
	if want := g.sleepsFor.Load(); want > 0 && int64(waiters) >= want {
		wait.Signal(g.complete)
	}
}

// gather returns when enough waiters are here, or it gives up.
func (g *gathering) gather() {
	want := g.quorum()
	if g.here.Load() >= want {
		return
	}
	began := time.Now()
	g.yield(want, began)
	clockRuns := time.Since(began) > 0 // a frozen one may never end a sleep
	if clockRuns && g.took >= 2*mostPatience {
		g.sleep(want, began)
	}
}

// yield waits in a loop, and adjusts the patience.
func (g *gathering) yield(want int64, began time.Time) {
	before := g.here.Load()
	seen, limit := before, g.patience
	for i := 0; seen < want && time.Duration(i)*yieldTime < limit; i++ {
		runtime.Gosched()
		if now := g.here.Load(); now > seen {
			seen, limit = now, max(limit, min(time.Since(began)+g.patience, g.took/2))
		}
		if i%8 == 7 && time.Since(began) >= limit {
			break
		}
	}
	if halfHaveCome := 2*(seen-before) >= want-before; halfHaveCome {
		g.patience = min(g.patience*2, g.took/2, mostPatience)
	} else {
		g.patience /= 2
	}
	g.patience = max(g.patience, leastPatience)
}

// sleep waits in steps of mostPatience, as long as each brings another waiter.
func (g *gathering) sleep(want int64, began time.Time) {
	g.sleepsFor.Store(want)
	defer g.sleepsFor.Store(0)
	for seen := g.here.Load(); seen < want && time.Since(began) < g.took/2; {
		g.step.Reset(mostPatience)
		select {
		case <-g.complete: // it may be left from an earlier sleep
			g.step.Stop()
		case <-g.step.C:
			if g.here.Load() <= seen {
				return
			}
		}
		seen = g.here.Load()
	}
}
