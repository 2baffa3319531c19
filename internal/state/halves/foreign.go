package halves

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// propertyHalfOffset holds the physical offset of the half message that a record of [names.RocksDBOpTopic] ends.
const propertyHalfOffset = "TRANS_OFFSET"

// Foreign holds the transactions that RocketMQ 5.5 has begun with transRocksDBEnable. They have a half topic and an op topic of
// their own, so the log tells all without the database. The zero value is empty.
type Foreign struct {
	byName map[string][]*ForeignHalf // a name goes once op messages have ended all its half messages
	next   Progress                  // of CatchUp
	newest int64                     // physical offset of the last half message
	walked int64                     // physical offset up to which CatchUp has looked for outcomes
}

// ForeignHalf is a half message of [names.RocksDBHalfTopic].
type ForeignHalf struct {
	Half
	// Settled means that the log has its outcome, or its copy in the usual half topic. Only the op message is missing.
	Settled bool
	ended   bool
	knownAs int64 // the physical offset in its op messages
}

// nameOf returns what a foreign half message shares with its op message. at stands in for a missing id.
func nameOf(r *commitlog.Record, idProperty string, at int64) string {
	id := message.Lookup(r.Properties, idProperty)
	if len(id) == 0 {
		return strconv.FormatInt(at, 10)
	}
	return string(realTopic(r)) + "\x02" + string(id)
}

// foreignOp is an op message. The zero value ends nothing.
type foreignOp struct {
	name     string
	half, at int64 // physical offsets of the half message, and its own
}

// EndedAt returns the physical offset that a record of [names.RocksDBOpTopic] names, or a negative number.
func EndedAt(op *commitlog.Record) int64 {
	return derive.ParseCount(string(message.Lookup(op.Properties, propertyHalfOffset)))
}

func opOf(r *commitlog.Record) foreignOp {
	half := EndedAt(r)
	if half < 0 {
		return foreignOp{}
	}
	return foreignOp{nameOf(r, message.PropertyTransactionID, half), half, r.PhysicalOffset}
}

// Fold takes in the next record of the log.
func (f *Foreign) Fold(r *commitlog.Record) {
	switch string(r.Topic) {
	case names.RocksDBHalfTopic:
		if f.byName == nil {
			f.byName = map[string][]*ForeignHalf{}
		}
		name := nameOf(r, message.PropertyUniqueKey, r.PhysicalOffset)
		f.byName[name], f.newest = append(f.byName[name], &ForeignHalf{Half: Of(r), knownAs: r.PhysicalOffset}), r.PhysicalOffset
	case names.RocksDBOpTopic:
		f.end(opOf(r))
	default:
		f.settle(r)
	}
}

// end applies an op message. After an import or a conversion its offset may fit no record. It then ends one half message of that
// name: a settled one, or else the oldest.
func (f *Foreign) end(op foreignOp) {
	list := f.byName[op.name]
	for _, fits := range [...]func(*ForeignHalf) bool{
		func(h *ForeignHalf) bool { return h.knownAs == op.half },
		func(h *ForeignHalf) bool { return !h.ended && h.Settled },
		func(h *ForeignHalf) bool { return !h.ended },
	} {
		if i := slices.IndexFunc(list, fits); i >= 0 && list[i].PhysicalOffset < op.at {
			list[i].ended, list[i].knownAs = true, op.half
			break
		}
	}
	if !slices.ContainsFunc(list, func(h *ForeignHalf) bool { return !h.ended }) {
		delete(f.byName, op.name)
	}
}

func (f *Foreign) settle(r *commitlog.Record) {
	if len(f.byName) == 0 {
		return
	}
	if !Is(r) && !IsOutcome(r) {
		return
	}
	for _, h := range f.byName[nameOf(r, message.PropertyUniqueKey, r.PreparedTransactionOffset)] {
		if !h.mayLeadTo(r) {
			continue
		}
		if !h.HasUniqueKey() || h.Key == KeyOfOutcome(r) {
			h.Settled = true
		}
	}
}

// Unended returns the half messages that lack their op messages, oldest first.
func (f *Foreign) Unended() (all []ForeignHalf) {
	for _, list := range f.byName {
		for _, h := range list {
			if !h.ended {
				all = append(all, *h)
			}
		}
	}
	slices.SortFunc(all, func(a, b ForeignHalf) int { return cmp.Compare(a.PhysicalOffset, b.PhysicalOffset) })
	return all
}

// Open returns the open transactions, oldest first.
func (f *Foreign) Open() []ForeignHalf {
	return slices.DeleteFunc(f.Unended(), func(h ForeignHalf) bool { return h.Settled })
}

// CatchUp reads what is new in the two topics. If a transaction seems open then, it looks for outcomes up to a physical offset.
// The queues must reach that offset.
func (f *Foreign) CatchUp(ctx context.Context, src state.Source, walk state.Walk, upTo int64) error {
	first, end := src.Bounds(names.RocksDBOpTopic, 0)
	for f.next.Op = max(f.next.Op, first); f.next.Op < end; f.next.Op++ {
		r, err := state.Intact(src, names.RocksDBOpTopic, 0, f.next.Op)
		if err != nil {
			return err
		}
		var op foreignOp
		if r != nil {
			op = opOf(r)
		}
		if err := f.readHalves(ctx, src, op.at); err != nil {
			return err
		}
		f.end(op)
	}
	if err := f.readHalves(ctx, src, upTo); err != nil {
		return err
	}
	if open := f.Open(); len(open) > 0 {
		if err := walk(max(f.walked, open[0].PhysicalOffset), upTo, f.settle); err != nil {
			return err
		}
	}
	f.walked = upTo
	return nil
}

// readHalves takes in at least the half messages before a physical offset.
func (f *Foreign) readHalves(ctx context.Context, src state.Source, before int64) error {
	first, end := src.Bounds(names.RocksDBHalfTopic, 0)
	for f.next.Half = max(f.next.Half, first); f.next.Half < end && f.newest < before; f.next.Half++ {
		r, err := state.Intact(src, names.RocksDBHalfTopic, 0, f.next.Half)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if r != nil {
			f.Fold(r)
		}
	}
	return nil
}

// Move returns the two messages that bring a foreign half message to the half topic: its copy there, and its op message. RocketMQ
// then asks about it once, with or without transRocksDBEnable.
func Move(half *commitlog.Record) (copied, op *message.Message, err error) {
	copied = half.Message()
	copied.Topic, copied.QueueID = names.HalfTopic, 0
	copied.Properties = copied.Properties.Delete(message.PropertyPreparedQueueOffset)
	pairs := []string{
		message.PropertyTags, OpTag, propertyHalfOffset, strconv.FormatInt(half.PhysicalOffset, 10), message.PropertyRealTopic, string(realTopic(half)),
	}
	if id, ok := copied.Properties.Get(message.PropertyUniqueKey); ok {
		pairs = append(pairs, message.PropertyTransactionID, id)
	}
	op = &message.Message{Topic: names.RocksDBOpTopic, BornTimestamp: half.BornTimestamp, Body: []byte{0}}
	op.Properties, err = message.NewProperties(pairs...)
	return copied, op, err
}
