package recovery

import (
	"fmt"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/lostlog"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// endsWithFile reports whether data reaches the end of the last segment. A whole segment ends with a blank or with
// zeros.
func (p *logPlanner) endsWithFile() bool {
	r, err := p.Log.Peek(p.w.last)
	if err != nil {
		return false
	}
	return p.w.beyond.NotZero || (p.w.last+int64(r.Size))%p.Log.SegmentSize() == 0
}

// witnessOfRecords returns a file or folder that shows that an empty log should have records, or "".
func (p *logPlanner) witnessOfRecords() string {
	for q := range p.Queues.All() {
		if q.MaxPhysical() > 0 {
			return q.Dir()
		}
	}
	log := lostlog.Log{HasSegments: len(p.Log.Queue().Segments()) > 0, Start: p.d.LogStart}
	if witness := log.Witness(p.FS, p.Checkpoint.Physic); witness != "" || p.Index == nil {
		return witness
	}
	for _, f := range p.Index.Files() {
		if f.Damaged == nil && f.Header.Keys() > 0 && f.Header.EndOffset >= log.Start {
			return IndexDir
		}
	}
	return ""
}

// queuePastFiles returns a queue whose units point past the last segment, or nil. The log must not be empty.
func (p *logPlanner) queuePastFiles() *consumequeue.Queue {
	segments := p.Log.Queue().Segments()
	end := segments[len(segments)-1].Start + p.Log.SegmentSize()
	for q := range p.d.lacking {
		if q.MaxPhysical() > end {
			return q
		}
	}
	return nil
}

// queuesExpectingRecord returns the queues whose first unit past the end of the log points exactly at that end.
func (p *logPlanner) queuesExpectingRecord() (queues []*consumequeue.Queue) {
	for q, l := range p.d.lacking {
		if u, err := q.Get(l.From); err == nil && u.PhysicalOffset == p.w.end {
			queues = append(queues, q)
		}
	}
	return queues
}

// longerLogEvidence returns the evidence that the log was longer at the clean stop, or "".
func (p *logPlanner) longerLogEvidence() string {
	if p.Hint != nil && p.Hint.LogEnd >= 0 && p.Hint.LastRecord >= 0 {
		switch last := p.Hint.LastRecord; {
		case last >= p.w.end:
			return fmt.Sprintf("it continued with a record starting at %d when the store was last closed", last)
		case last == p.w.last:
			return "" // a replica may have been receiving a further record
		}
	}
	checkpointIsLater := max(p.Checkpoint.Physic, p.Checkpoint.Logics) > p.w.lastTime
	if len(p.d.lacking) > 0 {
		if checkpointIsLater || p.endsInside() { // otherwise the units may be left over from a cut by RocketMQ
			return "queues point past that"
		}
	}
	if !p.queuesBehind() {
		return "" // the queues end where the log does
	}
	if p.Index != nil {
		for _, f := range p.Index.Files() {
			if f.Damaged == nil && f.Header.Keys() > 0 && f.Header.EndOffset >= p.w.end && f.Header.EndTimestamp >= p.w.lastTime {
				return fmt.Sprintf("the index knows a record at %d", f.Header.EndOffset)
			}
		}
	}
	if checkpointIsLater {
		return fmt.Sprintf("the checkpoint covers a record stored at %d, and the last one was stored at %d", max(p.Checkpoint.Physic, p.Checkpoint.Logics), p.w.lastTime)
	}
	return ""
}

// endsInside reports whether the log ends in a short segment, or exactly where a queue expects a record.
func (p *logPlanner) endsInside() bool {
	short := func(n mappedfile.Notice) bool { return n.Kind == mappedfile.ShortSegment }
	return slices.ContainsFunc(p.Log.Queue().Notices(), short) || len(p.queuesExpectingRecord()) > 0
}

// queuesBehind reports whether a queue lacks units for records in the log. The queues then do not prove how long the
// log was.
func (p *logPlanner) queuesBehind() bool {
	for k := range p.w.queues {
		if p.queues.isBehind(k) {
			return true
		}
	}
	return false
}

// partOfLog returns the refusal of a store that has only part of its log.
func partOfLog(format string, args ...any) *RefusedError {
	return refuse(kinds.PartOfLog, derive.CommitLogDir, 0, "%s; nothing was changed: name the other directories of the log with %v, restore the files, "+
		"or %v to continue without them; reading still works", fmt.Sprintf(format, args...), remedy.LogDirs, remedy.Reopen{OnDamage: "skip"})
}

// refuseSeveralGaps refuses a log that looks like one of several log directories: queues point into several gaps, or into
// a gap that no record follows. A single gap in the middle is just a lost file. The marker remembers accepted gaps.
func (p *logPlanner) refuseSeveralGaps(gapsWithUnits int) {
	gaps, last := p.d.Gaps, p.w.last
	if p.d.batch != nil {
		last = p.d.batch.Start
	}
	if gapsWithUnits == 0 || p.opts.OnDamage != Refuse || p.d.Refused != nil {
		return
	}
	oneGapInTheMiddle := gapsWithUnits == 1 && last >= gaps[len(gaps)-1].From
	if oneGapInTheMiddle {
		return
	}
	acceptedBefore := p.Hint != nil && p.Hint.LogEnd < 0 && p.Hint.Fingerprint == GapsFingerprint(p.Log)
	if acceptedBefore {
		return
	}
	places := "a place"
	if len(gaps) > 1 {
		places = fmt.Sprintf("%d places, the first", len(gaps))
	}
	p.d.Refused = partOfLog("log files are missing in %s from %d to %d, and queues have messages there", places, gaps[0].From, gaps[0].To)
}

// refuseRenamedSegment names a file such as NAME.bak that may hold what the log lacks. At the end of the log OnDamage does not
// override this, because new records would take the offsets of that file.
func (p *logPlanner) refuseRenamedSegment() {
	kind := kinds.PartOfLog
	if p.d.Refused != nil {
		kind = p.d.Refused.Kind
	}
	if kind != kinds.PartOfLog && kind != kinds.Missing && kind != kinds.EmptyLog {
		return
	}
	for _, n := range p.Log.Queue().Notices() {
		start, ok := derive.RenamedSegment(n.File)
		expired := start < p.d.LogStart && p.w.last >= 0
		if !ok || expired || slices.ContainsFunc(p.Log.Queue().Segments(), func(s mappedfile.SegmentInfo) bool { return s.Start == start }) {
			continue
		}
		mayHoldLostEnd := len(p.d.lacking) > 0 && start > p.w.last
		if p.d.Refused != nil || mayHoldLostEnd {
			p.d.Refused = refuse(kind, n.File, 0, "the log lacks the segment %s; nothing was changed: %s", mappedfile.SegmentName(start), remedy.RenameSegment)
			return
		}
	}
}

// refuseUnnamedFolders refuses a store whose numbered folders, such as commitlog2, hold segments that the log lacks. OnDamage
// does not override this, because nothing is lost yet.
func (p *logPlanner) refuseUnnamedFolders() error {
	entries, err := p.FS.ReadDir(".")
	if err != nil {
		return err
	}
	var folders []string
	for _, e := range entries {
		if derive.IsNumberedLogFolder(e.Name()) && p.continuesLog(e.Name()) {
			folders = append(folders, e.Name())
		}
	}
	if len(folders) > 0 {
		p.d.Refused = refuse(kinds.PartOfLog, folders[0], 0,
			"this folder holds further files of the log; nothing was changed: %v to use them all, "+
				"or move the folder away if it belongs to another log", remedy.Reopen{LogFolders: append([]string{derive.CommitLogDir}, folders...)})
	}
	return nil
}

// continuesLog reports whether a folder has segments from the start of the log on, and shares none with it as a backup would.
func (p *logPlanner) continuesLog(folder string) bool {
	entries, _ := p.FS.ReadDir(folder) // an unreadable folder proves nothing
	segments, later := p.Log.Queue().Segments(), false
	for _, e := range entries {
		start, ok := mappedfile.ParseSegmentName(e.Name())
		if ok && slices.ContainsFunc(segments, func(s mappedfile.SegmentInfo) bool { return s.Start == start }) {
			return false
		}
		if ok && start >= p.d.LogStart {
			later = true
		}
	}
	return later
}

// writerWentOn reports whether a running writer has appended to the log since the walk. The units past its end are then new,
// and not those of lost messages.
func (p *logPlanner) writerWentOn() bool {
	name, at := p.placeOf(p.w.end)
	f, err := p.FS.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // only read
	size, _ := f.Size()              // an unreadable file shows no record
	s := commitlog.NewScanner(name, p.w.end-at, f, size)
	s.CheckTorn = true
	s.SeekTo(p.w.end)
	if !p.Unclean || p.w.beyond.Records > 0 {
		return false
	}
	return s.Next() || s.Ending() == commitlog.EndBlank
}
