package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ExportOptions describe the selection whose records an [Exporter] receives.
type ExportOptions struct {
	Filter      find.Filter
	Topics      []string // the topics that Filter selects; none means all
	Range       read.LogRange
	Incremental bool // earlier exports may have written the records before Range
	WithRemoved bool // also write trimmed messages and those of deleted topics
	// Trouble receives the reason why finished timers or delayed messages are not marked. If it is nil, the export fails instead.
	Trouble func(error)
}

func (o *ExportOptions) selects(topic string) bool {
	return len(o.Topics) == 0 || slices.Contains(o.Topics, topic)
}

// Exporter decides what an export needs, so that its import serves the same messages as the source. It leaves out removed
// messages, marks finished timers and rewrites the catalog.
type Exporter struct {
	dir *read.Dir
	w   *Writer
	o   ExportOptions

	removals      *removal.Catalog
	deleted       func(context.Context, *commitlog.Record) bool
	archives      *archived.Set
	delays        finishedRecords
	levels        derive.DelayLevels // of the source; nil if they are unknown
	timers        finishedRecords
	commits       *removedCommits
	hasReadDelays bool
	hasReadTimers bool
	timersFrom    int64           // physical offset from which the timers were read
	marked        map[string]bool // the compacted topics that have a line
	hidden        map[string]bool // the topics and light queues from which a written record is removed
	leftOut       int64           // removed messages
	written       map[string]bool // the keys whose present values are in the output
	outlived      map[string]bool // the keys whose present values are in no record of the log
}

// ErrLeftOut reports a record that is omitted on purpose. It is not a failure, and the record counts toward no limit.
var ErrLeftOut = errors.New("the record is left out")

// NewExporter returns an exporter for a store and its catalog. The caller closes it.
func NewExporter(d *read.Dir, removals *removal.Catalog, w *Writer, o ExportOptions) *Exporter {
	deleted := d.Deleted(func(f finding.Finding) { w.Warn(errors.New(f.Text)) }).Has
	return &Exporter{
		dir: d, w: w, o: o, removals: removals, deleted: deleted, archives: d.Archives(), commits: newRemovedCommits(),
		written: map[string]bool{}, outlived: map[string]bool{}, marked: map[string]bool{}, hidden: map[string]bool{},
	}
}

// Close releases the archives of the store.
func (x *Exporter) Close() { x.archives.Close() }

// Begin writes what precedes the first record.
func (x *Exporter) Begin(ctx context.Context) error {
	// A store may change. So its deliveries are read before its log, which then has each of them.
	if _, isBackup := x.dir.FS.(pushdown.Log); !isBackup && x.o.selects(names.ScheduleTopic) {
		x.readDelays(ctx)
	}
	if x.removals.Last.Next <= 0 {
		return nil
	}
	return x.writeOutlived(ctx)
}

// readDelays finds the finished delayed messages, once.
func (x *Exporter) readDelays(ctx context.Context) {
	if x.hasReadDelays {
		return
	}
	x.hasReadDelays = true
	var saved config.DelayOffsets
	_, _ = config.Load(mappedfile.IOFS(x.dir.FS), &saved) // without it, import finds the delivered copies
	x.delays.has, x.delays.err = timers.ApplyDeliveries(ctx, x.dir, &saved)
	if deriver, release, err := x.dir.Deriver("", finding.Ignore); err == nil { // else import assumes the default levels
		x.levels = deriver.Levels
		release()
	}
}

// unusualDue returns the time of a delayed message, or 0 if the default levels give it.
func (x *Exporter) unusualDue(r *commitlog.Record) int64 {
	if due := x.levels.DeliverAt(int(r.QueueID)+1, r.StoreTimestamp); x.levels != nil && due != dueByDefault(r) {
		return due
	}
	return 0
}

// Write exports a selected record, or any record of the catalog. It may return [ErrLeftOut].
func (x *Exporter) Write(ctx context.Context, r *read.LogRecord) (err error) {
	if r.Damaged != "" {
		return nil
	}
	if catalog.Is(&r.Record) {
		decoded, err := catalog.Decode(&r.Record)
		if err != nil {
			x.w.Warn(fmt.Errorf("the record at %d is left out: %w", r.PhysicalOffset, err))
		}
		if err := x.commits.flush(x.w); err != nil {
			return err
		}
		return x.writeEntries(r, decoded.Entries)
	}
	switch {
	case x.o.WithRemoved:
	case x.deleted(ctx, &r.Record):
		return x.writeOrphan(ctx, r)
	case IsGone(x.removals.RemovalOf, &r.Record, x.o.Topics):
		return x.leaveOut(&r.Record)
	}
	if x.removals.Last.Next > 0 {
		recordHidden(x.removals.RemovalOf, &r.Record, x.hidden)
		x.commits.follow(&r.Record)
	}
	marks := Marks{Compacted: x.archives.IsCompacted(string(r.Topic))}
	switch topic := string(r.Topic); {
	case topic == names.ScheduleTopic:
		x.readDelays(ctx)
		if marks.Delay, err = x.stateOf(ctx, r, &x.delays, "delayed messages"); marks.Delay != TimerFinished {
			marks.Delay, marks.Due = "", x.unusualDue(&r.Record)
		} else if x.isTargetTrimmed(r) {
			return ErrLeftOut
		}
	case topic == names.TimerTopic && x.needsTimerState(r):
		if !x.hasReadTimers || r.PhysicalOffset < x.timersFrom { // a caller may walk the log several times
			x.hasReadTimers, x.timersFrom = true, r.PhysicalOffset
			x.timers.has, x.timers.err = timers.Finished(ctx, x.dir, r.PhysicalOffset)
		}
		if marks.Timer, err = x.stateOf(ctx, r, &x.timers, "timers"); marks.Timer == TimerFinished && x.w.Raw != nil {
			return ErrLeftOut
		}
	case marks.Compacted && x.w.Raw == nil && !x.marked[topic]:
		x.marked[string(r.Topic)] = true
	}
	if err != nil {
		return err
	}
	if err := x.w.Write(r, marks); err != nil {
		return err
	}
	return x.writeImpliedTrims(r)
}

// writeImpliedTrims follows a kept record that only some of its queues still have. An import would put it into all.
func (x *Exporter) writeImpliedTrims(r *read.LogRecord) error {
	if !read.IsKept(r) || x.o.WithRemoved {
		return nil
	}
	var trims []catalog.Entry
	add := func(in *commitlog.Record) {
		if e, ok := x.removals.ImpliedTrim(in); ok {
			trims = append(trims, e)
		}
	}
	add(&r.Record)
	derive.LightClaims(&r.Record, func(queue []byte, offset int64) { add(new(derive.AsClaim(&r.Record, queue, offset))) })
	if len(trims) == 0 {
		return nil
	}
	made := outlivedRecord(trims[0].At, r.StoreTimestamp)
	return x.w.writeBytes(&made.Record, read.WithPlainBody(&made.Record, catalog.AppendBody(nil, trims)), Marks{})
}

// outlivedRecord returns a record of the catalog for entries whose own record is gone. Import knows it by its lack of a store host.
func outlivedRecord(physical, time int64) *read.LogRecord {
	return &read.LogRecord{
		Magic: commitlog.MagicV1, Topic: []byte(names.CatalogTopic), PhysicalOffset: physical, BornTimestamp: time, StoreTimestamp: time,
	}
}

// leaveOut omits a removed message. A transaction that it has ended stays ended.
func (x *Exporter) leaveOut(r *commitlog.Record) error {
	x.leftOut++
	if outcome := *r; RollBack(&outcome) {
		return x.w.writeBytes(&outcome, read.WithPlainBody(&outcome, nil), Marks{})
	}
	x.commits.add(r)
	return ErrLeftOut
}

// finishedRecords tells the finished records of a topic from those that wait.
type finishedRecords struct {
	has func(*commitlog.Record) bool
	err error // why that is not known, until it is reported
}

// stateOf returns the state of a timed or delayed message, or "" if it is not known.
func (x *Exporter) stateOf(ctx context.Context, r *read.LogRecord, f *finishedRecords, what string) (TimerState, error) {
	if f.err != nil {
		if ctx.Err() != nil || x.o.Trouble == nil {
			return "", cmp.Or(ctx.Err(), f.err)
		}
		x.o.Trouble(fmt.Errorf("finished %s are not marked, so an import may deliver them again: %w", what, f.err))
		*f = finishedRecords{}
	}
	switch {
	case f.has == nil:
		return "", nil
	case f.has(&r.Record):
		return TimerFinished, nil
	}
	return TimerWaiting, nil
}

// needsTimerState reports whether the export must know if a timer is finished. A line says so. Raw records have no such mark,
// but they leave out a finished timer whose queue was trimmed.
func (x *Exporter) needsTimerState(r *read.LogRecord) bool {
	return x.w.Raw == nil || x.isTargetTrimmed(r)
}

// isTargetTrimmed reports whether the queue of a delayed or timed message was trimmed later. Delivering the message once more
// could then bring back a removed copy.
func (x *Exporter) isTargetTrimmed(r *read.LogRecord) bool {
	t, _ := timerindex.Parse(&r.Record)
	e, removed := x.removals.Table.RemovalOf(&commitlog.Record{Topic: t.Topic, QueueID: t.QueueID, PhysicalOffset: r.PhysicalOffset})
	return removed && e.Kind == catalog.Trim
}

// writeEntries writes the chosen entries as the record r of the catalog. In an incremental export, removals pass most filters,
// because an earlier one may have written their messages.
func (x *Exporter) writeEntries(r *read.LogRecord, entries []catalog.Entry) error {
	matches := find.Match(x.dir, &x.o.Filter, r)
	var kept []catalog.Entry
	for _, e := range entries {
		switch {
		case !e.IsRemoval():
			superseded := x.outlived[e.Name] && x.written[e.Name] // Begin has written the present value
			if matches && x.w.Body != "redacted" && !superseded {
				kept = append(kept, e)
				if now, ok := x.removals.Value(e.Name); ok && now.At <= e.At {
					x.written[e.Name] = true
				}
			}
		case x.o.WithRemoved:
		case matches, x.hidden[e.Name], x.o.Incremental && x.o.selects(e.Name):
			kept = append(append(kept, x.queueEnds(e)...), e)
		}
	}
	if len(kept) == 0 {
		return ErrLeftOut
	}
	return x.w.writeBytes(&r.Record, read.WithPlainBody(&r.Record, catalog.AppendBody(nil, kept)), Marks{})
}

// queueEnds returns trims that tell import where the queues of a deleted topic continue.
func (x *Exporter) queueEnds(e catalog.Entry) (trims []catalog.Entry) {
	if e.Kind != catalog.DeleteTopic {
		return nil
	}
	floors := x.removals.Floors(e.Name)
	for _, id := range slices.Sorted(maps.Keys(floors)) {
		trims = append(trims, catalog.Entry{Kind: catalog.Trim, Name: e.Name, QueueID: id, Before: floors[id]})
	}
	return trims
}

// writeOutlived makes records for the entries whose own records are gone: retention, damage or a cut has taken them.
func (x *Exporter) writeOutlived(ctx context.Context) error {
	var first read.LogRecord
	for r, err := range x.dir.Log(ctx, read.LogRange{}, finding.Ignore) {
		if err == nil && r.Damaged == "" { // the export itself reports the others
			first = r
			break
		}
	}
	for r, err := range find.WithArchived(ctx, x.dir, nil, find.ArchiveOptions{ByTime: true, OlderOnly: true}, finding.Ignore) {
		if err == nil { // import places archived messages by their time, and these entries do not concern them
			first.StoreTimestamp = min(first.StoreTimestamp, r.StoreTimestamp)
			break
		}
	}
	byRecord, limits := map[int64][]catalog.Entry{}, x.o.Range
	for _, e := range slices.AppendSeq(x.removals.Removals(), x.removals.Values("")) {
		gone := e.At < max(first.PhysicalOffset, x.removals.LogStart)
		if !gone && !e.IsRemoval() {
			r, ok, err := x.dir.RecordAt(e.At, finding.Ignore)
			if err != nil {
				return err
			}
			gone = !ok || r.Damaged != "" || !setsValue(&r.Record, e.Name)
			x.outlived[e.Name] = gone
		}
		afterRange := limits.To != 0 && e.At >= limits.To
		if gone && e.At >= limits.From && !afterRange {
			byRecord[e.At] = append(byRecord[e.At], e)
		}
	}
	for _, at := range slices.Sorted(maps.Keys(byRecord)) {
		if err := x.writeEntries(outlivedRecord(at, first.StoreTimestamp), byRecord[at]); err != nil && !errors.Is(err, ErrLeftOut) {
			return err
		}
	}
	return nil
}

func setsValue(r *commitlog.Record, key string) bool {
	decoded, err := catalog.Decode(r)
	return catalog.Is(r) && err == nil && slices.ContainsFunc(decoded.Entries, func(e catalog.Entry) bool { return !e.IsRemoval() && e.Name == key })
}

// Omissions is what an export lacks.
type Omissions struct {
	Removed   int64    // trimmed messages and those of deleted topics
	Compacted []string // the selected topics that are compacted, although no line says so
	Values    []string // the keys whose values were not selected
}

// Omissions returns what the export lacks so far.
func (x *Exporter) Omissions() Omissions {
	lacks := Omissions{Removed: x.leftOut}
	for _, topic := range x.archives.Compacted {
		if !x.marked[topic] && x.o.selects(topic) {
			lacks.Compacted = append(lacks.Compacted, topic)
		}
	}
	for e := range x.removals.Values("") {
		inEarlierExport := x.o.Incremental && e.At < x.o.Range.From
		if !x.written[e.Name] && !inEarlierExport {
			lacks.Values = append(lacks.Values, e.Name)
		}
	}
	return lacks
}
