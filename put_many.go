package rocketstore

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/message"
)

// PutBatch appends consecutive messages to one queue, but unlike a [Batch] it is not atomic in a crash. If one message is refused,
// none is stored. Delayed, timed and prepared messages are refused. The results are in the order of the messages, and the errors
// are those of Put.
//
// The records are those of RocketMQ's batch request, which has no mark for its end. So a kill during the call, or a power
// cut before the sync, may keep only the first messages: each one whole, in order and without a gap. Readers may also see
// the first ones before the rest. For all or none, use [Store.NewBatch].
func (s *Store) PutBatch(ctx context.Context, batch []*message.Message) ([]PutResult, error) {
	defer s.encoder.Compacted.BeginPut().End()
	if len(batch) == 0 {
		return nil, nil
	}
	if err := s.checkAcceptsPuts(); err != nil {
		return nil, err
	}
	c := s.encoder.NewChange()
	defer c.Release()
	c.Promise = change.Loose // unless a message waits
	results := make([]PutResult, len(batch))
	for i, m := range batch {
		var a putProperties
		err := s.admitToBatch(m, &a, batch[0])
		if err == nil {
			err = c.Encode(m)
		}
		if err != nil {
			return nil, fmt.Errorf("message %d of the batch: %w", i, err)
		}
		results[i].StoreHost = *s.encoder.StoreHost(m)
		if a.waits() {
			c.Promise = change.Awaited
		}
	}
	queue, err := s.encoder.Queue(batch[0].Topic, batch[0].QueueID)
	if err != nil {
		return nil, err
	}
	if err := c.EndRun(queue, results[0].StoreHost); err != nil {
		return nil, err
	}
	err = s.writer.Apply(ctx, c)
	res := c.Result(0)
	if res.Size == 0 {
		return nil, err
	}
	at := res.PhysicalOffset
	for i := range results {
		results[i].PhysicalOffset, results[i].QueueOffset, results[i].StoreTimestamp = at, res.QueueOffset+int64(i), res.StoreTimestamp
		results[i].Size = change.RecordSize(c.Records[at-res.PhysicalOffset:])
		at += int64(results[i].Size)
	}
	return results, err
}

// putEach implements PutEach of [inside.Parts].
func (s *Store) putEach(ctx context.Context, messages []message.Message, outcomes []change.Outcome) {
	defer s.encoder.Compacted.BeginPut().End()
	c := s.encoder.NewChange()
	defer c.Release()
	c.Promise = change.Loose // unless a message waits
	for i := range messages {
		outcomes[i] = change.Outcome{Err: s.addPlain(c, &messages[i])}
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

// addPlain adds a message that goes straight to its queue. After an error the change is as before.
func (s *Store) addPlain(c *change.Change, m *message.Message) error {
	var a putProperties
	if err := s.admitToBatch(m, &a, m); err != nil {
		return err
	}
	queue, err := s.encoder.Queue(m.Topic, m.QueueID)
	if err == nil && a.light != "" { // now, so that a refused name fails this message alone
		err = s.encoder.ReserveFolders(m.Topic, a.light)
	}
	if err == nil {
		err = c.Add(m, queue)
	}
	if err == nil && a.waits() {
		c.Promise = change.Awaited
	}
	return err
}

// admitToBatch returns an error if a message cannot follow the first one of a batch.
func (s *Store) admitToBatch(m *message.Message, a *putProperties, first *message.Message) error {
	if err := s.admitTimed(m, a); err != nil {
		return err
	}
	switch {
	case m.Topic != first.Topic || m.QueueID != first.QueueID:
		return &commitlog.LimitError{What: "batch", Text: "the message belongs to a different queue than the first"}
	case m.SysFlag.Transaction() != 0 || a.prepares(m):
		return &commitlog.LimitError{What: "batch", Text: "the message belongs to a transaction; put it alone"}
	case s.delays.LevelOf(m.Topic, a.delay) > 0:
		return &commitlog.LimitError{What: "batch", Text: "the message has the property " + message.PropertyDelay + "; put it alone"}
	case a.wish.Due > 0:
		return &commitlog.LimitError{What: "batch", Text: "the message has the property " + a.wish.Property + "; put it alone"}
	}
	return nil
}
