package read

import (
	"errors"
	"io/fs"
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// waitingUnits reads the delivery times of delayed messages from existing queue units, so that a rebuild keeps them.
type waitingUnits struct {
	dir     *Dir
	deriver *derive.Deriver
	queues  map[int32]*waitingQueue
	report  func(finding.Finding)
	warned  map[int32]bool // by queue id
}

type waitingQueue struct{ units, ext unitfile.Reader }

// KeepDelays makes the deriver use the delivery times in existing units, and infers the delay levels for messages
// without a unit. Call release when done, also after an error.
func (d *Dir) KeepDelays(deriver *derive.Deriver, levels string, report func(finding.Finding)) (release func(), err error) {
	w := &waitingUnits{dir: d, deriver: deriver, queues: make(map[int32]*waitingQueue), report: report, warned: make(map[int32]bool)}
	files, _, err := d.QueueTree(derive.QueueDir, QueueFilter{Topic: names.ScheduleTopic}, finding.Ignore)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return w.close, err
	}
	marker := d.Marker()
	from := derive.LevelSources{Asked: levels, Saved: marker.DelayLevels}
	if marker.Clean != nil {
		from.SavedFrom = marker.Clean.Dispatched
	}
	for _, q := range files {
		segs, err := d.ListSegments(path.Join(derive.ExtensionDir, q.Topic, strconv.Itoa(int(q.QueueID))), finding.Ignore)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return w.close, err
		}
		units := &waitingQueue{d.UnitReader(q.Segments), d.UnitReader(segs)}
		w.queues[q.QueueID] = units
		first, end, err := d.QueueBounds(q.Topic, q.QueueID)
		if err != nil {
			return w.close, err
		}
		if s, ok := deriver.LastShown(q.QueueID, first, end, units.at, d.headAt); ok {
			from.Shown = append(from.Shown, s)
		}
	}
	deriver.KnownDue = w.due
	return w.close, deriver.LearnLevels(from)
}

// headAt returns the header of the record at a physical offset.
func (d *Dir) headAt(offset int64) (commitlog.Header, bool) {
	r, ok, err := d.RecordAt(offset, finding.Ignore)
	return commitlog.Header{Size: r.Size, QueueID: r.QueueID, QueueOffset: r.QueueOffset, StoreTimestamp: r.StoreTimestamp}, ok && err == nil
}

// at reads a unit, with its delivery time as tags code.
func (q *waitingQueue) at(index int64) (consumequeue.Unit, bool) {
	u, ok, err := q.units.Unit(index)
	if ok && err == nil && consumequeue.IsExtAddress(u.TagsCode) {
		e, err := q.ext.ExtUnit(consumequeue.ExtOffset(u.TagsCode))
		u.TagsCode = e.TagsCode
		return u, err == nil && e.Size > 0
	}
	return u, ok && err == nil
}

// due implements the deriver's KnownDue. It warns once per queue if it must fall back to the default levels.
func (w *waitingUnits) due(r *commitlog.Record) (int64, bool) {
	if q := w.queues[r.QueueID]; q != nil {
		u, ok := q.at(r.QueueOffset)
		_, plausible := w.deriver.DelayOf(u.TagsCode, r.StoreTimestamp)
		if ok && plausible && u.PhysicalOffset == r.PhysicalOffset && u.Size == r.Size {
			return u.TagsCode, true
		}
	}
	if u, ok, _ := w.dir.keptUnit(names.Queue{Topic: names.ScheduleTopic, ID: r.QueueID}, r.QueueOffset); ok {
		return u.TagsCode, true
	}
	if w.deriver.GuessesLevel(r.QueueID) && !w.warned[r.QueueID] {
		w.warned[r.QueueID] = true
		dir := path.Join(derive.QueueDir, names.ScheduleTopic, strconv.Itoa(int(r.QueueID)))
		w.report(finding.Finding{Kind: kinds.DelayLevels, Severity: finding.Warning, File: dir, Text: w.deriver.GuessText(r.QueueID)})
	}
	return 0, false
}

func (w *waitingUnits) close() {
	for _, q := range w.queues {
		q.units.Close()
		q.ext.Close()
	}
}
