package assembly

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/timer"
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
)

// Put stores one message. The result has a Size if the message is stored, even after an error.
func (s *Store) Put(ctx context.Context, m *message.Message, how Manner) (res change.Result, err error) {
	defer s.encoder.Compacted.BeginPut().End()
	var a putProperties
	if how == Again {
		err = s.admitAgain(m, &a)
	} else {
		err = s.admitNew(m, &a)
	}
	if err != nil {
		return res, err
	}
	a.loose = a.loose || how == Loose
	if a.prepares(m) {
		if err := s.encoder.ReserveFolders(m.Topic, a.light); err != nil {
			return res, err
		}
		return s.engine.Prepare(ctx, *m, change.PromiseTo(a.waits()))
	}
	if a.mayWait() {
		var waiting waitingMessage
		defer waiting.release()
		if m, err = s.schedule(m, &a, &waiting); err != nil {
			return res, err
		}
	}
	err = s.writer.Put(ctx, m, a.waits(), &res)
	return res, err
}

// AddTo adds a copy of a message to an atomic batch, and reports whether the message waits for the sync.
func (s *Store) AddTo(d *batches.Draft, m *message.Message) (waits bool, err error) {
	var a putProperties
	if err := s.admitNew(m, &a); err != nil {
		return false, err
	}
	if a.prepares(m) {
		return false, &commitlog.LimitError{What: "batch", Text: "the message begins a transaction; put it alone"}
	}
	if a.mayWait() {
		var waiting waitingMessage
		defer waiting.release()
		if m, err = s.schedule(m, &a, &waiting); err != nil {
			return false, err
		}
	}
	return a.waits(), d.Add(s.encoder.WithoutTransaction(m))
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
		return &w.timed.Message, nil
	}
	if level := s.delays.LevelOf(m.Topic, a.delay); level > 0 {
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
