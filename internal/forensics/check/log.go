package check

import (
	"math"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// checkedLog is what a check has learned about the commit log so far. The other parts use it to examine pointers that
// matched no record during the scan.
type checkedLog struct {
	dir      *read.Dir
	records  read.RecordReader
	stats    *Stats            // holds the bounds of the log
	damaged  []finding.Finding // damaged or missing ranges, at most finding.MaxKept
	blanks   []finding.Finding // the ends of segments; a repair may have given up records there
	pending  []func() error    // postponed until the scan is complete
	complete bool              // the scan reached the end of the log
	unread   bool              // part of the log could not be read

	segmentSize   int64
	claimedEnd    int64       // the queues of a cleanly stopped store show that the log has reached this physical offset
	covered       *coverage   // see coverage
	replayed      string      // [read.Dir.FirstReplayed] when the check began
	afterRocketMQ func() bool // RocketMQ was the last writer
}

// recordAt returns the intact record at a physical offset, or nil. The record is valid until the next call.
func (l *checkedLog) recordAt(off int64) (*commitlog.Record, error) {
	if off < l.stats.LogStart || off == math.MaxInt64 {
		return nil, nil
	}
	r, ok, err := l.records.Read(off, finding.Ignore)
	if err != nil || !ok || r.Damaged != "" || derive.StandsForLoss(&r.Record) {
		return nil, err
	}
	return &r.Record, nil
}

// addLoss marks a range that a repair replaced as damaged, because units and entries may still point into it.
func (l *checkedLog) addLoss(from, to int64) {
	if n := len(l.damaged); n > 0 && l.damaged[n-1].To == from {
		l.damaged[n-1].To = to
	} else if n < finding.MaxKept {
		l.damaged = append(l.damaged, finding.Finding{From: from, To: to})
	}
}

// postpone queues f until the scan is complete if pointer lies ahead of the scan. It reports whether it did so.
func (l *checkedLog) postpone(pointer int64, f func() error) bool {
	if l.complete || pointer < l.stats.LogEnd || len(l.pending) >= finding.MaxKept {
		return false
	}
	l.pending = append(l.pending, f)
	return true
}

// lagSeverity is the severity of a structure that lacks the records from a file of the log on. That is normal after a crash, unless
// RocketMQ will not read the file again. Our own recovery goes by offsets, and not by the clock.
func (l *checkedLog) lagSeverity(file string) finding.Severity {
	if !l.isReplayed(file) && l.afterRocketMQ() {
		return finding.Warning
	}
	return l.stats.lagSeverity()
}

// isReplayed reports whether RocketMQ reads a file of the log again when it starts after a crash.
func (l *checkedLog) isReplayed(file string) bool { return path.Base(file) >= l.replayed }

// coverage returns what is known of the records in the damaged ranges. Call it only after the scan.
func (l *checkedLog) coverage() *coverage {
	if l.covered == nil {
		l.covered = newCoverage(l.writtenDamage(), l.segmentSize)
	}
	return l.covered
}

// hides reports whether a false blank ends the log before a physical offset of the same segment.
func (l *checkedLog) hides(off int64) bool {
	end, size := l.stats.LogEnd, max(l.segmentSize, 1)
	return off >= end && off/size == end/size && l.hasBlankAt(end)
}

// hasBlankAt reports whether a blank starts at a physical offset.
func (l *checkedLog) hasBlankAt(off int64) bool {
	return commitlog.IsBlank(l.records.Bytes(nil, off, commitlog.BlankSize))
}

// mayBeGivenUp reports whether a record at a physical offset may have been destroyed, now or before a repair.
func (l *checkedLog) mayBeGivenUp(off int64) bool {
	return l.inDamage(off) || finding.InRanges(l.blanks, off)
}

// inDamage reports whether a physical offset lies in a damaged range.
func (l *checkedLog) inDamage(off int64) bool { return finding.InRanges(l.damaged, off) }
