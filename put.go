package rocketstore

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/message"
)

// PutResult describes where a message was stored.
type PutResult struct {
	PhysicalOffset int64
	// QueueOffset is negative for a message that waits, because it has no place in its queue yet. That of a timed message is the
	// Offset of its workqueue.ID. That of a message with a delay level is -1.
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
// record, apart from its QueueOffset. See [message.Message.SetDeliverAt] and [Store.CancelTimer]. A delay level replaces the time.
//
// The store reads three topics itself: SCHEDULE_TOPIC_XXXX, RMQ_SYS_TRANS_HALF_TOPIC and RMQ_SYS_TRANS_OP_HALF_TOPIC. A put to one
// of them acts like the store's own record there, and may end a transaction. TRANS_CHECK_MAX_TIME_TOPIC and rmq_sys_wheel_timer belong
// to the store too. Do not let your clients choose these names.
//
// A message also enters the light queues of [message.Message.SetLightQueues] when it arrives in its own queue. Retries and dead
// letters do not. The store assigns those offsets, and replaces the property INNER_MULTI_QUEUE_OFFSET.
//
// Under [Options].NoSeal, a record whose properties contain a zero byte ends with one more property, its checksum.
//
// The error matches [ErrMessageIllegal] for a message that cannot be stored, and [ErrDiskFull] on a full disk. Puts work
// again once there is room. After [ErrSyncTimeout] the result has a Size: the message is stored, but may not be durable yet.
//
// Put stores the message even if ctx has ended, and then waits for the disk for up to five more seconds. If it gives up, the
// error matches both ErrSyncTimeout and that of ctx.
func (s *Store) Put(ctx context.Context, m *message.Message) (PutResult, error) {
	res, err := s.core().Put(ctx, m, assembly.Fresh|assembly.WithJobID)
	return PutResult(res), s.core().Retention().Size.NoteRefusal(ctx, err)
}

// CancelTimer keeps a timed message from being delivered. offset is the PhysicalOffset that its put returned, even if retention
// has deleted that record since. It waits for the disk as [Store.Put] does.
//
// After nil the message never arrives. The error matches [ErrNotFound] if no such message waits, for example because it is
// delivered or cancelled already.
func (s *Store) CancelTimer(ctx context.Context, offset int64) error {
	return s.core().CancelTimer(ctx, offset)
}

// PutLoose is Put without waiting for a sync. Readers may see the message before it is durable. [Store.Sync] or
// [Store.WaitDurable] waits for it later.
func (s *Store) PutLoose(ctx context.Context, m *message.Message) (PutResult, error) {
	res, err := s.core().Put(ctx, m, assembly.Loose|assembly.WithJobID)
	return PutResult(res), s.core().Retention().Size.NoteRefusal(ctx, err)
}

// PutBatch appends consecutive messages to one queue, but unlike a [Batch] it is not atomic in a crash. If one message is refused,
// none is stored. Delayed, timed and prepared messages are refused. The results are in the order of the messages, and the errors
// are those of Put.
//
// The records are those of RocketMQ's batch request, which has no mark for its end. So a kill during the call, or a power
// cut before the sync, may keep only the first messages: each one whole, in order and without a gap. Readers may also see
// the first ones before the rest. For all or none, use [Store.NewBatch].
func (s *Store) PutBatch(ctx context.Context, batch []*message.Message) ([]PutResult, error) {
	var results []PutResult
	err := s.core().PutRun(ctx, batch, assembly.Fresh, func(res change.Result) {
		if results == nil {
			results = make([]PutResult, 0, len(batch))
		}
		results = append(results, PutResult(res))
	})
	return results, s.core().Retention().Size.NoteRefusal(ctx, err)
}

// WaitDurable blocks until the record at a physical offset is on the disk, with its whole [Batch] and all earlier
// records. So a program can put with [Store.PutLoose], and answer its client after WaitDurable(ctx, result.PhysicalOffset).
//
// WaitDurable starts a sync at once, under every policy, and concurrent callers share it. It returns nil without a sync
// if the record is durable already, even if retention has deleted it. In a group, every stored record is durable.
//
// Only ctx limits the wait, not [Options].SyncTimeout. After the error of ctx or of a failed sync, the record may survive
// or not. An offset at or past the end of the log returns mappedfile.ErrOutOfRange, and so does a record or batch that a
// replica has only partly received. After [Store.Truncate], an offset stands for the record that is there now. A closed
// store returns [ErrClosed], and a read-only one mappedfile.ErrReadOnly.
func (s *Store) WaitDurable(ctx context.Context, physicalOffset int64) error {
	return s.core().WaitDurable(ctx, physicalOffset)
}

// Sync makes every earlier put durable, and no job that was acknowledged before it comes again. It syncs the log, while
// [Store.Checkpoint] also syncs the derived files and saves consumer offsets.
//
// The error matches [ErrDiskFull] if there is no room to record those jobs. The puts are durable even then.
func (s *Store) Sync() error { return s.core().Sync() }
