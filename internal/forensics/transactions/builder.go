package transactions

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// The numbers of ended transactions that a builder remembers. The small window stays in the processor's cache. The large one lets a
// list of a small store come in log order, after one walk.
const (
	smallWindow = 128
	largeWindow = 4096
)

// Builder makes histories from the records of a log.
//
// It holds the unfinished transactions and a window of ended ones, so memory does not grow with the log. An ended transaction can
// still get a record, such as a second commit. If it has left the window by then, the record is late: its history lacks it. [List]
// therefore walks twice, and its second builder holds the transactions for which the first has met a late record.
type Builder struct {
	// Limit, if not 0, is the most transactions in memory. One that begins beyond it gets no history.
	Limit int

	judge   *judge
	err     error
	done    func(*History) error
	accepts func(*History) bool // nil accepts each new transaction

	count    int                // of the transactions in memory
	byAt     map[int64]*History // by the physical offsets of its messages
	byNumber map[int64]*History // by the queue offsets of its half messages
	byKey    map[string]*History
	alike    map[likeness][]*History // see findAlike
	ended    []*History              // the window, as a ring
	next     int                     // in ended
	hasLeft  bool                    // a transaction has left the window

	late, held *lateRecords // nil unless a list walks
}

// lateRecords holds what the late records name.
type lateRecords struct {
	at   map[int64]bool
	keys map[string]bool
}

func (l *lateRecords) concern(h *History) bool {
	return l != nil && (l.keys[h.half.Key] || slices.ContainsFunc(h.Events, func(e Event) bool { return l.at[e.At] }))
}

// NewBuilder returns a builder that passes each history to done, once. It reports a damaged offsets file. Close it after use.
func NewBuilder(ctx context.Context, d *read.Dir, report func(finding.Finding), done func(*History) error) *Builder {
	j, err := newJudge(ctx, d, report)
	return &Builder{
		judge: j, err: err, done: done, ended: make([]*History, smallWindow),
		byAt: map[int64]*History{}, byNumber: map[int64]*History{}, byKey: map[string]*History{},
	}
}

// Err returns why the saved progress could not be read. The builder then takes it for 0.
func (b *Builder) Err() error { return b.err }

// Close releases the builder's files.
func (b *Builder) Close() { b.judge.close() }

// AddDamage notes that the log cannot be read at a physical offset, which follows the records so far.
func (b *Builder) AddDamage(at int64) { b.judge.damage = at }

// Knows reports whether a transaction in memory has its message at a physical offset.
func (b *Builder) Knows(at int64) bool { return b.byAt[at] != nil }

// Oldest returns the physical offset at which the oldest transaction in memory begins, or math.MaxInt64.
func (b *Builder) Oldest() int64 {
	oldest := int64(math.MaxInt64)
	for at := range b.byAt {
		oldest = min(oldest, at)
	}
	return oldest
}

// Add takes in the next record of the log.
func (b *Builder) Add(r *read.LogRecord) error {
	if r.Damaged != "" || derive.StandsForLoss(&r.Record) {
		b.AddDamage(r.PhysicalOffset)
		return nil
	}
	switch topic, flag := r.Topic, r.SysFlag.Transaction(); {
	case flag == message.FlagPrepared:
		b.addPrepared(r)
	case flag != 0:
		return b.addEnd(r)
	case halves.Is(&r.Record), string(topic) == names.RocksDBHalfTopic:
		b.addHalf(r)
	case string(topic) == names.GiveUpTopic:
		b.addGiveUp(r)
	case string(topic) == names.OpTopic:
		return b.addOp(r)
	case string(topic) == names.RocksDBOpTopic:
		b.judge.foreign.Fold(&r.Record)
		if h := b.byAt[halves.EndedAt(&r.Record)]; h != nil && h.half.Number < 0 { // else it has moved to the usual half topic
			return b.mark(h, r)
		}
	}
	return nil
}

// Finish passes on the histories that are still in memory, in log order.
func (b *Builder) Finish() error {
	b.judge.finish()
	for _, at := range slices.Sorted(maps.Keys(b.byAt)) {
		h := b.byAt[at]
		if at != h.Begin() {
			continue
		}
		if err := b.pass(h); err != nil {
			return err
		}
	}
	return nil
}

func (b *Builder) pass(h *History) error {
	if err := b.judge.decide(h); err != nil {
		return err
	}
	return b.done(h)
}

// start returns a new history, or nil if the builder does not follow that transaction.
func (b *Builder) start(r *read.LogRecord, key string) *History {
	if b.Limit > 0 && b.count >= b.Limit {
		return nil
	}
	h := &History{Outcome: Undecided, Half: key != "", At: r.PhysicalOffset, Number: r.QueueOffset}
	h.Events, h.half.Key, h.half.First = h.first[:0], key, -1
	if b.accepts != nil && !b.accepts(h) {
		return nil
	}
	b.count++
	if h.Half {
		b.byKey[key] = h
	}
	return h
}

func eventOf(kind Kind, r *read.LogRecord) Event {
	return Event{Kind: kind, At: r.PhysicalOffset, Time: r.StoreTimestamp, number: -1}
}

func (b *Builder) addPrepared(r *read.LogRecord) {
	b.judge.restart.addRecord(r)
	if h := b.start(r, ""); h != nil {
		h.Events, b.byAt[h.At] = append(h.Events, eventOf(Begin, r)), h
		h.noGroup = len(message.Lookup(r.Properties, message.PropertyProducerGroup)) == 0
	}
}

func (b *Builder) addHalf(r *read.LogRecord) {
	half, e := halves.Of(&r.Record), eventOf(Begin, r)
	h, isCopy := b.byKey[half.Key], half.Checks > 0 || half.First >= 0
	if h == nil && half.Checks > 0 && half.First < 0 && !half.HasUniqueKey() {
		h = b.findAlike(likenessOf(&half, &r.Record), half.Checks)
		if h != nil {
			delete(b.byKey, h.half.Key)
			b.byKey[half.Key], h.hasUnlinked = h, true
		}
	}
	switch {
	case h != nil && (h.Outcome == GivenUp || h.Outcome == Undecided) && half.Checks == 0 && (half.First < 0 || h.Outcome == GivenUp):
		e.Kind, h.Outcome, h.marked = Again, Undecided, false
	case h != nil && isCopy:
		e.Kind = Check
	case isCopy:
		b.noteLate(-1, half.Key)
		e.Kind, h = Check, b.start(r, half.Key)
	case h != nil: // a producer has used the key of an ended transaction again, and the engine knows one half message for each key
		h.closed = true
		h = b.start(r, half.Key)
	default:
		h = b.start(r, half.Key)
	}
	if h == nil {
		return
	}
	b.judge.foreign.Fold(&r.Record)
	if halves.Is(&r.Record) {
		e.number, e.namesFirst, b.byNumber[half.Number] = half.Number, half.First >= 0, h
	} else {
		half.Number = -1
	}
	if half.First >= 0 && b.byNumber[half.First] == nil {
		b.byNumber[half.First] = h
	}
	h.half, h.At, h.Number, h.Checks = half, r.PhysicalOffset, r.QueueOffset, half.Checks
	h.closed, h.opPassed = false, false
	if len(h.Events) == 0 {
		h.like = likenessOf(&half, &r.Record)
		b.indexAlike(h)
	}
	h.Events, b.byAt[h.At] = append(h.Events, e), h
}

// owner returns the transaction that a commit, a rollback or a give-up ends, or nil.
func (b *Builder) owner(r *commitlog.Record) *History {
	h := b.byAt[r.PreparedTransactionOffset]
	if halves.IsGivenUp(r) { // it names no offset, and 0 is that of the first record
		if key := halves.KeyOfOutcome(r); key != halves.NoKey {
			return b.byKey[key]
		}
		half := halves.Of(r)
		return b.findAlike(likenessOf(&half, r), half.Checks+1)
	}
	// An import or a conversion may have moved half messages, so a physical offset alone proves nothing.
	if h != nil && (!h.Half && r.SysFlag.Transaction() != 0 || h.Half && h.half.Born == r.BornTimestamp && h.half.HasBodyOf(r)) {
		return h
	}
	if len(b.byKey) == 0 || !halves.IsOutcome(r) {
		return nil
	}
	key := halves.KeyOfOutcome(r)
	if h := b.byKey[key]; h != nil || r.SysFlag.Transaction() != message.FlagRollback {
		return h
	}
	for _, h := range b.byKey {
		if h.half.IsRolledBackBy(r, key) {
			return h
		}
	}
	return nil
}

func (b *Builder) addEnd(r *read.LogRecord) error {
	h := b.owner(&r.Record)
	b.judge.restart.addRecord(r)
	b.judge.foreign.Fold(&r.Record)
	if h == nil {
		b.noteLate(r.PreparedTransactionOffset, "")
		return nil
	}
	kind := Rollback
	if r.SysFlag.Transaction() == message.FlagCommit {
		kind, h.Outcome = Commit, Committed
	} else if h.Outcome != Committed {
		h.Outcome = RolledBack
	}
	h.Events = append(h.Events, eventOf(kind, r))
	if h.Half && !h.marked {
		return nil // its op message follows
	}
	return b.retire(h)
}

func (b *Builder) addGiveUp(r *read.LogRecord) {
	h, half := b.owner(&r.Record), halves.Of(&r.Record)
	b.judge.foreign.Fold(&r.Record)
	if h == nil {
		key := halves.KeyOfOutcome(&r.Record)
		b.noteLate(-1, key)
		h = b.start(r, key)
		if h == nil {
			return
		}
		h.half.Born, h.half.Number = half.Born, math.MaxInt64
		if key == halves.NoKey {
			delete(b.byKey, key)
		}
	}
	if h.Outcome != Committed && h.Outcome != RolledBack {
		h.Outcome = GivenUp
	}
	h.At, h.Checks = r.PhysicalOffset, max(h.Checks, half.Checks)
	h.Events, b.byAt[h.At] = append(h.Events, eventOf(GiveUp, r)), h
}

func (b *Builder) addOp(r *read.LogRecord) error {
	for number := range halves.Ended(&r.Record) {
		h := b.byNumber[number]
		if h == nil {
			continue
		}
		for i := range h.Events {
			e := &h.Events[i]
			isNamed := e.number == number || e.namesFirst && h.half.First == number
			e.named = e.named || isNamed && r.QueueOffset >= b.judge.saved.Op
		}
		if number == h.half.Number {
			h.closed = h.closed || r.QueueOffset >= b.judge.trusted.Op
			h.opPassed = !h.closed
		}
		if err := b.mark(h, r); err != nil {
			return err
		}
	}
	return nil
}

// mark adds an op message. It is the only record of a rollback, and follows each other outcome.
func (b *Builder) mark(h *History, op *read.LogRecord) error {
	kind := Mark
	switch {
	case h.Outcome != Undecided:
	case b.judge.damage > h.Begin():
		h.Outcome = Ended
		h.Reason.Text = "it was rolled back, unless the damage at " + finding.Decimal(b.judge.damage) + " has destroyed its commit"
	default:
		kind, h.Outcome = Rollback, RolledBack
	}
	if !h.Has(op.PhysicalOffset) {
		h.Events = append(h.Events, eventOf(kind, op))
	}
	h.marked = true
	return b.retire(h)
}

// retire puts an ended transaction into the window, and passes on the one that leaves it.
func (b *Builder) retire(h *History) error {
	if h.waits {
		return nil
	}
	old := b.ended[b.next]
	b.ended[b.next], b.next, h.waits = h, (b.next+1)%len(b.ended), true
	if old == nil {
		return nil
	}
	old.waits = false
	if old.Outcome == GivenUp || old.Outcome == Undecided || b.judge.holdsOpen(old) || b.held.concern(old) {
		return nil
	}
	b.forget(old)
	return b.pass(old)
}

func (b *Builder) forget(h *History) {
	b.hasLeft = true
	b.count--
	for _, e := range h.Events {
		if e.IsMessage() || e.Kind == GiveUp {
			delete(b.byAt, e.At)
			dropIfOf(b.byNumber, e.number, h)
		}
	}
	if h.half.First >= 0 {
		dropIfOf(b.byNumber, h.half.First, h)
	}
	if h.Half {
		dropIfOf(b.byKey, h.half.Key, h)
		b.forgetAlike(h)
	}
}

// dropIfOf deletes an entry, unless a later transaction has taken it.
func dropIfOf[K comparable](m map[K]*History, key K, h *History) {
	if m[key] == h {
		delete(m, key)
	}
}

// noteLate notes a record that may belong to a forgotten transaction, by the physical offset or the key that it names.
func (b *Builder) noteLate(at int64, key string) {
	switch {
	case b.late == nil || !b.hasLeft:
	case key != "":
		b.late.keys[key] = true
	default:
		b.late.at[at] = true
	}
}
