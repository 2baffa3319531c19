package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// This file finds the damage that makes opening refuse a store although every checksum is right.

// zeroRules returns the rules by which opening finds torn records, or nil after a clean stop.
func (c *checker) zeroRules(segmentSize int64) *derive.ZeroRules {
	if c.stats.Clean || segmentSize <= 0 {
		return nil
	}
	checkpoint, _, _ := recovery.ReadCheckpoint(c.dir.mapped()) // an unreadable one claims nothing
	stop := derive.Stop{DurableTime: checkpoint.Physic}         // without SameBoot: the store may be opened after a restart
	if noted := c.dir.note().Clean; noted != nil {
		stop.Ours, stop.DurableOffset = noted.LogEnd < 0, noted.Dispatched
	}
	return new(derive.NewZeroRules(c.rules, segmentSize, stop))
}

// checkZeros reports whether a sector of the current record's topic or properties was never written.
func (l *logFile) checkZeros(rules *derive.ZeroRules) (Finding, bool) {
	s := commitlog.NewScanner(l.seg.File, l.seg.Start, l.f, l.seg.Length)
	s.CheckTorn = true
	if s.SeekTo(l.s.Offset()); rules.Next(s) || !errors.Is(s.Err(), commitlog.ErrTorn) {
		return Finding{}, false
	}
	f, torn := corruption(s.Err(), Zeros)
	f.From = l.s.Offset()
	return f, torn
}

// hiddenQueue names a queue that has records after a blank.
type hiddenQueue struct {
	topic string
	id    int32
}

// skipFalseBlank reports whether the current blank is damage that hides live records, and then moves to the first of them.
// Records after a blank of the right length may be left over from a cut. They are live if a queue continues after them.
func (w *logWalk) skipFalseBlank(ctx context.Context, d *Dir, l *logFile, wrongLength bool) bool {
	blank, first := l.s.Offset(), int64(-1)
	last := make(map[hiddenQueue]int64)
	for l.resume() {
		for l.s.Next() {
			r := l.s.Record()
			if r.StoreTimestamp < w.rec.StoreTimestamp && w.rec.File == l.seg.File {
				continue
			}
			if first < 0 {
				first = r.PhysicalOffset
			}
			if r.SysFlag.Queued() {
				last[hiddenQueue{string(r.Topic), r.QueueID}] = r.QueueOffset
			}
		}
	}
	if first < 0 || !wrongLength && !d.continuesAfter(ctx, l.seg.End(), last) {
		return false
	}
	w.open = &Finding{Kind: BadSize, Severity: Error, File: l.seg.File, Offset: blank - l.seg.Start, From: blank, Text: "a blank, followed by records; "}
	l.s.SeekTo(first)
	return true
}

// continuesAfter reports whether one of the queues goes on, from a physical offset, right after its last queue offset.
func (d *Dir) continuesAfter(ctx context.Context, from int64, last map[hiddenQueue]int64) (continues bool) {
	d.walkLog(ctx, LogRange{From: from}, func(Finding) {}, func(r *LogRecord, err error) bool {
		if err == nil && r.SysFlag.Queued() { // the check reports what cannot be read
			q := hiddenQueue{string(r.Topic), r.QueueID}
			offset, hidden := last[q]
			continues = hidden && r.QueueOffset == offset+1
			delete(last, q)
		}
		return !continues && len(last) > 0
	})
	return continues
}

// checkPlaces reports the wrong type of file in a place that opening writes. Other parts check the tables themselves.
func checkPlaces(d *Dir, report func(Finding)) {
	names := []string{recovery.LockFile, recovery.AbortFile, config.MarkerFile, config.IdleQueuesFile}
	entries, _ := d.list(configDir) // the check of the tables reports an error
	for _, e := range entries {
		if strings.HasSuffix(e.name, ".json.bak") || strings.HasSuffix(e.name, ".json.tmp") {
			names = append(names, configDir+"/"+e.name)
		}
	}
	if info, err := fs.Stat(d.fsys, recovery.LostAndFound); err == nil && !info.IsDir() {
		report(Finding{Kind: ForeignFile, Severity: Error, File: recovery.LostAndFound, Text: "a file instead of a folder"})
	}
	for _, name := range names {
		if info, err := fs.Stat(d.fsys, name); err == nil && !info.Mode().IsRegular() {
			report(Finding{Kind: ForeignFile, Severity: Error, File: name, Text: notRegular(info)})
		}
	}
}

// checkQueueSize reports the consume queue files that have the prevailing size, if opening does not accept that size.
func checkQueueSize(queues []QueueFiles, size, noted int64, report func(Finding)) {
	expected := fmt.Sprintf("a multiple of %d", consumequeue.UnitSize)
	switch {
	case noted > 0 && size > noted:
		expected = decimal(noted)
	case noted > 0, size%consumequeue.UnitSize == 0: // opening extends a file that is shorter than noted
		return
	}
	for _, q := range queues {
		for _, s := range q.Segments {
			if s.Length == size {
				report(Finding{Kind: WrongSize, Severity: Error, File: s.File, Text: fmt.Sprintf("%d bytes, %s expected", size, expected)})
			}
		}
	}
}
