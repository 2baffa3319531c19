package inspect

import (
	"context"
	"iter"
	"math"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/dledger"
	"github.com/rocketstore/rocketstore/internal/moved"
	"github.com/rocketstore/rocketstore/message"
)

// ByKey yields the records of a topic that have a key, either in KEYS or as the unique key. It uses the index and
// filters out hash collisions. If the index has no hit, it scans the whole log. Records come in log order, and
// damage is reported.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) ByKey(ctx context.Context, topic, key string, report func(Finding)) iter.Seq2[LogRecord, error] {
	return d.Find(ctx, Filter{Topic: topic, Key: key}, FindOptions{}, report)
}

// ByID yields the record with an offset message id, or the records with a unique key (UNIQ_KEY). An empty topic
// means any topic. It searches like [Dir.ByKey].
func (d *Dir) ByID(ctx context.Context, id, topic string, report func(Finding)) iter.Seq2[LogRecord, error] {
	return d.Find(ctx, Filter{Topic: topic, ID: id}, FindOptions{}, report)
}

// currentID translates an offset message id from before a conversion. It returns any other id unchanged.
func (d *Dir) currentID(id string) (string, error) {
	host, old, err := message.ParseOffsetID(id)
	if err != nil {
		return id, nil //nolint:nilerr // the id is a unique key
	}
	now, err := moved.Resolve(d.mapped(), old)
	if now != old {
		id = message.OffsetID(host, now)
	}
	return id, err
}

// maxHits is the number of index hits above which a search scans the log instead.
const maxHits = 1 << 20

// topics returns the topics that have a consume queue or a batch queue.
func (d *Dir) topics() ([]string, error) {
	var names []string
	for _, root := range []string{queueDir, batchQueueDir} {
		entries, err := d.list(root)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.info.IsDir() {
				names = append(names, e.name)
			}
		}
	}
	return names, nil
}

// UnitAt returns the unit at a queue offset, or false if no segment covers it. A zero unit was never written.
func (d *Dir) UnitAt(topic string, queueID int32, queueOffset int64) (QueueUnit, bool, error) {
	u := QueueUnit{Topic: topic, QueueID: queueID, Index: queueOffset}
	segs, err := d.queueSegments(queueDir, topic, queueID)
	if err != nil || queueOffset < 0 || queueOffset > (1<<62)/consumequeue.UnitSize {
		return u, false, err
	}
	pos := queueOffset * consumequeue.UnitSize
	n, ok := segmentOf(segs, pos)
	if !ok || pos+consumequeue.UnitSize > segs[n].End() {
		return u, false, nil
	}
	f, err := d.open(segs[n].File)
	if err != nil {
		return u, false, err
	}
	defer f.close()
	u.File, u.Offset = segs[n].File, pos-segs[n].Start
	var b [consumequeue.UnitSize]byte
	if _, err := f.ReadAt(b[:], u.Offset); err != nil {
		return u, false, err
	}
	u.Unit, err = consumequeue.Decode(b[:])
	return u, true, err
}

// ByPlace yields the record at a queue offset. If the unit is missing or wrong, it scans the log as far as o allows.
func (d *Dir) ByPlace(ctx context.Context, topic string, queueID int32, queueOffset int64, o FindOptions, report func(Finding)) iter.Seq2[LogRecord, error] {
	return func(yield func(LogRecord, error) bool) {
		if queueOffset < 0 || queueOffset == math.MaxInt64 {
			return
		}
		f := Filter{Topic: topic, Queue: &queueID, FromQueueOffset: queueOffset, ToQueueOffset: queueOffset + 1}
		d.newSearch(&f, o, report, yield).run(func(s *search) error {
			u, ok, err := d.unitCovering(ctx, topic, queueID, queueOffset)
			if err != nil && !yield(LogRecord{}, err) {
				return nil
			}
			if ok && u.Valid() && !u.IsFiller() {
				if r, ok, err := d.RecordAt(u.PhysicalOffset, report); err != nil || ok && d.Match(&f, &r) {
					return s.emit(r, err)
				}
			}
			return s.byScan(ctx, o.MaxScan)
		})
	}
}

// FromTime yields the records that match f and were stored at or after ms. It starts at the last segment whose first
// record is older.
func (d *Dir) FromTime(ctx context.Context, ms int64, f Filter, report func(Finding)) iter.Seq2[LogRecord, error] {
	return func(yield func(LogRecord, error) bool) {
		segs, _, err := d.Segments(report)
		if err != nil {
			yield(LogRecord{}, err)
			return
		}
		r := LogRange{}
		for _, seg := range segs {
			first, ok, err := d.recordIn(seg, seg.Start, func(Finding) {})
			if err == nil && !ok {
				first, ok, err = d.recordIn(seg, seg.Start+dledger.HeaderSize, func(Finding) {})
			}
			if err != nil || !ok || first.Damaged != "" {
				continue // an earlier segment is a safe start
			}
			if first.StoreTimestamp >= ms {
				break
			}
			r.From = seg.Start
		}
		f.Since = ms
		for r, err := range d.Log(ctx, r, report) {
			if (err != nil || d.Match(&f, &r)) && !yield(r, err) {
				return
			}
		}
	}
}
