// Package postponed keeps the steps that a store has left undone, and that must succeed before its log grows.
//
// A store must open on a full disk, or nobody could call it to make room. So opening leaves out the saves that do not fit.
// The state in memory is right, and the files are only out of date. That is harmless until a new record contradicts them.
// For example, a crash has cut a queue from 15 messages to 10, and opening has lowered a delay level's progress to 10. If the
// file still said 15 after five more puts, the next crash would hide those five messages.
//
// # Invariants
//
//   - The steps run in the order of their constants, and a step runs only after the earlier ones have succeeded.
//   - A step stays in the list until it has succeeded. Until then, what needs it fails with its error.
//   - While the list is empty, a put pays one atomic load for it.
//
// Refusing all puts until the next opening would be simpler. But a trim is a record too, and it is what makes room.
package postponed

import (
	"sync"
	"sync/atomic"
)

// Step names one piece of work.
type Step uint

// The steps, in order.
const (
	// Marker saves the marker, if the old one claims more of the log than is there. The next opening would trust it for other
	// records. It is the only step before the bytes that a copy receives.
	Marker Step = iota
	// Groups applies the rule for offsets past the end of a queue; see package ends. It needs complete queues, and a store that is
	// not a follower. The first put proves both.
	Groups
	// Ends saves where the queues continue.
	Ends
	// Progress saves the offsets of groups and delay levels. It is the last step before a put.
	Progress
	// Fillers makes the files of the queues end as RocketMQ needs it. Nobody may read them meanwhile, so it waits for Close.
	Fillers

	steps = iota
)

// List holds the steps that are due. Its methods may be called from many goroutines.
type List struct {
	// Work holds the function of each step. Set it before the first use. A function calls [List.Done] itself, under the lock
	// of what it saves, so that no change slips in between.
	Work [steps]func() error

	running sync.Mutex    // held by RunThrough
	due     atomic.Uint32 // one bit for each step
}

// Add makes a step due.
func (l *List) Add(s Step) { l.due.Or(1 << s) }

// Done removes a step.
func (l *List) Done(s Step) { l.due.And(^(uint32(1) << s)) }

// Has reports whether a step is due.
func (l *List) Has(s Step) bool { return l.due.Load()&(1<<s) != 0 }

// RunThrough runs the due steps up to and including last. It stops at the first error. A step may add later ones.
func (l *List) RunThrough(last Step) error {
	if l.due.Load()&(2<<last-1) == 0 {
		return nil
	}
	l.running.Lock()
	defer l.running.Unlock()
	for s := range last + 1 {
		if !l.Has(s) {
			continue
		}
		if err := l.Work[s](); err != nil {
			return err
		}
	}
	return nil
}
