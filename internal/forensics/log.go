package forensics

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// Segments returns the commit log's segments in order, and the segment size, or 0 without segments. It reports
// foreign files, wrong lengths, gaps and overlaps.
func (d *Dir) Segments(report func(finding.Finding)) ([]derive.Segment, int64, error) {
	return d.configured().Segments(report)
}

// Log yields the records of the commit log in order, until only zeros remain. It reports damage as a [Finding] and
// continues with the next record. A record that fails only its CRC is yielded with Damaged set. Records after damage
// or zeros are yielded too, although they may be stale data from before a truncation. A log that is gone yields
// nothing, like a new one; [Dir.MissingLog] tells them apart. Messages that only compacted topics or tiered storage hold are not
// in the log; [Dir.WithArchived] adds them.
//
// A walk that reaches the end reports "messages missing" if the store's other files show that the log was longer.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Log(ctx context.Context, r read.LogRange, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return d.configured().Log(ctx, r, report)
}

// MissingLog returns a finding of kind [EmptyLog] if the commit log has no record, although other files show that it had some.
// Its text names the folders in the store that look like the log, with the path of Dir.Store, or DIR. MissingLog returns false for a
// store that never had a message, and for a log that cannot be read. On a sound store it reads only a few bytes.
func (d *Dir) MissingLog(ctx context.Context) (finding.Finding, bool) {
	return d.configured().MissingLog(ctx)
}

// RecordAt returns the record that starts at a physical offset, or false if there is none. It reports a record that
// fails its CRC and returns it with Damaged set.
func (d *Dir) RecordAt(off int64, report func(finding.Finding)) (read.LogRecord, bool, error) {
	return d.opened.RecordAt(off, report)
}

// Tail yields records as they are appended to the log, until ctx ends, Wait fails or the caller stops. It waits for
// partly written records. It reports and skips damage once an intact record follows. If the log is truncated, Tail
// continues at the new end. If unread segments are removed, it reports the gap and continues after it.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) Tail(ctx context.Context, o read.TailOptions, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return d.configured().Tail(ctx, o, report)
}
