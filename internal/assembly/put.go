package assembly

import (
	"cmp"
	"context"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/message"
)

// A put begins here and in put_admit.go. The comment of internal/engine/write follows it from there to the log and the reader.

// Manner is the kind of a single put.
type Manner int

const (
	// Fresh is rocketstore.Store.Put.
	Fresh Manner = iota
	// Loose does not wait for the sync.
	Loose
	// Again stores a copy of a message that the store accepted before, such as a retry or a dead letter. The size limit does not
	// apply to it, and its timer properties are ignored.
	Again

	// WithJobID can be added to Fresh and Loose. The result of a message that waits then has the queue offset of [Wait.JobOffset].
	WithJobID Manner = 1 << 2
	// Started can be added to Fresh. The put only starts its sync, and the caller waits with [Store.AwaitStarted].
	Started Manner = 1 << 3
	// Undelayed can be added for [Store.PutEach], which then refuses delayed and timed messages.
	Undelayed Manner = 1 << 4
)

// promise returns who waits for the sync of a message.
func (how Manner) promise(a *putProperties) change.Promise {
	switch {
	case !a.waits() || how&Loose != 0:
		return change.Loose
	case how&Started != 0:
		return change.Started
	}
	return change.Awaited
}

// Wait says where a message waits before it arrives in its queue.
type Wait uint8

// The places.
const (
	NoWait Wait = iota
	InTimer
	InLevel
)

// JobOffset turns the queue offset of a put's record into that of its job's id. A waiting record lies in another topic, so its
// own queue offset would name another job.
func (w Wait) JobOffset(at int64) int64 {
	switch w {
	case InTimer:
		return jobid.TimedOffset(at)
	case InLevel:
		return jobid.NoOffset
	case NoWait:
	}
	return at
}

// Put stores one message. The result has a Size if the message is stored, even after an error.
func (s *Store) Put(ctx context.Context, m *message.Message, how Manner) (res change.Result, err error) {
	defer s.encoder.Compacted.BeginPut().End()
	var a putProperties
	if how == Again {
		err = s.admitAgain(m, &a)
	} else {
		err = s.admitNew(m, &a)
		m = a.asNewJob(m)
	}
	if err != nil {
		return res, err
	}
	if a.prepares(m) {
		if err := s.encoder.ReserveFolders(m.Topic, a.light); err != nil {
			return res, err
		}
		return s.engine.Prepare(ctx, *m, how.promise(&a))
	}
	if a.mayWait() {
		var waiting waitingMessage
		defer waiting.release()
		if m, err = s.schedule(m, &a, &waiting); err != nil {
			return res, err
		}
	}
	err = s.writer.Put(ctx, m, how.promise(&a), &res)
	if how&WithJobID != 0 && res.Size > 0 {
		res.QueueOffset = a.wait.JobOffset(res.QueueOffset)
	}
	return res, err
}

// Added describes a message in an atomic batch.
type Added struct {
	Wait
	AwaitsSync bool
}

// AddTo adds a copy of a message to an atomic batch. Only with isNamed does the message keep the name of a job.
func (s *Store) AddTo(d *batches.Draft, m *message.Message, isNamed bool) (_ Added, err error) {
	var a putProperties
	if err := s.admitNew(m, &a); err != nil {
		return Added{}, err
	}
	if !isNamed {
		m = a.asNewJob(m)
	}
	if a.prepares(m) {
		return Added{}, &commitlog.LimitError{What: "batch", Text: "the message begins a transaction; put it alone"}
	}
	if a.mayWait() {
		var waiting waitingMessage
		defer waiting.release()
		if m, err = s.schedule(m, &a, &waiting); err != nil {
			return Added{}, err
		}
	}
	return Added{a.wait, a.waits()}, d.Add(s.encoder.WithoutTransaction(m))
}

// EndOfDelay returns when the delay level of a message would deliver it, or zero if it has none.
func (s *Store) EndOfDelay(m *message.Message) time.Time {
	level := s.delays.LevelOf(m.Topic, m.Property(message.PropertyDelay))
	if level == 0 {
		return time.Time{}
	}
	return time.UnixMilli(s.deriver.Levels.DeliverAt(level, s.Now()))
}

// Prepares reports whether a message begins a transaction.
func Prepares(m *message.Message) bool {
	a := putProperties{prepared: m.Property(message.PropertyTransactionPrepared)}
	return a.prepares(m)
}

// waitingMessage holds the result of [Store.schedule], so that the caller's stack can.
type waitingMessage struct {
	timed   *timer.Scheduled
	delayed message.Message
}

func (w *waitingMessage) release() {
	if w.timed != nil {
		w.timed.Release()
	}
}

// schedule returns the message that waits for m's time or delay level, or m if it has neither. It is valid until w is released.
func (s *Store) schedule(m *message.Message, a *putProperties, w *waitingMessage) (_ *message.Message, err error) {
	if err := s.encoder.ReserveFolders(m.Topic, a.light); err != nil {
		return nil, err
	}
	if a.wish.Due > 0 {
		if w.timed, err = s.timers.Schedule(m, a.wish); err != nil {
			return nil, err
		}
		a.wait = InTimer
		return &w.timed.Message, nil
	}
	if level := s.delays.LevelOf(m.Topic, a.delay); level > 0 {
		a.wait = InLevel
		w.delayed, err = s.delays.Schedule(m, level)
		return &w.delayed, err
	}
	return m, nil
}

// CancelTimer is rocketstore.Store.CancelTimer.
func (s *Store) CancelTimer(ctx context.Context, offset int64) error {
	if err := cmp.Or(s.CheckWritable(), ctx.Err()); err != nil {
		return err
	}
	return s.timers.Cancel(ctx, offset)
}

// StartCancelTimer is CancelTimer within [Store.Durably], which waits for the disk.
func (s *Store) StartCancelTimer(ctx context.Context, offset int64) error {
	return s.timers.StartCancel(ctx, offset)
}
