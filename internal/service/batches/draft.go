package batches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Draft is a batch before its commit. The caller fills the trailer's Offsets and IDs.
type Draft struct {
	batchlog.Trailer
	service *Service
	change  *change.Change // once it has records, the first one keeps the place of the head
	queues  []names.Queue  // of each run; a queue is created only by the commit
	least   int64          // the sum of change.LeastSize of the records
	keys    []idKey        // of IDs
	body    []byte         // of the head or the trailer
	claims  bool           // from claim to settle
	settle  func()         // kept, so that a commit does not allocate it
}

var drafts = sync.Pool{New: func() any {
	d := new(Draft)
	d.settle = func() { d.service.settle(d) }
	return d
}}

// NewDraft returns an empty draft. Releasing it saves allocations.
func (l *Service) NewDraft() *Draft {
	d := drafts.Get().(*Draft)
	d.Window, d.service, d.change = l.ids.window, l, l.store.Encoder().NewChange()
	return d
}

// Touch stores a batch that has only an empty trailer, and returns its bytes in the log.
func (l *Service) Touch(ctx context.Context) (int64, error) {
	d := l.NewDraft()
	defer d.Release()
	d.Hurry()
	d.MayUse(reserve.Removal)
	if err := d.Add(&message.Message{Topic: names.BatchTopic, QueueID: batchlog.TrailerQueue, Body: d.AppendTo(nil)}); err != nil {
		return 0, err
	}
	if err := d.Commit(ctx); err != nil {
		return 0, err
	}
	return d.End() - d.change.Results[0].PhysicalOffset, nil
}

// maxKept is the size in bytes up to which the memory of a draft is used again.
const maxKept = 8 << 20

// Release ends the use of the draft.
func (d *Draft) Release() {
	if cap(d.change.Records) > maxKept {
		return
	}
	clear(d.IDs)
	d.change.Release()
	d.service, d.change, d.least = nil, nil, 0
	d.Offsets, d.IDs, d.queues, d.keys = d.Offsets[:0], d.IDs[:0], d.queues[:0], d.keys[:0]
	drafts.Put(d)
}

// Add encodes a message.
func (d *Draft) Add(m *message.Message) error {
	if len(d.queues) == 0 {
		var body [batchlog.HeadSize]byte
		if err := d.encode(head(body[:])); err != nil {
			return err
		}
	}
	return d.encode(m)
}

func head(body []byte) *message.Message {
	return &message.Message{Topic: names.BatchTopic, QueueID: batchlog.HeadQueue, Body: body}
}

func (d *Draft) encode(m *message.Message) error {
	limit, size := d.service.store.Encoder().MaxBatch, change.LeastSize(m)
	if d.least+size > limit {
		return &commitlog.LimitError{What: "batch", Size: d.least + size, Limit: limit}
	}
	d.grow(int(size), int(limit))
	if err := d.change.Add(m, nil); err != nil {
		return err
	}
	d.least += size
	d.queues = append(d.queues, names.Queue{Topic: m.Topic, ID: m.QueueID})
	if !d.change.Fits(limit) {
		return &commitlog.LimitError{What: "batch", Size: int64(len(d.change.Records)), Limit: limit}
	}
	return nil
}

// grow makes room for one more record. It doubles the memory in steps that end just above the limit. The steps of append are
// smaller, and would allocate five times the batch.
func (d *Draft) grow(size, limit int) {
	const extras = 256 // for a seal and longer addresses
	c := d.change
	if need := len(c.Records) + size + extras; need > cap(c.Records) {
		room := max(need, limit+limit/32)
		for room/2 >= need {
			room /= 2
		}
		c.Records = append(make([]byte, 0, room), c.Records...)
	}
	if n := len(c.Runs); n == cap(c.Runs) {
		c.Runs, d.queues = slices.Grow(c.Runs, n+1), slices.Grow(d.queues, n+1)
	}
}

// CheckAgain is [change.Change.CheckAgain] for the messages that were added.
func (d *Draft) CheckAgain(checked change.Version) error { return d.change.CheckAgain(checked) }

// IfEnd adds a condition.
func (d *Draft) IfEnd(e change.End) { d.change.Ends = append(d.change.Ends, e) }

// RemoveOffsets makes the draft remove the matching offsets.
func (d *Draft) RemoveOffsets(match func(topic, group string) bool) {
	for _, o := range d.service.store.Progress().Removable(match) {
		if o.QueueID >= 0 {
			d.Offsets = append(d.Offsets, batchlog.Offset{Topic: o.Topic, Group: o.Group, QueueID: o.QueueID, Offset: -1})
		}
	}
}

// SplitOffsets spreads the offsets over as many trailers as they need. It must follow the last call of Add.
func (d *Draft) SplitOffsets() error {
	const overhead = 32 // bytes of an offset besides its names
	all, from, size := d.Offsets, 0, int64(0)
	for i, o := range all {
		if size >= d.service.RecordRoom() {
			d.Offsets, from, size = all[from:i], i, 0
			if err := d.addTrailer(); err != nil {
				return err
			}
		}
		size += int64(overhead + len(o.Topic) + len(o.Group))
	}
	d.Offsets = all[from:]
	return nil
}

// RecordRoom returns the size in bytes at which a record of the store's own is full. RocketMQ 3.1 cannot recover one of more
// than 512 KiB.
func (l *Service) RecordRoom() int64 { return min(256<<10, l.store.Encoder().MaxRun/4) }

// Hurry makes the draft's change urgent.
func (d *Draft) Hurry() { d.change.Urgent = true }

// Change returns the draft's records so far.
func (d *Draft) Change() *change.Change { return d.change }

// Admit exempts the draft from the size limits of retention; see [change.Change].Admitted.
func (d *Draft) Admit() { d.change.Admitted = true }

// MayUse lets the commit take from the reserve on a full disk.
func (d *Draft) MayUse(u reserve.Use) { d.change.Reserve = u }

func (d *Draft) hasTrailer() bool { return len(d.Offsets)+len(d.IDs) > 0 }

// Stored returns the results of the messages, and whether the commit has stored anything.
func (d *Draft) Stored() ([]change.Result, bool) {
	results := d.change.Results
	if len(results) == 0 {
		return nil, false
	}
	if d.hasTrailer() {
		results = results[:len(results)-1]
	}
	return results[1:], true
}

// End returns the physical offset after a stored draft.
func (d *Draft) End() int64 { return d.last().PhysicalOffset + int64(d.last().Size) }

func (d *Draft) last() *change.Result { return &d.change.Results[len(d.change.Results)-1] }

// Commit stores the draft if its conditions hold. After an error it may be stored too; see Stored.
// It waits for the disk only if the draft's change is [change.Awaited], or to report a refusal.
func (d *Draft) Commit(ctx context.Context) error {
	if err := d.checkIDs(); err != nil {
		return err
	}
	l := d.service
	l.committing.RLock()
	defer l.committing.RUnlock()
	err := l.claim(ctx, d)
	if err == nil {
		d.claims = d.hasTrailer()
		if err = d.seal(ctx); err == nil {
			d.change.Appended = d.settle // before dispatch shows the trailer, or the next claim would read it back
			err = l.store.Apply(ctx, d.change)
		}
		l.settle(d)
	}
	if !errors.Is(err, ErrDuplicate) && !errors.Is(err, change.ErrConflict) {
		return err
	}
	// The reason for the refusal must be as durable as a commit, and the store must still lead. An empty change shows both.
	d.change.Reset()
	d.change.Whole, d.change.Promise = true, change.Awaited
	unsure := l.store.Apply(ctx, d.change)
	if errors.Is(unsure, commitlog.ErrSyncTimeout) {
		return errUnsure
	}
	return cmp.Or(unsure, err)
}

// errUnsure replaces commitlog.ErrSyncTimeout, which would say that the batch is stored.
var errUnsure = errors.New("a condition of the batch fails because of records that were not synced in time; nothing was stored, try again")

// seal completes the change with the trailer, the head and the queues.
func (d *Draft) seal(ctx context.Context) error {
	c, encoder := d.change, d.service.store.Encoder()
	c.Whole = true
	if err := d.addTrailer(); err != nil || len(c.Runs) == 0 {
		return err
	}
	for i, k := range d.queues {
		q := encoder.Queues.Lookup(k.Topic, k.ID)
		if q == nil {
			if err := d.createQueues(ctx); err != nil {
				return err
			}
			q = encoder.Queues.Lookup(k.Topic, k.ID)
		}
		c.Runs[i].Sequence = q
	}
	c.Head = d
	return d.WriteHead()
}

// WriteHead makes the first record announce the others.
func (d *Draft) WriteHead() error {
	c := d.change
	d.body = batchlog.AppendHead(d.body[:0], len(c.Runs)-1, len(c.Records)-c.Runs[0].To)
	return c.ReplaceFirst(head(d.body))
}

// createQueues first tries the conditions alone, so that a refused batch leaves no empty queue.
func (d *Draft) createQueues(ctx context.Context) (err error) {
	store := d.service.store
	if len(d.change.Ends) > 0 {
		c := store.Encoder().NewChange()
		defer c.Release()
		c.Whole, c.Ends = true, append(c.Ends, d.change.Ends...)
		err = store.Apply(ctx, c)
	}
	for i := 0; err == nil && i < len(d.queues); i++ {
		_, err = store.Encoder().Queue(d.queues[i].Topic, d.queues[i].ID)
	}
	return err
}

// checkIDs refuses ids that no record could hold, before they are hashed and encoded.
func (d *Draft) checkIDs() error {
	var size int64
	for _, id := range d.IDs {
		size += int64(len(id))
	}
	if limit := int64(d.service.store.Encoder().Dialect.MaxMessageSize); size > limit {
		return &commitlog.LimitError{What: fmt.Sprintf("the batch's %d ids", len(d.IDs)), Size: size, Limit: limit}
	}
	return nil
}

func (d *Draft) addTrailer() error {
	if !d.hasTrailer() {
		return nil
	}
	for i := range d.Offsets {
		d.service.store.Progress().SignNext()
		o := &d.Offsets[i]
		o.Before = -1
		if at, ok := d.service.store.Progress().Offset(o.Topic, o.Group, o.QueueID); ok && at >= 0 {
			o.Before = at
		}
	}
	d.body = d.AppendTo(d.body[:0])
	trailer := message.Message{Topic: names.BatchTopic, QueueID: batchlog.TrailerQueue, Body: d.body}
	err := commitlog.CheckSize(&trailer, d.service.store.Encoder().Dialect, 0) // RocketMQ must be able to recover the record
	if err == nil {
		err = d.Add(&trailer)
	}
	if err != nil {
		return fmt.Errorf("the batch's %d offsets and %d ids: %w", len(d.Offsets), len(d.IDs), err)
	}
	return nil
}
