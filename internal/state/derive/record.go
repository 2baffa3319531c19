package derive

import (
	"bytes"
	"cmp"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Placement is a consume queue unit and where it belongs.
type Placement struct {
	Topic       []byte
	QueueID     int32
	QueueOffset int64
	Unit        consumequeue.Unit
}

// Deriver computes the queue units and index keys of records.
type Deriver struct {
	Dialect *dialect.Dialect
	Levels  DelayLevels
	// KnownDue, if not nil, returns the known delivery time of a delayed message in milliseconds. If ok is false, the
	// time is computed from the level and the store time.
	KnownDue func(r *commitlog.Record) (due int64, ok bool)

	// Next holds the offsets at which queues continue after losing messages. Recovery adds to it.
	Next NextOffsets
	// ReadTo holds the highest offset that a group has stored for each queue.
	ReadTo NextOffsets
	// Log, if not nil, returns the current shape of the commit log. Recovery sets it.
	Log func() ends.LogShape
	// Claimed, if not nil, reports whether a unit points to a record of another queue that claims it. Recovery sets it.
	Claimed func(q *consumequeue.Queue, u consumequeue.Unit) bool

	ends    *ends.Table // of a store, whose Next is then nil; see UseEnds
	guessed []bool      // by level: the delay is only the dialect's default
}

// New returns a Deriver. levels is the broker's messageDelayLevel, or "" for the dialect's default.
func New(d *dialect.Dialect, levels string) (*Deriver, error) {
	parsed, err := ParseDelayLevels(cmp.Or(levels, d.DelayLevels))
	if err != nil {
		return nil, err
	}
	return &Deriver{Dialect: d, Levels: parsed}, nil
}

// attributes holds the record properties that the store itself uses.
type attributes struct {
	tags, keys, unique, delay, multiQueues, multiOffsets []byte
}

// parse extracts the attributes from encoded properties. The first byte of a name rules out most other properties
// cheaply.
func (a *attributes) parse(b []byte) {
	*a = attributes{}
	for len(b) > 0 {
		item := b
		if i := bytes.IndexByte(b, 2); i >= 0 {
			item, b = b[:i], b[i+1:]
		} else {
			b = nil
		}
		if len(item) == 0 {
			continue
		}
		switch item[0] {
		case message.PropertyTags[0]:
			valueOf(item, message.PropertyTags, &a.tags)
		case message.PropertyKeys[0]:
			valueOf(item, message.PropertyKeys, &a.keys)
		case message.PropertyUniqueKey[0]:
			valueOf(item, message.PropertyUniqueKey, &a.unique)
		case message.PropertyDelay[0]:
			valueOf(item, message.PropertyDelay, &a.delay)
		case message.PropertyMultiDispatch[0]: // also matches message.PropertyMultiQueueOffset
			valueOf(item, message.PropertyMultiDispatch, &a.multiQueues)
			valueOf(item, message.PropertyMultiQueueOffset, &a.multiOffsets)
		}
	}
}

// valueOf sets value when the property has that name and is not empty.
func valueOf(item []byte, name string, value *[]byte) {
	if n := len(name); len(item) > n+1 && item[n] == 1 && string(item[:n]) == name {
		*value = item[n+1:]
	}
}

// Units calls place for each unit that the record has in a consume queue, its own first, then those of light queues. The
// placement's topic aliases the record.
func (d *Deriver) Units(r *commitlog.Record, place func(Placement) error) error {
	var x Derived
	d.Derive(r, &x)
	return x.Units(r, place)
}

// HasUnit reports whether a record claims the given offset of a queue and has the size that u states.
func (d *Deriver) HasUnit(r *commitlog.Record, topic string, queueID int32, queueOffset int64, u consumequeue.Unit) bool {
	found := false
	_ = d.Units(r, func(p Placement) error {
		samePlace := p.QueueOffset == queueOffset && p.QueueID == queueID && string(p.Topic) == topic
		if samePlace && p.Unit.Size == u.Size {
			found = true
		}
		return nil
	})
	return found
}

// unit returns the record's unit in its own queue.
func (d *Deriver) unit(r *commitlog.Record, a *attributes) consumequeue.Unit {
	u := consumequeue.Unit{PhysicalOffset: r.PhysicalOffset, Size: r.Size, TagsCode: int64(message.HashMore(0, a.tags))}
	if a.delay != nil && string(r.Topic) == names.ScheduleTopic {
		u.TagsCode = d.Levels.DeliverAt(parseDecimal(a.delay), r.StoreTimestamp)
		if d.KnownDue != nil {
			if due, ok := d.KnownDue(r); ok {
				u.TagsCode = due
			}
		}
	}
	return u
}

// placeMulti places the record in each queue of INNER_MULTI_DISPATCH, at the matching offset of
// INNER_MULTI_QUEUE_OFFSET. It skips entries without a valid offset. As in RocketMQ, a record has at most one unit in
// each queue. A second one would depend on where the queue ends, and so change when the record is dispatched again.
func (x *Derived) placeMulti(own Placement, place func(Placement) error) error {
	p, claimed, offsets := own, x.multiQueues, x.multiOffsets
	for len(claimed) > 0 && len(offsets) > 0 {
		earlier := x.multiQueues[:len(x.multiQueues)-len(claimed)]
		var name, offset []byte
		name, claimed, _ = bytes.Cut(claimed, []byte{','})
		offset, offsets, _ = bytes.Cut(offsets, []byte{','})
		n, err := strconv.ParseInt(string(offset), 10, 64)
		if err != nil || n < 0 || len(name) == 0 || names.ReadByStore(string(name)) { // a producer chooses the names
			continue
		}
		p.Topic, p.QueueID, p.QueueOffset = name, own.QueueID, n
		if bytes.HasPrefix(name, []byte(names.LightQueuePrefix)) {
			p.QueueID = 0
		}
		isOwnQueue := p.QueueID == own.QueueID && bytes.Equal(name, own.Topic)
		if isOwnQueue || listed(earlier, name) {
			continue
		}
		if err := place(p); err != nil {
			return err
		}
	}
	return nil
}

// listed reports whether a list of names, separated by commas, contains name.
func listed(list, name []byte) bool {
	if !bytes.Contains(list, name) { // much faster than the loop, and the usual case
		return false
	}
	for item := range bytes.SplitSeq(list, []byte{','}) {
		if bytes.Equal(item, name) {
			return true
		}
	}
	return false
}

// parseDecimal parses a delay level. It returns 0 for invalid text and caps large numbers.
func parseDecimal(b []byte) int {
	n := 0
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0
		}
		if n = n*10 + int(c-'0'); n > 1<<20 {
			return 1 << 20
		}
	}
	return n
}

// Keys returns the UNIQ_KEY and KEYS values under which a record is indexed. Either may be empty.
func (d *Deriver) Keys(r *commitlog.Record) (unique, keys []byte) {
	k := IndexKeys(d, r)
	return k.UniqueKey, k.Keys
}

// IndexKeys returns what the index gets of a record.
func IndexKeys(d *Deriver, r *commitlog.Record) index.Keys {
	var a attributes
	if index.Indexed(d.Dialect, r.SysFlag) {
		a.parse(r.Properties)
	}
	x := Derived{tag: a.tags}
	x.Unique, x.Keys = d.keys(&a)
	return x.IndexKeys(r)
}

func (d *Deriver) keys(a *attributes) (unique, keys []byte) {
	if d.Dialect.IndexesUniqueKey {
		unique = a.unique
	}
	return unique, a.keys
}

// Derived holds the units and keys of a record, read in one pass over its properties. Unlike [Deriver.Units], it
// needs no callback for the common record with one unit.
type Derived struct {
	// Queued is true if the record enters a queue. Unit is then its unit in its own queue.
	Queued bool
	Unit   consumequeue.Unit
	// Unique and Keys are the results of [Deriver.Keys].
	Unique, Keys []byte
	tag          []byte

	multiQueues, multiOffsets []byte
}

// Derive fills x from a record. The slices in x alias the record.
func (d *Deriver) Derive(r *commitlog.Record, x *Derived) {
	var a attributes
	a.parse(r.Properties)
	x.Unique, x.Keys, x.tag = nil, nil, nil
	if index.Indexed(d.Dialect, r.SysFlag) {
		x.Unique, x.Keys = d.keys(&a)
		x.tag = a.tags
	}
	x.multiQueues, x.multiOffsets = a.multiQueues, a.multiOffsets
	if x.Queued = hasUnit(r); x.Queued {
		x.Unit = d.unit(r, &a)
	}
}

// IndexKeys returns what the index gets of the record.
func (x *Derived) IndexKeys(r *commitlog.Record) index.Keys {
	return index.Keys{Topic: r.Topic, UniqueKey: x.Unique, Keys: x.Keys, Tag: x.tag, PhysicalOffset: r.PhysicalOffset, StoreTimestamp: r.StoreTimestamp}
}

// hasUnit reports whether a record enters a consume queue.
func hasUnit(r *commitlog.Record) bool {
	return r.SysFlag.Queued() && !r.SysFlag.Has(message.FlagInnerBatch)
}

// Own returns the placement of Unit.
func (x *Derived) Own(r *commitlog.Record) Placement {
	return Placement{Topic: r.Topic, QueueID: r.QueueID, QueueOffset: r.QueueOffset, Unit: x.Unit}
}

// Units is [Deriver.Units] for a record that was derived.
func (x *Derived) Units(r *commitlog.Record, place func(Placement) error) error {
	if !x.Queued {
		return nil
	}
	if err := place(x.Own(r)); err != nil {
		return err
	}
	return x.Light(r, place)
}

// Light calls place for each unit that the record has in a light queue.
func (x *Derived) Light(r *commitlog.Record, place func(Placement) error) error {
	if !x.Queued || x.multiOffsets == nil || hasStaleClaims(r) {
		return nil
	}
	return x.placeMulti(x.Own(r), place)
}
