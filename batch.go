package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/message"
)

// Errors of [Batch.Commit]. Nothing of the batch is stored.
var (
	// ErrConflict reports that the condition of [Batch.IfEnd] does not hold. It matches every [*ConflictError].
	ErrConflict = change.ErrConflict
	// ErrDuplicate reports that an id of [Batch.IfNew] was committed within [Options].DedupWindow, or that the name of a job is
	// taken; see package workqueue.
	ErrDuplicate = batches.ErrDuplicate
)

// ConflictError names the queue of a failed [Batch.IfEnd]. It matches [ErrConflict].
type ConflictError struct {
	Topic   string
	QueueID int32
	Next    int64 // the queue's next offset
	Want    int64 // the one that the batch expected
}

func (e *ConflictError) Error() string { return (*change.ConflictError)(e).Error() }

// Is makes the error match [ErrConflict].
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

var errBatchUsed = errors.New("a batch can be committed only once; get a new one from Store.NewBatch")

// maxIDLength limits an id of [Batch.IfNew], in bytes.
const maxIDLength = 32 << 10

// Batch stores messages for any queues, consumer offsets and values atomically, which [Store.PutBatch] does not. After any crash
// all of it is there, or none, and no reader sees a part. So a program that reads one queue and writes others can handle each
// message exactly once.
//
// A batch belongs to one goroutine and to one call of Commit. Commit also reports the first error of the other methods.
// A batch that is never committed needs no cleanup. Its records may have 256 MiB, or 16 MiB in a group.
type Batch struct {
	store  *Store
	draft  *batches.Draft // nil after Commit
	puts   int
	later  []laterPut
	waits  bool           // a message waits for the sync
	rules  change.Version // the compacted topics before the first put
	values []catalog.Entry
	seeks  []batchlog.Offset // from FromOldest and FromEnd; they follow the draft's offsets
	err    error
	jobPart

	valueBytes int64 // of all keys and values
}

// laterPut is a put of a batch whose message waits.
type laterPut struct {
	number int
	assembly.Wait
}

// jobPart gives the embedded field an unexported name. Package workqueue fills it.
type jobPart = jobs.Part

// NewBatch returns an empty [Batch], which is atomic, unlike [Store.PutBatch].
func (s *Store) NewBatch() *Batch {
	return &Batch{store: s, draft: s.core().Batches().NewDraft(), rules: s.core().Encoder().Compacted.Version()}
}

func (b *Batch) usable() bool { return b.err == nil && b.draft != nil }

// Put adds a copy of a message, so the caller may change m afterwards. The rules of [Store.Put] apply, and a message may
// be delayed or timed. It cannot begin a transaction.
func (b *Batch) Put(m *message.Message) {
	if !b.usable() {
		return
	}
	if err := b.put(m); err != nil {
		b.err = fmt.Errorf("message %d of the batch: %w", b.puts, err)
	}
	b.puts++
}

func (b *Batch) put(m *message.Message) error {
	isNamed, err := jobs.NumberPut(&b.jobPart, b.puts)
	if err != nil {
		return err
	}
	if m == nil {
		return &commitlog.LimitError{What: "batch", Text: "the message is nil"}
	}
	added, err := b.store.core().AddTo(b.draft, m, isNamed)
	b.waits = b.waits || added.AwaitsSync
	if added.Wait != assembly.NoWait {
		b.later = append(b.later, laterPut{b.puts, added.Wait})
	}
	return err
}

// SetOffset sets the queue offset that a group reads next. The last call for a queue counts.
//
// It does not undo a [ConsumerGroup.Reset] or the group's deletion. If a loop of a [Cursor] has yielded the record before the offset
// earlier than that, and not since, the batch is stored without this offset. [Store.SetConsumerOffset] always sets.
//
// [FromOldest] and [FromEnd] stand for the queue's bounds at this call, and are always set.
func (b *Batch) SetOffset(topic, group string, queueID int32, offset int64) {
	if !b.usable() {
		return
	}
	o := batchlog.Offset{Topic: topic, Group: group, QueueID: queueID, Offset: offset}
	seeks := offset == FromOldest || offset == FromEnd
	if seeks {
		info, _ := b.store.Queue(topic, queueID)
		o.Offset = info.Max
		if offset == FromOldest {
			o.Offset = info.Min
		}
	}
	if err := errors.Join(assembly.CheckPlace(topic, queueID, o.Offset), b.store.core().Progress().CheckGroup(group)); err != nil {
		b.err = fmt.Errorf("SetOffset of the batch: %w", err)
	}
	b.seeks = slices.DeleteFunc(b.seeks, func(earlier batchlog.Offset) bool {
		return earlier.Topic == topic && earlier.Group == group && earlier.QueueID == queueID
	})
	if seeks {
		b.seeks = append(b.seeks, o)
	} else {
		b.draft.Offsets = append(b.draft.Offsets, o)
	}
}

// SetValue stores a copy of a value under a key, for [Store.Value]. Values are for a program's own small state, such as its topics
// or sessions. Retention never takes them, and the store holds them all in memory.
//
// A key has 1 to 1,024 bytes of any kind. A value has up to 256 KiB and must fit into a segment. Together they may take 64 MiB,
// counting 32 bytes more for each key. The last call for a key counts.
func (b *Batch) SetValue(key string, value []byte) { b.addValue(catalog.SetValue, key, value) }

// DeleteValue removes a key, if the store has it.
func (b *Batch) DeleteValue(key string) { b.addValue(catalog.DeleteValue, key, nil) }

func (b *Batch) addValue(kind catalog.Kind, key string, value []byte) {
	if !b.usable() {
		return
	}
	size, limit := b.valueBytes+int64(len(key)+len(value)), b.store.core().Encoder().MaxBatch
	switch {
	case key == "" || len(key) > removals.MaxKey:
		b.err = &commitlog.LimitError{What: "key of a value", Text: fmt.Sprintf("%.40q has %d bytes, want 1 to %d", key, len(key), removals.MaxKey)}
	case len(value) > removals.MaxValue:
		b.err = &commitlog.LimitError{What: fmt.Sprintf("value %.40q", key), Size: int64(len(value)), Limit: removals.MaxValue}
	case size > limit:
		b.err = &commitlog.LimitError{What: "values of the batch", Size: size, Limit: limit}
	default:
		b.valueBytes = size
		b.values = append(b.values, catalog.Entry{Kind: kind, Name: key, Value: string(value)})
	}
}

// IfEnd makes Commit fail with [ErrConflict] unless next is the offset that the queue's next message would get, before
// this batch. That is 0 for a queue that does not exist. The batch need not write to the queue. A delayed message
// counts for its queue only from its delivery on.
func (b *Batch) IfEnd(topic string, queueID int32, next int64) {
	if !b.usable() {
		return
	}
	if err := assembly.CheckPlace(topic, queueID, next); err != nil {
		b.err = fmt.Errorf("IfEnd of the batch: %w", err)
	}
	b.draft.IfEnd(change.End{Topic: topic, QueueID: queueID, Next: next})
}

// IfNew makes Commit fail with [ErrDuplicate] if another batch has committed the id within [Options].DedupWindow. An id has
// 1 to 32,768 bytes of any kind. A batch may have many ids, and remembers them only if it is stored.
func (b *Batch) IfNew(id string) {
	if !b.usable() {
		return
	}
	if id == "" || len(id) > maxIDLength {
		b.err = fmt.Errorf("IfNew of the batch: the id has %d bytes, want 1 to %d", len(id), maxIDLength)
	}
	b.draft.IDs = append(b.draft.IDs, id)
}

// Commit stores the batch if its conditions hold, and returns a result for each Put, in order. It waits for the disk as
// [Store.Put] does. If both kinds of condition fail, the error is [ErrDuplicate].
//
// A batch with [Batch.SetOffset] or a job's AckIn records finished work, so it is stored even if ctx has ended. The call then gives
// up after five seconds without progress. Any other batch stores nothing if ctx has ended before the call.
//
// After an error the results are nil and nothing is stored, with two exceptions. If the wait for the disk fails or
// gives up, the results are not nil: the batch is stored and its offsets apply, but readers see its messages only after the
// sync. In a group, replicated.ErrUnknownOutcome leaves it open. A batch with an id is safe to build and commit again.
func (b *Batch) Commit(ctx context.Context) (results []PutResult, err error) {
	s, d := b.store, b.draft
	if d == nil {
		return nil, errBatchUsed
	}
	defer d.Release()
	b.draft = nil
	if b.err != nil {
		return nil, b.err
	}
	size := &s.core().Retention().Size
	defer func() { _ = size.NoteRefusal(ctx, err) }()
	if jobs.HasAcks(b.jobPart) && size.MayRefuse() {
		ctx, _ = size.Finishing(ctx, jobs.AckedTopic(b.jobPart))
	}
	if len(d.Offsets)+len(b.seeks) == 0 && !jobs.HasAcks(b.jobPart) {
		return b.commit(ctx, d)
	}
	err = grace.Do(ctx, s.core().Advancing(), func(ctx context.Context) (err error) {
		results, err = b.commitProgress(ctx, d)
		return err
	})
	return results, err
}

// commitProgress is commit for a batch that may have stale offsets.
func (b *Batch) commitProgress(ctx context.Context, d *batches.Draft) ([]PutResult, error) {
	if len(d.Offsets) > 0 {
		fresh, admission, err := b.store.core().Groups().AdmitOffsets(ctx, d.Offsets)
		if err != nil {
			return nil, err
		}
		defer b.store.core().Groups().EndAdmission(admission)
		d.Offsets = fresh
	}
	d.Offsets = append(d.Offsets, b.seeks...)
	return b.commit(ctx, d)
}

func (b *Batch) commit(ctx context.Context, d *batches.Draft) ([]PutResult, error) {
	s := b.store
	defer s.core().Encoder().Compacted.BeginPut().End()
	if err := d.CheckAgain(b.rules); err != nil {
		return nil, fmt.Errorf("a message of the batch: %w", err)
	}
	claim, err := b.admit(ctx, d)
	defer s.core().Retention().Size.Release(claim)
	if err != nil {
		return nil, err
	}
	d.Change().Promise = b.promise(d)
	err = s.core().Removals().WithValues(ctx, d, b.values, func() error { return s.core().Jobs().Commit(ctx, d, b.jobPart) })
	stored, ok := d.Stored()
	if conflict, failed := errors.AsType[*change.ConflictError](err); failed {
		return nil, (*ConflictError)(conflict)
	}
	if !ok {
		return nil, err
	}
	if err == nil && jobs.Claims(b.jobPart) {
		err = s.core().Writer().AwaitSync(ctx, d.End())
		if err == nil { // without a sync, the buffer of mappedfile.Staged may still hold the batch
			_ = s.core().Reader().Unstage(d.End() - 1) // after a failure the log refuses the next put
		}
	}
	if d.End() <= s.core().Dispatch().Live.Limit() {
		d.ShowOffsets(ctx, err != nil)
	}
	results := make([]PutResult, b.puts) // the records of values and finished jobs follow the puts
	for i := range results {
		results[i] = PutResult(stored[i])
	}
	for _, p := range b.later {
		results[p.number].QueueOffset = p.JobOffset(results[p.number].QueueOffset)
	}
	jobs.SetIDs(b.jobPart, func(number int) int64 { return results[number].QueueOffset })
	return results, err
}

// promise returns who waits for the sync of the batch.
func (b *Batch) promise(d *batches.Draft) change.Promise {
	if jobs.Claims(b.jobPart) { // the commit holds locks, so the wait follows it
		return change.Started
	}
	onlyPuts := b.puts > 0 && len(d.Offsets)+len(d.IDs)+len(b.values) == 0
	return change.PromiseTo(b.waits || !onlyPuts)
}

// admit lets a batch that only acknowledges or deletes pass where a put is refused for lack of room. It returns the room that it
// has claimed, also with an error.
func (b *Batch) admit(ctx context.Context, d *batches.Draft) (claim int64, err error) {
	s, check := b.store, (*assembly.Store).CheckAcceptsPuts
	adds := b.puts+len(d.IDs) > 0 || slices.ContainsFunc(b.values, func(e catalog.Entry) bool { return e.Kind == catalog.SetValue })
	if !adds {
		check = (*assembly.Store).CheckWritable
		d.MayUse(reserve.Completing)
	}
	err = check(s.core())
	if err == nil && adds {
		claim, err = b.awaitRoom(ctx, d)
	}
	if err != nil {
		return claim, err
	}
	if ctx.Err() == nil && len(d.IDs) > 0 && s.core().Writer().Uncounted() {
		return claim, s.core().WaitReadable(ctx) // the ids in another log's records are known only from dispatch
	}
	return claim, ctx.Err()
}

// awaitRoom admits a batch that deletion may wait for, before it claims its jobs or writes its values. It also lets a group pass
// that fills the store: if the results of its work were refused, it could never catch up.
func (b *Batch) awaitRoom(ctx context.Context, d *batches.Draft) (claim int64, err error) {
	finishes := jobs.AckedTopic(b.jobPart)
	if finishes == "" && len(d.Offsets) > 0 {
		finishes = d.Offsets[0].Topic
	}
	err = b.store.core().Writer().AdmitTopics(ctx, d.Change(), finishes)
	if err != nil && (len(d.IDs) == 0 || jobs.Claims(b.jobPart)) {
		return 0, err
	}
	d.Change().Refusal, err = err, nil
	if len(b.values)+len(d.Offsets) == 0 && !jobs.Claims(b.jobPart) {
		if len(d.IDs) > 0 { // another batch may wait for these ids while it has room. A refusal comes later, because ErrDuplicate outranks it
			claim, _ = b.store.core().Writer().AwaitRoom(ctx, d.Change(), 0)
		}
		return claim, nil
	}
	if !b.advancesHolder(d) {
		values := int64(0)
		for i := range b.values {
			values += b.values[i].Size()
		}
		claim, err = b.store.core().Writer().AwaitRoom(ctx, d.Change(), values)
	}
	if err != nil && !b.advancesHolder(d) {
		return 0, err
	}
	d.Admit()
	return claim, nil
}

// advancesHolder reports whether the batch moves the offset of a group for which puts are refused.
func (b *Batch) advancesHolder(d *batches.Draft) bool {
	size := &b.store.core().Retention().Size
	if size.Err() == nil {
		return false
	}
	advances := func(o batchlog.Offset) bool {
		at, _ := b.store.core().Progress().Offset(o.Topic, o.Group, o.QueueID)
		return o.Offset > at && size.IsHeldBy(o.Topic+"@"+o.Group)
	}
	return slices.ContainsFunc(d.Offsets, advances)
}

// Value returns a copy of the value that [Batch.SetValue] has stored under a key, and whether there is one.
func (s *Store) Value(ctx context.Context, key string) (value []byte, ok bool, err error) {
	err = s.core().Removals().View(ctx, func(t *catalog.Table) {
		if e, found := t.Value(key); found {
			value, ok = []byte(e.Value), true
		}
	})
	return value, ok, err
}

// Values returns copies of the values whose keys begin with prefix, by their whole keys. It never shows a part of a batch.
func (s *Store) Values(ctx context.Context, prefix string) (values map[string][]byte, err error) {
	err = s.core().Removals().View(ctx, func(t *catalog.Table) {
		values = map[string][]byte{}
		for e := range t.Values(prefix) {
			values[e.Name] = []byte(e.Value)
		}
	})
	return values, err
}
