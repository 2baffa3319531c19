package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Result describes what [Build] wrote.
type Result struct {
	Records    int64
	Readable   int64 // messages that consumers can read
	Archived   int64 // those of them that only a compaction log has
	Batches    int64 // batch records of 5.x that cannot be unpacked; each is stored as one message
	Marks      int64 // heads, trailers, done lists and marks of jobs, which are left out: edits and filters make them wrong
	Finished   int64 // finished timers and recalls, which are left out
	Delivered  int64 // delivered delayed messages that are left out, because an earlier one waits
	Delayed    int64 // delayed messages that wait
	Prepared   int64 // prepared messages of 3.1 whose transaction is open
	Renumbered int64 // messages whose queue offset changed
	Gaps       int64 // queue offsets without a message, between two messages of a queue
	End        int64 // physical offset after the last record
	Latest     int64 // the latest store time, ms
	ResumedAt  int64 // physical offset up to which the store already had the records
	Catalog    int64 // records with values or removals
	Keyless    int64 // messages of compacted topics that have no key, and so are never served

	deliveredTo map[int32]int64 // by queue id: the offset after the delivered messages of the schedule topic
}

// ErrOtherInput means that a store's log does not match the start of the input.
var ErrOtherInput = errors.New("the input differs from that of the interrupted import")

// batchSize is the number of bytes appended to the store at a time.
const batchSize = 1 << 20

// Build writes the records into a store, whose commit log has segments of segmentSize bytes.
// A message keeps its queue offset if consumers can reach it there. Otherwise it gets the next offset of its queue.
// The progress of groups and delays needs a closed store, so only [Import] writes it.
//
// The store is empty, or holds what an interrupted Build wrote. Build compares those bytes instead of writing them, and
// returns [ErrOtherInput] if they differ.
func Build(ctx context.Context, store *rocketstore.Store, segmentSize int64, records *Spool) (Result, error) {
	b := &builder{
		store: store, segmentSize: segmentSize, first: maps.Clone(records.first), compacted: records.compacted, state: &records.state,
		topics: map[string]bool{}, queues: map[names.Queue]*queueEnd{}, logFrom: map[names.Queue]int64{}, prepared: map[int64]preparedPlace{},
	}
	b.hidden, b.deliveredTo, b.halves = records.hidden, map[int32]int64{}, map[int64]int64{}
	if err := b.applySettings(ctx, records); err != nil {
		return b.Result, err
	}
	var start int64
	if start, b.ResumedAt = store.Bounds(); b.ResumedAt > 0 {
		b.End = start
	} else if b.beginsLate() {
		// The fillers before such a queue's first unit would hide its messages in the first segment from RocketMQ.
		b.End = segmentSize
	}
	for r, err := range records.messages() {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return b.Result, err
		}
		if records.byTime { // two stores may have given out the same id
			r.dropProperty(reserved.JobID)
			r.dropProperty(reserved.JobOriginal)
		}
		switch err := b.add(ctx, r); {
		case errors.Is(err, ErrOtherInput): // about an earlier record
			return b.Result, err
		case err != nil:
			return b.Result, fmt.Errorf("record %d: %w", r.Number+1, err)
		}
	}
	if b.End < b.ResumedAt {
		return b.Result, fmt.Errorf("%w: it ends at offset %d, but %d bytes were already imported", ErrOtherInput, b.End, b.ResumedAt)
	}
	next := b.laterEnds(records.removedTo)
	if err := b.checkEnds(next); err != nil {
		return b.Result, err
	}
	return b.Result, b.continueQueues(ctx, next)
}

// applySettings writes the tables and the policies. That comes first, because a message without a key would prevent compaction.
func (b *builder) applySettings(ctx context.Context, records *Spool) error {
	for _, name := range slices.Sorted(maps.Keys(b.state.tables)) {
		if err := b.store.SaveTable(b.state.tables[name]); err != nil {
			return err
		}
	}
	for _, topic := range records.Compacted() {
		if err := b.store.SetCompacted(topic); err != nil {
			return fmt.Errorf(`%w; remove "compacted" from its lines`, err)
		}
	}
	if len(b.compacted) == 0 {
		return nil
	}
	return b.fillCompactionLogs(ctx, records)
}

// beginsLate reports whether a queue lacks its first offsets.
func (b *builder) beginsLate() bool {
	for _, first := range b.first {
		if first > 0 {
			return true
		}
	}
	for key, end := range b.state.ends {
		if _, hasRecords := b.first[key]; !hasRecords && end > 0 {
			return true
		}
	}
	return false
}

type builder struct {
	Result
	store       *rocketstore.Store
	segmentSize int64
	batch       []byte // not yet appended; it ends at End
	first       map[names.Queue]int64
	queues      map[names.Queue]*queueEnd
	preparedAt  []int64               // new physical offsets of the prepared messages, rising
	claimed     []*queueEnd           // the light queues of the current record
	logFrom     map[names.Queue]int64 // the queue offset before which only the compaction log gets the messages
	state       *sourceState
	compacted   map[string]bool
	hidden      map[string]bool // as in Spool
	topics      map[string]bool
	prepared    map[int64]preparedPlace // by the old physical offset
	halves      map[int64]int64         // the new physical offsets of the half messages, by the old ones
	halvesAt    []int64                 // the new ones, ascending
	nextNumber  int64                   // of a prepared message
}

// preparedPlace holds the new physical offset and the number of a prepared message of 3.1.
type preparedPlace struct {
	at, number int64
	open       bool
}

// add decides what the new log gets for a record.
func (b *builder) add(ctx context.Context, r *Record) error {
	_, waits := r.WaitingTimer()
	switch topic := string(r.Topic); {
	case catalog.Is(&r.Record):
		if !b.keepEntries(r) {
			return nil
		}
		b.Catalog++
	case topic == names.JobsTopic && b.state.present():
	case batchlog.IsTrailer(&r.Record) && b.state.present():
		return b.addIDs(ctx, r)
	case names.Added(topic):
		b.Marks++
		return nil
	case waits:
		r.dropProperty(timerindex.PropertyOrigin) // it holds a physical offset of the old store
		if b.state.present() {
			timerindex.PinJobID(&r.Record, b.segmentSize)
		}
	case topic == names.TimerTopic:
		b.Finished++
		return nil
	case b.followsWaiting(r):
		b.Delivered++
		return nil
	case b.precedesLog(r):
		return nil
	case r.stillPacked:
		b.Batches++
	}
	return b.place(ctx, r)
}

// addIDs writes the ids of a trailer as a batch of their own, so that the store still refuses their repeats.
func (b *builder) addIDs(ctx context.Context, r *Record) error {
	trailer, err := batchlog.DecodeTrailer(r.Body)
	if err != nil {
		return fmt.Errorf("%w; remove its line", err)
	}
	trailer.Offsets = nil // the lines of state are newer
	setBody(&r.Record, trailer.AppendTo(nil))
	head := *r
	head.QueueID = batchlog.HeadQueue
	setBody(&head.Record, batchlog.AppendHead(nil, 1, int(r.Size)))
	if err := b.place(ctx, &head); err != nil {
		return err
	}
	return b.place(ctx, r)
}

// place gives a record its offsets, and appends it.
func (b *builder) place(ctx context.Context, r *Record) error {
	if err := b.assignLightOffsets(ctx, r); err != nil {
		return err
	}
	need := int64(r.Size) + commitlog.BlankSize
	if need > b.segmentSize {
		return remedy.Errorf("%d bytes do not fit into a segment of %d bytes: raise %v", r.Size, b.segmentSize, remedy.Option("SegmentSize"))
	}
	if left := b.segmentSize - b.End%b.segmentSize; need > left {
		if err := b.padSegment(ctx, left); err != nil {
			return err
		}
	}
	b.linkHalf(r)
	b.linkTransaction(r)
	r.PhysicalOffset = b.End
	if r.SysFlag.Queued() {
		if err := b.assignQueueOffset(ctx, r); err != nil {
			return err
		}
	}
	b.batch = r.AppendTo(b.batch)
	b.End += int64(r.Size)
	for _, end := range b.claimed {
		end.physical = b.End
	}
	b.claimed = b.claimed[:0]
	b.Records++
	b.Latest = max(b.Latest, r.StoreTimestamp)
	if len(b.batch) >= batchSize {
		return b.flush(ctx)
	}
	return nil
}

// linkHalf makes an outcome name the new place of its half message. Without a unique key, nothing else ties the two together.
func (b *builder) linkHalf(r *Record) {
	if halves.Is(&r.Record) {
		b.halves[r.PhysicalOffset] = b.End
		b.halvesAt = append(b.halvesAt, b.End)
		return
	}
	if !halves.IsOutcome(&r.Record) {
		return
	}
	if at, ok := b.halves[r.PreparedTransactionOffset]; ok {
		delete(b.halves, r.PreparedTransactionOffset)
		r.PreparedTransactionOffset = at
	} else if _, taken := slices.BinarySearch(b.halvesAt, r.PreparedTransactionOffset); taken {
		r.PreparedTransactionOffset = b.End // its half message has expired, and another one now has that place
	}
}

// linkTransaction makes an outcome of 3.1 name the new place of its prepared message. RocketMQ gives out numbers twice after it has lost
// its state table. The new table holds each number once, so such a message gets the next one.
func (b *builder) linkTransaction(r *Record) {
	switch kind := r.SysFlag.Transaction(); kind {
	case message.FlagPrepared:
		r.QueueOffset = max(r.QueueOffset, b.nextNumber)
		if derive.InRange(r.QueueOffset) {
			b.nextNumber = r.QueueOffset + 1
		}
		b.prepared[r.PhysicalOffset] = preparedPlace{at: b.End, number: r.QueueOffset, open: true}
		b.preparedAt = append(b.preparedAt, b.End)
		b.Prepared++
	case message.FlagCommit, message.FlagRollback:
		p, ok := b.prepared[r.PreparedTransactionOffset]
		if !ok {
			if _, taken := slices.BinarySearch(b.preparedAt, r.PreparedTransactionOffset); taken {
				r.PreparedTransactionOffset = b.End // its prepared message has expired, and another one now has that place
			}
			return
		}
		if p.open {
			b.Prepared--
		}
		b.prepared[r.PreparedTransactionOffset] = preparedPlace{at: p.at, number: p.number}
		r.PreparedTransactionOffset = p.at
		if kind == message.FlagRollback {
			r.QueueOffset = p.number
		}
	}
}

// padSegment fills the rest of a segment with a blank.
func (b *builder) padSegment(ctx context.Context, left int64) error {
	end := b.End + left
	b.batch = commitlog.AppendBlank(b.batch, int(left))
	for b.End += commitlog.BlankSize; b.End < end; {
		n := min(end-b.End, batchSize)
		b.batch = append(b.batch, make([]byte, n)...)
		b.End += n
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) flush(ctx context.Context) error {
	at, rest := b.End-int64(len(b.batch)), b.batch
	b.batch = b.batch[:0]
	for len(rest) > 0 && at < b.ResumedAt {
		err := b.store.ReadRaw(at, len(rest), func(stored []byte) error {
			if len(stored) == 0 || !bytes.HasPrefix(rest, stored) {
				return fmt.Errorf("%w between offsets %d and %d of the new log", ErrOtherInput, at, at+int64(len(stored)))
			}
			at, rest = at+int64(len(stored)), rest[len(stored):]
			return nil
		})
		if err != nil {
			return err
		}
	}
	if len(rest) == 0 {
		return nil
	}
	return (*assembly.Store)(b.store).AppendRaw(ctx, at, rest)
}
