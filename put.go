package rocketstore

import (
	"context"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Permissions of the files and folders that the store creates.
const (
	filePerm fs.FileMode = 0o640
	dirPerm  fs.FileMode = 0o750
)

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

// Put appends one message. Under [SyncGroup] it returns when the record is on the disk, unless the message has a WAIT
// property other than "true".
//
// A message with a DELAY property waits in SCHEDULE_TOPIC_XXXX until its level's delay has passed. A message with the
// prepared flag, or with [message.PropertyTransactionPrepared] set to "true", begins a transaction; see
// [Store.EndTransaction]. The store has no timers, so it refuses a message whose TIMER_ properties ask for a later time.
//
// The store reads three topics itself: SCHEDULE_TOPIC_XXXX, [HalfTopicName] and [OpTopicName]. A put to one of them acts
// like the store's own record there, and may end a transaction. [GiveUpTopicName] and rmq_sys_wheel_timer belong to the
// store too. Do not let your clients choose these names.
//
// A record whose properties contain a zero byte ends with one more property, its checksum; see [Options].RecordCRC.
//
// The error matches [ErrMessageIllegal] for a message that cannot be stored, and [ErrDiskFull] on a full disk. Puts work
// again once there is room. If the wait for the disk ends with [ErrSyncTimeout] or the error of ctx, the result has a
// Size: the message is stored, but may not be durable yet.
func (s *Store) Put(ctx context.Context, m *message.Message) (res PutResult, err error) {
	var a putProperties
	if err = s.admitTimed(m, &a); err == nil {
		err = s.put(ctx, m, &a, &res)
	}
	return res, err
}

// PutAgain is Put for a copy of a message that the store accepted before, such as a retry or a dead letter.
// [Options.MaxMessageSize] does not apply to it, and its timer properties are ignored.
func (s *Store) PutAgain(ctx context.Context, m *message.Message) (res PutResult, err error) {
	var a putProperties
	a.read(m.Properties)
	if err = s.admit(m); err == nil && hasZeros(m.Properties) {
		err = s.checkRoomForCRC(m) // without it, recovery could take the record for a torn one
	}
	if err == nil {
		err = s.put(ctx, m, &a, &res)
	}
	return res, err
}

// PutNow is Put that ignores the DELAY and timer properties. Use it for a delivered or committed message that still has them.
func (s *Store) PutNow(ctx context.Context, m *message.Message) (res PutResult, err error) {
	if err = s.admitNew(m); err == nil {
		err = s.putTo(ctx, m, waits(m), &res)
	}
	return res, err
}

// PutLoose is Put without waiting for a sync. A 4.9 broker needs it, because it does not store WAIT=false.
func (s *Store) PutLoose(ctx context.Context, m *message.Message) (res PutResult, err error) {
	var a putProperties
	switch err = s.admitTimed(m, &a); {
	case err != nil:
	case a.prepares(m) || s.levelOf(m.Topic, a.delay) > 0:
		err = s.put(ctx, m, &a, &res) // these messages keep their WAIT property
	default:
		err = s.putTo(ctx, m, false, &res)
	}
	return res, err
}

// admitTimed is admitNew for a put that obeys the properties. It reads them into a, and refuses a time of delivery that it
// would not keep.
func (s *Store) admitTimed(m *message.Message, a *putProperties) error {
	if err := s.admitNew(m); err != nil {
		return err
	}
	if a.read(m.Properties); a.delay == "" && !a.timed {
		return nil
	}
	return s.checkDeliveryTime(m, a)
}

// admitNew is admit plus the size limit for new messages. A message that was accepted once is exempt, because the
// limit may have been lowered since.
func (s *Store) admitNew(m *message.Message) error {
	if err := s.admit(m); err != nil {
		return err
	}
	if err := s.checkRoomForCRC(m); err != nil {
		return err
	}
	return commitlog.CheckSize(m, s.dialect, s.opts.MaxMessageSize)
}

// admit returns an error if the store cannot accept the message.
func (s *Store) admit(m *message.Message) error {
	if err := s.checkAcceptsPuts(); err != nil {
		return err
	}
	if !message.ValidTopic(m.Topic) {
		return &commitlog.LimitError{What: "topic", Text: fmt.Sprintf("%q: want letters, digits and %%, |, - or _", m.Topic)}
	}
	switch {
	case m.QueueID < 0:
		return &commitlog.LimitError{What: "queue id", Text: fmt.Sprintf("%d is negative", m.QueueID)}
	case m.SysFlag.Has(message.FlagInnerBatch):
		return &commitlog.LimitError{What: "inner batch", Text: "writing to batch queues is not supported"}
	case m.SysFlag.Transaction() == message.FlagRollback:
		return &commitlog.LimitError{What: "transaction", Text: "use EndTransaction to roll back"}
	}
	return s.checkTopic(m.Topic)
}

// put stores an admitted message. It and the functions below it fill res, because passing a result up through each of
// them costs a tenth of a small put.
func (s *Store) put(ctx context.Context, m *message.Message, a *putProperties, res *PutResult) (err error) {
	if a.prepares(m) {
		*res, err = s.engine.put(ctx, *m)
		return err
	}
	if level := s.levelOf(m.Topic, a.delay); level > 0 {
		*res, err = s.putDelayed(ctx, m, level)
		return err
	}
	return s.putTo(ctx, m, a.waits(), res)
}

// putTo appends a message to its queue.
func (s *Store) putTo(ctx context.Context, m *message.Message, wait bool, res *PutResult) error {
	queue, err := s.queue(m.Topic, m.QueueID)
	if err != nil {
		return err
	}
	return s.appendInto(ctx, s.withoutTransaction(m), queue, wait, res)
}

// levelOf returns the delay level that a DELAY property asks for, capped at the highest level, or 0 for no delay.
func (s *Store) levelOf(topic, text string) int {
	if text == "" || topic == systopic.Schedule {
		return 0
	}
	level, err := strconv.Atoi(text)
	if err != nil || level <= 0 {
		return 0
	}
	return min(level, len(s.deriver.Levels))
}

// putDelayed stores a message in the schedule topic, with its real topic and queue as properties.
func (s *Store) putDelayed(ctx context.Context, m *message.Message, level int) (PutResult, error) {
	waiting := *s.withoutTransaction(m)
	var err error
	waiting.Properties, err = s.withProperties(m.Properties, message.PropertyDelay, strconv.Itoa(level),
		message.PropertyRealTopic, m.Topic, message.PropertyRealQueueID, strconv.Itoa(int(m.QueueID)))
	if err != nil {
		return PutResult{}, err
	}
	if err := s.checkDeliverable(&waiting, 0); err != nil {
		return PutResult{}, err
	}
	waiting.Topic, waiting.QueueID = systopic.Schedule, int32(level-1)
	queue, err := s.queue(waiting.Topic, waiting.QueueID)
	if err != nil {
		return PutResult{}, err
	}
	return s.append(ctx, &waiting, queue, waits(m))
}

// checkDeliverable refuses a message that could wait in a topic of the store, but not be stored in its own topic later.
// Its record may grow by some bytes meanwhile.
func (s *Store) checkDeliverable(m *message.Message, growth int) error {
	if err := s.checkRoomForCRC(m); err != nil {
		return err
	}
	buf := s.buffers.Get().(*[]byte)
	defer s.buffers.Put(buf)
	head := *m
	head.Body = nil
	var err error
	if *buf, err = s.encode((*buf)[:0], &head); err != nil {
		return err
	}
	if size, limit := int64(len(*buf)+len(m.Body)), s.maxRun()-int64(growth); size > limit {
		return &commitlog.LimitError{What: "record", Size: size, Limit: limit}
	}
	return nil
}

// append encodes a message and appends its record.
func (s *Store) append(ctx context.Context, m *message.Message, seq commitlog.Sequence, wait bool) (res PutResult, err error) {
	err = s.appendInto(ctx, m, seq, wait, &res)
	return res, err
}

func (s *Store) appendInto(ctx context.Context, m *message.Message, seq commitlog.Sequence, wait bool, res *PutResult) error {
	err := s.prepareAppend(ctx)
	if err != nil {
		return err
	}
	var at commitlog.Result
	host := s.storeHost(m)
	if len(m.Body) <= longBody && s.opts.machine == nil && s.encodesPlainly(m.Properties) {
		err = s.log.Put(ctx, m, s.dialect, host, seq, wait, &at)
	} else {
		err = s.encodeAndAppend(ctx, m, seq, wait, &at)
	}
	if at.Size > 0 {
		res.PhysicalOffset, res.QueueOffset, res.Size, res.StoreTimestamp = at.PhysicalOffset, at.QueueOffset, at.Size, at.StoreTimestamp
		res.StoreHost = *host
	}
	return err
}

// longBody is the length in bytes above which a message is encoded before the append lock is taken.
const longBody = 64 << 10

func (s *Store) encodeAndAppend(ctx context.Context, m *message.Message, seq commitlog.Sequence, wait bool, res *commitlog.Result) (err error) {
	buf := s.buffers.Get().(*[]byte)
	defer s.buffers.Put(buf)
	if *buf, err = s.encode((*buf)[:0], m); err != nil {
		return err
	}
	return s.appendRun(ctx, *buf, seq, wait, res)
}

// appendRecord appends a modified copy of a stored record without waiting for a sync. The slices of r may point into
// the mapped log. With a nil seq the record keeps its queue offset.
func (s *Store) appendRecord(ctx context.Context, r *commitlog.Record, seq commitlog.Sequence) (PutResult, error) {
	if err := s.prepareAppend(ctx); err != nil {
		return PutResult{}, err
	}
	buf := s.buffers.Get().(*[]byte)
	defer s.buffers.Put(buf)
	err := mappedfile.Guard("commitlog", func() (err error) {
		*buf, err = s.encodeCopy((*buf)[:0], r)
		return err
	})
	if err != nil {
		return PutResult{}, err
	}
	var res commitlog.Result
	err = s.appendRun(ctx, *buf, seq, false, &res)
	return putResult(res, r.StoreHost), err
}

// prepareAppend blocks until a new message can be appended.
func (s *Store) prepareAppend(ctx context.Context) error {
	if s.opts.Retention.MaxBytes > 0 {
		s.retention.keepUp(ctx)
	}
	if s.progress.overdue.Load() {
		if err := s.progress.save(s.fsys, s.log); err != nil {
			return err
		}
	}
	if s.opts.machine != nil {
		return nil // the group assigns the offsets
	}
	if s.leaveFirst.Load() {
		if err := s.log.LeaveFirstSegment(); err != nil {
			return err
		}
		s.leaveFirst.Store(false)
	}
	if s.feed.received.Load() != s.feed.counted.Load() {
		if err := s.continueFeed(ctx); err != nil {
			return err
		}
	}
	return s.dispatch.throttle(ctx)
}

// queue returns a consume queue, creating it if needed.
func (s *Store) queue(topic string, id int32) (*consumequeue.Queue, error) {
	if q := s.queues.Lookup(topic, id); q != nil {
		return q, nil
	}
	return s.queues.Ensure(topic, id)
}

// withoutTransaction returns m without its transaction flags. A message sent back for a retry still has them. They would keep it
// out of its queue, or open or close the wrong transaction in a state table.
func (s *Store) withoutTransaction(m *message.Message) *message.Message {
	kind := m.SysFlag.Transaction()
	if kind == 0 || kind == message.FlagCommit && s.tx == nil {
		return m
	}
	o := *m
	o.SysFlag, o.PreparedTransactionOffset = m.SysFlag.WithTransaction(0), 0
	return &o
}

// storeHost returns the store host of the message's record.
func (s *Store) storeHost(m *message.Message) *message.Host {
	if m.StoreHost.IsZero() {
		return &s.opts.StoreHost
	}
	return &m.StoreHost
}

// withProperties returns p with the given pairs set. It terminates the list as the dialect's broker does.
func (s *Store) withProperties(p message.Properties, namesAndValues ...string) (message.Properties, error) {
	for i := 0; i < len(namesAndValues); i += 2 {
		var err error
		if p, err = p.Set(namesAndValues[i], namesAndValues[i+1]); err != nil {
			return "", err
		}
	}
	if !s.dialect.EndsProperties {
		p = message.Properties(strings.TrimSuffix(string(p), "\x02"))
	}
	return p, nil
}
