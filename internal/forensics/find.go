package forensics

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// Messages returns the messages in r that match f. An ordinary record is its own message. So is a batch of 5.x that cannot
// be unpacked, or that f selects by the batch's own id. The results are valid as long as r.
func (d *Dir) Messages(f *find.Filter, r *read.LogRecord) []read.LogRecord {
	return find.Messages(d.opened, f, r)
}

// Match reports whether the record r of d matches f. It uses the fields of a damaged record as they are. A batch of 5.x
// also matches if a message inside it does.
func (d *Dir) Match(f *find.Filter, r *read.LogRecord) bool { return find.Match(d.opened, f, r) }

// Find yields the records that match f, in log order. It first tries the physical offset inside an offset message
// id. Then it looks up the key, unique key or id in the index, for f.Topic or for every topic with queues. If
// neither finds a record, it scans the last o.MaxScan bytes of the log.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) Find(ctx context.Context, f find.Filter, o find.Options, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return find.InLog(ctx, d.configured(), f, o, report)
}

// ByKey yields the records of a topic that have a key, either in KEYS or as the unique key. It uses the index and
// filters out hash collisions. If the index has no hit, it scans the whole log. Records come in log order, and
// damage is reported.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) ByKey(ctx context.Context, topic, key string, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return find.ByKey(ctx, d.configured(), topic, key, report)
}

// ByID yields the record with an offset message id, or the records with a unique key (UNIQ_KEY). An empty topic
// means any topic. It searches like [Dir.ByKey].
func (d *Dir) ByID(ctx context.Context, id, topic string, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return find.ByID(ctx, d.configured(), id, topic, report)
}

// ByPlace yields the record at a queue offset. If the unit is missing or wrong, it scans the log as far as o allows.
func (d *Dir) ByPlace(ctx context.Context, topic string, queueID int32, queueOffset int64, o find.Options, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return find.ByPlace(ctx, d.configured(), topic, queueID, queueOffset, o, report)
}

// FromTime yields the records that match f and were stored at or after ms. In a long log it skips the segments before
// that time, going by their first records. It reads the whole log if those show a wrong clock. A record that is dated in the
// future counts with the time of the next one that is not.
func (d *Dir) FromTime(ctx context.Context, ms int64, f find.Filter, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return find.FromTime(ctx, d.configured(), ms, f, report)
}
