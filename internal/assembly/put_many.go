package assembly

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/message"
)

// PutRun is rocketstore.Store.PutBatch. If the messages are stored, it calls stored for each, even before an error.
func (s *Store) PutRun(ctx context.Context, batch []*message.Message, how Manner, stored func(change.Result)) error {
	defer s.encoder.Compacted.BeginPut().End()
	if len(batch) == 0 {
		return nil
	}
	if err := s.CheckAcceptsPuts(); err != nil {
		return err
	}
	var size int64
	for _, m := range batch {
		size += change.LeastSize(m)
	}
	if size > s.encoder.MaxRun {
		return &commitlog.LimitError{What: "batch", Size: size, Limit: s.encoder.MaxRun}
	}
	c := s.encoder.NewChange()
	defer c.Release()
	c.Promise = change.Loose // unless a message waits
	for i, m := range batch {
		var a putProperties
		err := s.admitToBatch(m, &a, batch[0])
		if err == nil {
			err = s.refuseWaiting(m, &a)
		}
		if err == nil {
			err = c.Encode(a.asNewJob(m))
		}
		if err != nil {
			return fmt.Errorf("message %d of the batch: %w", i, err)
		}
		if a.waits() {
			c.Promise = how.promise(&a)
		}
	}
	queue, err := s.encoder.Queue(batch[0].Topic, batch[0].QueueID)
	if err != nil {
		return err
	}
	if err := c.EndRun(queue, *s.encoder.StoreHost(batch[0])); err != nil {
		return err
	}
	err = s.writer.Apply(ctx, c)
	res := c.Result(0)
	if res.Size == 0 {
		return err
	}
	rest := c.Records
	for _, m := range batch {
		res.Size, res.StoreHost = change.RecordSize(rest), *s.encoder.StoreHost(m)
		stored(res)
		rest = rest[res.Size:]
		res.PhysicalOffset += int64(res.Size)
		res.QueueOffset++
	}
	return err
}

// PutEach stores messages for any queues under one lock, in their order, and waits for one sync. It sets the outcome of each
// message, and a refused one fails alone. Like PutBatch, it refuses prepared messages, and a crash may keep only the
// first ones.
func (s *Store) PutEach(ctx context.Context, messages []message.Message, outcomes []change.Outcome, how Manner) {
	defer s.encoder.Compacted.BeginPut().End()
	c := s.encoder.NewChange()
	defer c.Release()
	c.Promise = change.Loose // unless a message waits
	for i := range messages {
		outcomes[i] = change.Outcome{Err: s.addOne(ctx, c, &messages[i], how)}
	}
	c.Whole = true
	if len(c.Runs) == 0 {
		return
	}
	err := s.writer.Apply(ctx, c)
	run := 0
	for i := range messages {
		if outcomes[i].Err == nil {
			outcomes[i] = change.Outcome{Result: c.Result(run), Err: err}
			run++
		}
	}
}

// addOne adds a message of PutEach. After an error the change is as before.
func (s *Store) addOne(ctx context.Context, c *change.Change, m *message.Message, how Manner) (err error) {
	var a putProperties
	if err := s.admitToBatch(m, &a, m); err != nil {
		return err
	}
	if a.mayWait() && how&Undelayed == 0 {
		var waiting waitingMessage
		defer waiting.release()
		m, err = s.schedule(m, &a, &waiting)
	} else {
		err = s.refuseWaiting(m, &a)
	}
	if err != nil {
		return err
	}
	queue, err := s.encoder.Queue(m.Topic, m.QueueID)
	if err == nil && a.light != "" && a.wait == NoWait { // now, so that a refused name fails this message alone
		err = s.encoder.ReserveFolders(m.Topic, a.light)
	}
	if err == nil {
		err = s.writer.AdmitMessage(ctx, m)
	}
	if err == nil {
		err = c.Add(m, queue)
	}
	if err == nil && a.waits() {
		c.Promise = how.promise(&a)
	}
	return err
}

// admitToBatch returns an error if a message cannot follow the first one of a batch.
func (s *Store) admitToBatch(m *message.Message, a *putProperties, first *message.Message) error {
	if err := s.admitNew(m, a); err != nil {
		return err
	}
	switch {
	case m.Topic != first.Topic || m.QueueID != first.QueueID:
		return &commitlog.LimitError{What: "batch", Text: "the message belongs to a different queue than the first"}
	case m.SysFlag.Transaction() != 0 || a.prepares(m):
		return &commitlog.LimitError{What: "batch", Text: "the message belongs to a transaction; put it alone"}
	}
	return nil
}

// refuseWaiting returns an error for a delayed or timed message.
func (s *Store) refuseWaiting(m *message.Message, a *putProperties) error {
	switch {
	case s.delays.LevelOf(m.Topic, a.delay) > 0:
		return &commitlog.LimitError{What: "batch", Text: "the message has the property " + message.PropertyDelay + "; put it alone"}
	case a.wish.Due > 0:
		return &commitlog.LimitError{What: "batch", Text: "the message has the property " + a.wish.Property + "; put it alone"}
	}
	return nil
}
