package rocketstore

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/message"
)

// A put begins here and in put_admit.go. The comment of internal/engine/write follows it from there to the log and the reader.

// PutResult describes where a message was stored.
type PutResult struct {
	PhysicalOffset int64
	QueueOffset    int64
	Size           int // bytes of the record
	StoreTimestamp int64
	StoreHost      message.Host
}

// MessageID returns the offset message id. 3.1 calls it msgId, later lines offsetMsgId.
func (r PutResult) MessageID() string { return message.OffsetID(r.StoreHost, r.PhysicalOffset) }

// Put appends one message, and returns when the record is on the disk. Concurrent puts share a sync. For many messages of one
// goroutine, use [Store.NewBatch], or [Store.PutLoose] and [Store.Sync].
//
// Put does not wait under [SyncInterval], or if the message has a WAIT property other than "true". That property does not count
// in a consumed retry, which has RETRY_TOPIC.
//
// A message with a DELAY property waits in SCHEDULE_TOPIC_XXXX until its level's delay has passed. A message with the
// prepared flag, or with [message.PropertyTransactionPrepared] set to "true", begins a transaction; see
// [Store.EndTransaction].
//
// A message with a future time of delivery, up to ten years ahead, waits in rmq_sys_wheel_timer, and the result describes that
// record. See [message.Message.SetDeliverAt] and [Store.CancelTimer]. A delay level replaces the time.
//
// The store reads three topics itself: SCHEDULE_TOPIC_XXXX, [HalfTopicName] and [OpTopicName]. A put to one of them acts
// like the store's own record there, and may end a transaction. [GiveUpTopicName] and rmq_sys_wheel_timer belong to the
// store too. Do not let your clients choose these names.
//
// A message also enters the light queues of [message.Message.SetLightQueues] when it arrives in its own queue. Retries and dead
// letters do not. The store assigns those offsets, and replaces the property INNER_MULTI_QUEUE_OFFSET.
//
// A record whose properties contain a zero byte ends with one more property, its checksum; see [Options].RecordCRC.
//
// The error matches [ErrMessageIllegal] for a message that cannot be stored, and [ErrDiskFull] on a full disk. Puts work
// again once there is room. After [ErrSyncTimeout] the result has a Size: the message is stored, but may not be durable yet.
//
// Put stores the message even if ctx has ended, and then waits for the disk for up to five more seconds. If it gives up, the
// error matches both ErrSyncTimeout and that of ctx.
func (s *Store) Put(ctx context.Context, m *message.Message) (res PutResult, err error) {
	defer s.encoder.Compacted.BeginPut().End()
	var a putProperties
	if err = s.admitTimed(m, &a); err == nil {
		err = s.put(ctx, m, &a, &res)
	}
	return res, err
}

// CancelTimer keeps a timed message from being delivered. offset is the PhysicalOffset that its put returned, even if retention
// has deleted that record since. It waits for the disk as [Store.Put] does.
//
// After nil the message never arrives. The error matches [ErrNotFound] if no such message waits, for example because it is
// delivered or cancelled already.
func (s *Store) CancelTimer(ctx context.Context, offset int64) error {
	if err := cmp.Or(s.checkWritable(), ctx.Err()); err != nil {
		return err
	}
	return s.timers.Cancel(ctx, offset)
}

// PutAgain is Put for a copy of a message that the store accepted before, such as a retry or a dead letter.
// [Options.MaxMessageSize] does not apply to it, and its timer properties are ignored.
func (s *Store) PutAgain(ctx context.Context, m *message.Message) (res PutResult, err error) {
	defer s.encoder.Compacted.BeginPut().End()
	var a putProperties
	a.read(m.Properties)
	if err := s.admit(m); err != nil {
		return res, err
	}
	if err := s.encoder.CheckLight(m, a.light); err != nil {
		return res, err
	}
	if change.HasZeros(m.Properties) { // without the checksum, recovery could take the record for a torn one
		if err := s.encoder.CheckRoomForCRC(m); err != nil {
			return res, err
		}
	}
	err = s.put(ctx, m, &a, &res)
	return res, err
}

// PutNow is Put that ignores the DELAY and timer properties.
//
// Deprecated: The store delivers and commits messages itself. Delete the properties and use [Store.Put].
func (s *Store) PutNow(ctx context.Context, m *message.Message) (res PutResult, err error) {
	defer s.encoder.Compacted.BeginPut().End()
	var a putProperties
	if err = s.admitNew(m, &a); err == nil {
		err = s.writer.Put(ctx, m, a.waits(), (*change.Result)(&res))
	}
	return res, err
}

// PutLoose is Put without waiting for a sync. Readers may see the message before it is durable. [Store.Sync] or
// [Store.WaitDurable] waits for it later.
func (s *Store) PutLoose(ctx context.Context, m *message.Message) (res PutResult, err error) {
	defer s.encoder.Compacted.BeginPut().End()
	var a putProperties
	if err = s.admitTimed(m, &a); err == nil {
		a.loose = true
		err = s.put(ctx, m, &a, &res)
	}
	return res, err
}

// put stores an admitted message.
func (s *Store) put(ctx context.Context, m *message.Message, a *putProperties, res *PutResult) error {
	if a.prepares(m) || a.mayWait() {
		return s.putForLater(ctx, m, a, res)
	}
	return s.writer.Put(ctx, m, a.waits(), (*change.Result)(res))
}

// putForLater lets a service turn the message into one that waits for a commit, a time or a delay.
func (s *Store) putForLater(ctx context.Context, m *message.Message, a *putProperties, res *PutResult) error {
	if err := s.encoder.ReserveFolders(m.Topic, a.light); err != nil {
		return err
	}
	if a.prepares(m) {
		prepared, err := s.engine.Prepare(ctx, *m, change.PromiseTo(a.waits()))
		*res = PutResult(prepared)
		return err
	}
	if a.wish.Due > 0 {
		waiting, err := s.timers.Schedule(m, a.wish)
		if err != nil {
			return err
		}
		defer waiting.Release()
		m = &waiting.Message
	} else if level := s.delays.LevelOf(m.Topic, a.delay); level > 0 {
		waiting, err := s.delays.Schedule(m, level)
		if err != nil {
			return err
		}
		m = &waiting
	}
	return s.writer.Put(ctx, m, a.waits(), (*change.Result)(res))
}
