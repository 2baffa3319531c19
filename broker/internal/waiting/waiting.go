// Package waiting wakes consumers when a queue gets a message that they want. All kinds of long polling share it.
package waiting

import (
	"sync"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Wish describes the messages that end a wait.
type Wish struct {
	Topic   string
	QueueID int32
	From    int64 // the lowest queue offset
	Tags    filter.TagCodes
}

func (w *Wish) queue() names.Queue { return names.Queue{Topic: w.Topic, ID: w.QueueID} }

// A waiter counts once more for each of this many tags.
const tagsPerWaiter = 64

func (w *Wish) weight() int64 { return 1 + int64(len(w.Tags)/tagsPerWaiter) }

// Room holds the waiters by queue. The store's dispatcher wakes them.
type Room struct {
	limit int64
	count share.Ledger

	mu      sync.Mutex
	waiters map[names.Queue]map[*Waiter]struct{}
}

// NewRoom returns a room for a limited number of waiters.
func NewRoom(limit int64) *Room {
	return &Room{limit: limit, waiters: map[names.Queue]map[*Waiter]struct{}{}}
}

// Count returns how much of the limit is taken.
func (r *Room) Count() int64 { return r.count.Used() }

// Waiter is a place in the room.
type Waiter struct {
	room  *Room
	owner share.Owner
	wish  Wish
	wake  chan struct{} // holds a token when a message has arrived
}

// Enter adds a waiter, or returns nil if the room is full. Earlier messages do not wake it, so the caller must read once more
// before it waits.
func (r *Room) Enter(o share.Owner, wish Wish) *Waiter {
	if !r.count.Take(o, wish.weight(), r.limit, share.Waiting) {
		return nil
	}
	w := &Waiter{r, o, wish, make(chan struct{}, 1)}
	r.mu.Lock()
	defer r.mu.Unlock()
	q := wish.queue()
	if r.waiters[q] == nil {
		r.waiters[q] = map[*Waiter]struct{}{}
	}
	r.waiters[q][w] = struct{}{}
	return w
}

// Leave gives the place back. Call it once.
func (w *Waiter) Leave() {
	r := w.room
	r.count.Give(w.owner, w.wish.weight())
	r.mu.Lock()
	defer r.mu.Unlock()
	q := w.wish.queue()
	delete(r.waiters[q], w)
	if len(r.waiters[q]) == 0 {
		delete(r.waiters, q)
	}
}

// Woken delivers a value when a wanted message has arrived.
func (w *Waiter) Woken() <-chan struct{} { return w.wake }

// Queued announces a message that can be read now. It never waits for a consumer.
func (r *Room) Queued(topic []byte, queueID int32, offset, tagsCode int64) {
	if r.count.Used() == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for w := range r.waiters[names.Queue{Topic: string(topic), ID: queueID}] {
		if offset >= w.wish.From && w.wish.Tags.Matches(tagsCode) {
			wait.Signal(w.wake)
		}
	}
}
