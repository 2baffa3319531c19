package state

import (
	"iter"
	"sort"

	"github.com/rocketstore/rocketstore/commitlog"
)

// Source reads the queues of a store, for the rules of this layer. An open store has one, and so has a directory.
// One goroutine may use it at a time.
type Source interface {
	// Bounds returns the queue offsets of the first record and after the last, or zeros if there is no such queue.
	Bounds(topic string, id int32) (first, end int64)
	// Record returns a record that stays valid until the next call, or nil for a filler or a deleted record.
	// An error that matches mappedfile.ErrCorrupt concerns only that record.
	Record(topic string, id int32, at int64) (*commitlog.Record, error)
}

// Gapped is a [Source] of a store that may have kept files. Its Bounds begin at the first kept message, even if that stays only for
// a service. The gaps between kept messages read as fillers, and may be billions of offsets long.
type Gapped interface {
	// SkipGap returns the first queue offset from at on that lies in no such gap.
	SkipGap(topic string, id int32, at int64) int64
}

// SkipGap is [Gapped.SkipGap] for any source.
func SkipGap(src Source, topic string, id int32, at int64) int64 {
	if g, ok := src.(Gapped); ok {
		return g.SkipGap(topic, id, at)
	}
	return at
}

// Offsets yields the queue offsets of a range, without the gaps between kept messages.
func Offsets(src Source, topic string, id int32, from, to int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for at := SkipGap(src, topic, id, from); at < to && yield(at); {
			at = SkipGap(src, topic, id, at+1)
		}
	}
}

// HasAfter reports whether a queue has a matching record after a physical offset. It reads only those that were stored from a time
// in ms on, so a clock that went back can hide one.
func HasAfter(src Source, topic string, id int32, physical, time int64, match func(*commitlog.Record) bool) (bool, error) {
	first, end := src.Bounds(topic, id)
	skipped := sort.Search(int(end-first), func(i int) bool {
		r, _ := src.Record(topic, id, first+int64(i)) // an unreadable record only makes the search begin earlier
		return r == nil || r.PhysicalOffset > physical && r.StoreTimestamp >= time
	})
	for at := range Offsets(src, topic, id, first+int64(skipped), end) {
		r, err := Intact(src, topic, id, at)
		if err != nil || r != nil && r.PhysicalOffset > physical && match(r) {
			return err == nil, err
		}
	}
	return false, nil
}
