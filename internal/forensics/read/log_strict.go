package read

import (
	"context"
	"errors"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// WalkStrictly is WalkLog from a physical offset, with the rules of opening. It also finds damage that no checksum shows:
// a blank that hides records and, unless zeros is nil, a record with an unwritten sector.
func (d *Dir) WalkStrictly(ctx context.Context, from int64, zeros *derive.ZeroRules, report func(finding.Finding), yield func(*LogRecord, error) bool) {
	w := &logWalk{limits: LogRange{From: from}, report: report, zeros: zeros, doubtsBlanks: true}
	lastGood := sync.OnceValue(func() int64 { return d.LastGoodRecord(ctx) })
	w.wentOn = func(end int64) bool { return lastGood() >= end || d.Clean() && d.unitPast(ctx, end) != "" }
	w.run(ctx, d, yield)
}

// endsInDamage reports whether zeros begin in the properties of the current record, and go on where the next record must be.
// No checksum covers those properties, but neither a clean stop nor a checkpoint speaks for them then.
func (w *logWalk) endsInDamage(l *LogFile) bool {
	r := l.Record()
	endsWithZero := len(r.Properties) > 0 && r.Properties[len(r.Properties)-1] == 0
	if !endsWithZero || w.wentOn == nil || r.Seal == commitlog.Sealed || l.dledger != nil {
		return false
	}
	if !w.wentOn(r.PhysicalOffset + int64(r.Size)) { // first, because a running writer may append at any time
		return false
	}
	next := make([]byte, commitlog.BlankSize)
	n, _ := l.f.ReadAt(next, l.Pos()+int64(r.Size)) // the walk reports what cannot be read
	return n == len(next) && sparse.AllZero(next)
}

// checkZeros reports whether a sector of the current record's topic or properties was never written.
func (l *LogFile) checkZeros(rules *derive.ZeroRules) (finding.Finding, bool) {
	s := commitlog.NewScanner(l.Segment.File, l.Segment.Start, l.f, l.Segment.Length)
	s.CheckTorn = true
	s.SeekTo(l.Offset())
	if rules.Next(s) || !errors.Is(s.Err(), commitlog.ErrTorn) {
		return finding.Finding{}, false
	}
	f, torn := finding.OfCorruption(s.Err(), finding.Zeros)
	f.From = l.Offset()
	return f, torn
}

// skipFalseBlank reports whether the current blank is damage that hides live records, and then moves to the first of them.
func (w *logWalk) skipFalseBlank(ctx context.Context, d *Dir, l *LogFile, wrongLength bool) bool {
	blank, first := l.Offset(), int64(-1)
	lastTime := int64(0)
	if w.rec.File == l.Segment.File {
		lastTime = w.rec.StoreTimestamp
	}
	var hidden derive.Hidden
	for l.SkipToRecord() {
		for l.Next() {
			if r := l.Record(); hidden.Add(r, lastTime) && first < 0 {
				first = r.PhysicalOffset
			}
		}
	}
	if first >= 0 && !wrongLength {
		d.WalkLog(ctx, LogRange{From: l.Segment.End()}, finding.Ignore, func(r *LogRecord, err error) bool {
			if err != nil || !r.SysFlag.Queued() { // the check reports what cannot be read
				return true
			}
			return hidden.Continue(names.Queue{Topic: string(r.Topic), ID: r.QueueID}, r.QueueOffset)
		})
	}
	if !hidden.BlankIsFalse(wrongLength) {
		return false
	}
	w.open = &finding.Finding{
		Kind: finding.BadSize, Severity: finding.Error, File: l.Segment.File, Offset: blank - l.Segment.Start, From: blank,
		Text: "a blank, followed by records; ",
	}
	l.SeekTo(first)
	return true
}
