package transactions

import (
	"context"
	"math"
	"path"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/redolog"
)

// restart works out the state table that RocketMQ 3.1 has after a crash.
//
// 3.1 deletes the table. It adds the records that it replays to the redo log, and rebuilds the table from that. After each file it
// advances by the file's bytes, but takes that for a number of units. So it reads the first file, passes over 19, and reads the 21st.
type restart struct {
	open map[int64]bool // the prepared messages in the new table, by physical offset

	perFile  int64  // units in a file
	from, to int64  // the units that 3.1 reads next
	units    int64  // index after the last unit
	last     int64  // physical offset in the last unit
	replayed string // name of the first segment that 3.1 replays
	skips    bool   // it has passed over a unit
}

// newRestart reads the redo log up to its first damage, as RocketMQ does.
func newRestart(ctx context.Context, d *read.Dir) *restart {
	s := &restart{open: map[int64]bool{}, perFile: math.MaxInt32, last: -1, replayed: d.FirstReplayed()}
	if segs, _ := d.ListSegments(derive.RedoLogDir, finding.Ignore); len(segs) > 0 { // a check reports what cannot be read
		s.perFile, s.from = max(1, segs[0].Length/redolog.UnitSize), segs[0].Start/redolog.UnitSize
	}
	s.to, s.units = s.from+s.perFile, s.from
	for u, err := range RedoLog(ctx, d, finding.Ignore) {
		if err != nil {
			break
		}
		s.units = u.Index
		s.add(u.Unit)
	}
	return s
}

// addRecord takes in the next record of the log that is part of a transaction. s may be nil.
func (s *restart) addRecord(r *read.LogRecord) {
	if s == nil || r.PhysicalOffset <= s.last || path.Base(r.File) < s.replayed {
		return
	}
	if u, ok := derive.Event(&r.Record); ok {
		s.add(u)
	}
}

func (s *restart) add(u redolog.Unit) {
	for s.units >= s.to {
		s.from += s.perFile * redolog.UnitSize
		s.to = s.from + s.perFile
	}
	at, ends := u.Resolves()
	switch {
	case s.units < s.from:
		s.skips = true
	case ends:
		delete(s.open, at)
	default:
		s.open[u.PhysicalOffset] = true
	}
	s.units, s.last = s.units+1, max(s.last, u.PhysicalOffset)
}

// reason says why the new table is wrong about a transaction that is open, or has ended.
func (s *restart) reason(open bool) string {
	effect, cause := "opens it again", "which does not match the log"
	if open {
		effect = "forgets it"
	}
	if s.skips {
		cause = "of which it reads only the first file"
	}
	return "RocketMQ 3.1 " + effect + " at its next start: it rebuilds " + derive.StateTableDir + " from the redo log, " + cause
}
