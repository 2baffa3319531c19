package change

import (
	"errors"
	"fmt"
	"math/bits"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/message"
)

// End is the condition that the next message of a queue gets a certain queue offset.
//
// The store tests conditions itself, so they work with any Replicator. No other change may enter the queue between the test and the
// append. A lone store does both under the log's append lock. A leader cannot hold that lock, because the agreed records need it to
// enter its log. It locks only the named queues, with [QueueLocks], until the broker group has answered.
//
// A failed condition may rest on a record that is not durable yet. Package batches reports the refusal only after that record is.
type End struct {
	Topic   string
	QueueID int32
	Next    int64
}

// ErrConflict matches every [*ConflictError].
var ErrConflict = errors.New("the queue does not end where the batch expects")

// ConflictError reports an [End] that does not hold.
type ConflictError struct {
	Topic      string
	QueueID    int32
	Next, Want int64
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("topic %q, queue %d: the next offset is %d, but the batch expects %d; nothing was stored", e.Topic, e.QueueID, e.Next, e.Want)
}

// Is makes the error match ErrConflict.
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// Check returns an error unless the conditions hold. The caller holds the log's append lock, and has waited for the
// dispatch of records that another log has numbered.
func (c *Change) Check() error {
	for _, want := range c.Ends {
		if next := ends.Assigned(c.encoder.Queues.Lookup(want.Topic, want.QueueID)); next != want.Next {
			return &ConflictError{want.Topic, want.QueueID, next, want.Next}
		}
	}
	return nil
}

// Sequence returns the sequence of a run.
func (c *Change) Sequence(run int) commitlog.Sequence { return c.Runs[run].Sequence }

// Placed is Stored for [commitlog.Log.AppendAll].
func (c *Change) Placed(physicalOffset, queueOffset, storeTime int64) {
	run := &c.Runs[len(c.Results)]
	c.Results = append(c.Results, Result{})
	res := &c.Results[len(c.Results)-1] // set field by field, because a literal would be built elsewhere and copied
	res.PhysicalOffset, res.QueueOffset, res.Size, res.StoreTimestamp, res.StoreHost = physicalOffset, queueOffset, run.To-run.From, storeTime, run.Host
}

// ReplaceFirst overwrites the first record with that of a message of the same size.
func (c *Change) ReplaceFirst(m *message.Message) error {
	_, err := c.encode(c.Records[:0], m)
	return err
}

// stripes is the number of locks that all queues share: one for each bit of a mask.
const stripes = 64

// QueueLocks keeps other changes out of the queues that a change's conditions name. Changes without conditions do not
// wait for each other.
type QueueLocks [stripes]sync.RWMutex

// Locked is a set of held locks.
type Locked struct{ all, exclusive uint64 }

// Lock takes the locks for a change, in a fixed order.
func (l *QueueLocks) Lock(c *Change) (held Locked) {
	for _, e := range c.Ends {
		held.exclusive |= 1 << consumequeue.Slot(e.Topic, e.QueueID, stripes)
	}
	held.all = held.exclusive
	for i := range c.Runs {
		if q, ok := c.Runs[i].Sequence.(*consumequeue.Queue); ok {
			held.all |= 1 << consumequeue.Slot(q.Topic(), q.ID(), stripes)
		}
	}
	for _, u := range c.Light.units {
		held.all |= 1 << consumequeue.Slot(u.queue.Topic(), u.queue.ID(), stripes)
	}
	l.each(held, (*sync.RWMutex).Lock, (*sync.RWMutex).RLock)
	return held
}

// Unlock releases what Lock has taken.
func (l *QueueLocks) Unlock(held Locked) {
	l.each(held, (*sync.RWMutex).Unlock, (*sync.RWMutex).RUnlock)
}

func (l *QueueLocks) each(held Locked, exclusive, shared func(*sync.RWMutex)) {
	for rest := held.all; rest != 0; rest &= rest - 1 {
		if i := bits.TrailingZeros64(rest); held.exclusive>>i&1 != 0 {
			exclusive(&l[i])
		} else {
			shared(&l[i])
		}
	}
}
