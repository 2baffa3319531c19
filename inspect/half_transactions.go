package inspect

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"path"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// HasHalfTopic reports whether the store may hold transactions in the form of 4.3 and later. A store with a state
// table may too, if a 4.x broker took it over.
func (d *Dir) HasHalfTopic() bool {
	return !d.HasStateTable() || !d.exists(queueDir) || d.exists(path.Join(queueDir, systopic.Half))
}

// HalfTransactions yields the open 4.x transactions by queue offset. A half message is open if it is not before the
// stored progress, has no later copy, and no op message names it or its original. HalfTransactions reads the whole
// log. It reports the same findings as [Dir.Log], and a damaged offsets file.
func (d *Dir) HalfTransactions(ctx context.Context, report func(Finding)) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		f, err := d.newHalfFold(report)
		if err != nil {
			yield(Transaction{}, err)
			return
		}
		for r, err := range d.Log(ctx, LogRange{}, report) {
			if err != nil {
				if !yield(Transaction{}, err) {
					return
				}
				continue
			}
			if r.Damaged == "" {
				f.add(&r)
			}
		}
		for _, h := range slices.SortedFunc(maps.Values(f.newest), func(a, b *foldedHalf) int { return cmp.Compare(a.Number, b.Number) }) {
			if end := max(f.named[h.Number], f.named[h.first]); end > h.CommitOffset {
				continue
			}
			if !yield(h.Transaction, nil) {
				return
			}
		}
	}
}

// halfFold accumulates half and op messages.
type halfFold struct {
	halves, ops int64 // the stored progress
	newest      map[string]*foldedHalf
	named       map[int64]int64 // physical offset of the last op message by the queue offset that it names
}

type foldedHalf struct {
	Transaction
	first int64 // queue offset of the original, or -1 if unknown
}

func (d *Dir) newHalfFold(report func(Finding)) (*halfFold, error) {
	f := &halfFold{newest: make(map[string]*foldedHalf), named: make(map[int64]int64)}
	offsets := &config.ConsumerOffsets{}
	err := d.loadTable(offsets, report) // if the file is damaged, all half messages count
	f.halves, _ = offsets.At(systopic.Half, systopic.TransactionGroup, 0)
	f.ops, _ = offsets.At(systopic.Op, systopic.TransactionGroup, 0)
	return f, err
}

func (f *halfFold) add(r *LogRecord) {
	switch {
	case string(r.Topic) == systopic.Half && r.QueueID == 0 && r.QueueOffset >= f.halves:
		h, key := foldHalf(&r.Record)
		h.File = r.File
		f.newest[key] = h
	case string(r.Topic) == systopic.Op && r.QueueID == 0 && r.QueueOffset >= f.ops:
		for n := range derive.EndedHalves(&r.Record) {
			f.named[n] = r.PhysicalOffset
		}
	}
}

// foldHalf returns the transaction of a half message, and a key that all its copies share.
func foldHalf(r *commitlog.Record) (h *foldedHalf, key string) {
	h = &foldedHalf{}
	h.describe(r)
	h.Number, h.Record = r.QueueOffset, derive.StateRecord(r)
	h.Topic = string(message.Lookup(r.Properties, message.PropertyRealTopic))
	if n, err := strconv.ParseInt(string(message.Lookup(r.Properties, message.PropertyRealQueueID)), 10, 32); err == nil {
		h.QueueID = int32(n)
	}
	unique, prepared := message.Lookup(r.Properties, message.PropertyUniqueKey), message.Lookup(r.Properties, message.PropertyPreparedQueueOffset)
	key, h.first = derive.HalfKey(h.Number, string(unique), h.Group, string(prepared))
	return h, key
}
