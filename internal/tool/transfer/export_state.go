package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Export writes a whole store, and returns what the export lacks. With w.State, it includes the state: settings, consumer
// offsets, the ends of queues, open jobs and the ids of atomic batches. report receives the damage that is left out.
func Export(ctx context.Context, d *read.Dir, w *Writer, report func(finding.Finding)) (Omissions, error) {
	removals, err := removal.ReadCatalog(ctx, d, report)
	if err != nil {
		return Omissions{}, err
	}
	x := NewExporter(d, removals, w, ExportOptions{})
	defer x.Close()
	if w.State == nil {
		_, err = x.writeAll(ctx, report, x.Write)
		return x.Omissions(), err
	}
	s := &stateExporter{Exporter: x, fsys: mappedfile.IOFS(d.FS), report: report, topics: map[string]bool{}, isDeleted: d.Deleted(report).Has}
	for _, dir := range derive.UnfinishedRepairs(s.fsys) {
		report(finding.Finding{Kind: finding.HalfRepaired, Severity: finding.Error, File: dir, Text: "the offsets may not match the messages"})
	}
	if err := s.begin(ctx); err != nil {
		return Omissions{}, err
	}
	logEnd, err := x.writeAll(ctx, s.reportDamage, s.write)
	if err == nil {
		err = s.end(ctx, logEnd)
	}
	lacks := x.Omissions()
	lacks.Compacted = nil
	return lacks, err
}

// writeAll passes each record before an unfinished batch to write. It returns the physical offset after the last one.
func (x *Exporter) writeAll(ctx context.Context, report func(finding.Finding), write func(context.Context, *read.LogRecord) error) (end int64, err error) {
	if err := x.Begin(ctx); err != nil {
		return 0, err
	}
	batches := x.dir.BatchFinder()
	defer batches.Close()
	var batch read.Batch
	log := func(yield func(read.LogRecord, error) bool) {
		// A running broker may begin a segment that a walk has not listed. It may hold the end of a batch, or the delivery of a marked timer.
		for limits := (read.LogRange{}); ; {
			hadTimers := x.hasReadTimers
			for r, err := range x.dir.Log(ctx, limits, report) {
				if !yield(r, err) {
					return
				}
			}
			switch {
			case end == limits.From:
				return
			case hadTimers != x.hasReadTimers && !x.dir.Clean():
				limits = read.LogRange{From: end}
			case batch.State == read.BatchWhole && end < batch.End:
				limits = read.LogRange{From: end, To: batch.End}
			default:
				return
			}
		}
	}
	for r, err := range find.WithArchived(ctx, x.dir, log, find.ArchiveOptions{}, report) {
		if err == nil {
			batch, err = batches.Of(&r)
		}
		if err != nil || batch.State == read.BatchUnfinished {
			return end, err
		}
		if err := write(ctx, &r); err != nil && !errors.Is(err, ErrLeftOut) {
			return end, err
		}
		if r.Archive == "" {
			end = r.PhysicalOffset + int64(r.Size)
		}
	}
	return end, ctx.Err()
}

// stateExporter adds the state to an export. It reads the consumer offsets before the log. So beside a running broker they
// never count a message as finished whose retry or result the export lacks.
type stateExporter struct {
	*Exporter
	fsys    mappedfile.FS
	report  func(finding.Finding)
	offsets config.ConsumerOffsets
	// isDeleted finds the messages of a topic that RocketMQ has deleted. Those of a new topic of that name have the same offsets.
	isDeleted          func(context.Context, *commitlog.Record) bool
	hasJobs, hasDamage bool
	topics             map[string]bool // of the records
	nextMarks          int64           // the queue offset after the last record of marks
	lastTime           int64           // of any record
}

func (s *stateExporter) begin(ctx context.Context) error {
	if _, err := s.load(&s.offsets); err != nil {
		return err
	}
	if err := s.dir.ApplyBatchOffsets(ctx, &s.offsets); err != nil {
		return err
	}
	deriver, release, err := s.dir.Deriver("", s.report)
	if err != nil {
		return err
	}
	release()
	line := StateLine{State: stateBegin, Dialect: deriver.Dialect.Name, DelayLevels: deriver.Levels.String(), File: s.dir.OffsetsFile()}
	marker, err := ownfile.LoadMarker(s.fsys)
	if err == nil && !deriver.Dialect.HasStateTable && marker.TransactionEngine == rocketstore.StateTable.String() {
		line.Transactions = marker.TransactionEngine
	}
	line.KeepUnconsumed = err == nil && marker.KeepUnconsumed
	line.RefuseWhenFull = err == nil && marker.RefuseWhenFull
	line.NoKeptFiles = err == nil && marker.NoKeptFiles
	return s.w.State(line)
}

// load reads a table, and returns the name of the file that has it.
func (s *stateExporter) load(t config.Table) (string, error) {
	notice, err := config.Load(s.fsys, t)
	if err != nil {
		return "", fmt.Errorf("%w; correct the file, or export without --state", err)
	}
	if notice == nil {
		return t.File(), nil
	}
	s.w.Warn(fmt.Errorf("the export has the older content of %s.bak: %s", notice.File, notice.Text))
	return t.File() + layout.Backup, nil
}

// write is [Exporter.Write] that keeps the marks of work queues and the ids of batches.
func (s *stateExporter) write(ctx context.Context, r *read.LogRecord) error {
	if r.Damaged == "" && !s.topics[string(r.Topic)] {
		s.topics[string(r.Topic)] = true
	}
	s.lastTime = r.StoreTimestamp
	s.hasJobs = s.hasJobs || string(r.Topic) == names.JobsTopic || bytes.HasPrefix(r.Topic, []byte(names.RevivePrefix))
	switch {
	case r.Damaged != "":
		s.hasDamage = true
		return nil
	case s.isDeleted(ctx, &r.Record):
		return s.writeOrphan(ctx, r)
	case string(r.Topic) == names.JobsTopic:
		if r.QueueID == 0 {
			s.nextMarks = r.QueueOffset + 1
		}
		return s.w.writeBytes(&r.Record, r.AppendTo(nil), Marks{})
	case !batchlog.IsTrailer(&r.Record):
		return s.Write(ctx, r)
	}
	trailer, err := batchlog.DecodeTrailer(r.Body)
	if err != nil {
		s.w.Warn(fmt.Errorf("the record at %d is left out: %w", r.PhysicalOffset, err))
	}
	if next, _ := s.offsets.At(names.BatchTopic, names.BatchGroup, batchlog.TrailerQueue); r.QueueOffset >= next { // committed since begin
		progress.Of(&s.offsets, nil).ApplyTrailer(next, r.QueueOffset+1, trailer.Offsets)
	}
	trailer.Offsets = nil
	if len(trailer.IDs) == 0 {
		return nil
	}
	return s.w.writeBytes(&r.Record, read.WithPlainBody(&r.Record, trailer.AppendTo(nil)), Marks{})
}

func (s *stateExporter) reportDamage(f finding.Finding) {
	s.hasDamage = s.hasDamage || f.Severity == finding.Error
	s.report(f)
}

func (s *stateExporter) end(ctx context.Context, logEnd int64) error {
	if err := s.writeLosses(ctx, logEnd); err != nil {
		return err
	}
	lines, err := s.settings()
	if err != nil {
		return err
	}
	ends, err := s.queueEnds(ctx, logEnd)
	if err != nil {
		return err
	}
	for _, q := range slices.SortedFunc(maps.Keys(ends), names.Queue.Compare) {
		lines = append(lines, StateLine{State: stateQueue, Topic: q.Topic, QueueID: &q.ID, Offset: new(ends[q])})
	}
	for key, offsets := range s.offsets.Table.All() {
		topic, group := config.SplitKey(key)
		for id, offset := range offsets.All() {
			lines = append(lines, StateLine{State: stateOffset, Topic: topic, QueueID: &id, Group: group, Offset: &offset})
		}
	}
	for _, l := range append(lines, StateLine{State: stateEnd}) {
		if !l.outlastsImport() {
			continue
		}
		if err := s.w.State(l); err != nil {
			return err
		}
	}
	return s.warnOfRocksDB(ctx)
}

// writeLosses tells the importing store which groups must go back. It could not see that, because an import closes the gaps among timers.
func (s *stateExporter) writeLosses(ctx context.Context, logEnd int64) error {
	mayLackRecords := s.hasDamage || derive.SkippedBefore(s.fsys, 0) > 0
	if !s.hasJobs || !mayLackRecords {
		return nil
	}
	jobs, err := timers.Jobs(ctx, s.dir, pops.WithLosses)
	if err != nil { // any record may be lost
		jobs = &pops.State{Lost: []pops.Loss{{Topic: names.JobsTopic, Of: pops.AllGroups, Err: err}}}
	}
	firstValid, _ := s.offsets.At(names.JobsTopic, names.JobsGroup, 0)
	r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte(names.JobsTopic), PhysicalOffset: logEnd, StoreTimestamp: s.lastTime, Seal: commitlog.Sealed}
	for i, lost := range jobs.Lost {
		s.w.Warn(lost)
		r.QueueOffset = max(s.nextMarks, firstValid) + int64(i)
		m := pops.Mark{Kind: pops.MarkLost, Offset: r.QueueOffset}
		if lost.Of != pops.AllGroups {
			m.Queue, m.Offset = pops.QueueKeyOf(lost.Topic, lost.Of.Name, lost.ID).QueueKey, lost.From
		}
		b := read.WithPlainBody(&r, pops.AppendMarks(nil, lost.Of, []pops.Mark{m}))
		if err := s.w.writeBytes(&r, b, Marks{}); err != nil {
			return err
		}
		r.PhysicalOffset += int64(len(b))
	}
	return ctx.Err()
}

// maxSetting limits a file of settings, in bytes. Its line must stay below maxObject with all escapes.
const maxSetting = maxObject / 2

// settings returns a line for each file of settings that the store has.
func (s *stateExporter) settings() (lines []StateLine, _ error) {
	sources := map[string]string{}
	for _, name := range settingFiles() {
		sources[name] = name
	}
	for _, t := range settingTables() {
		from, err := s.load(t)
		if err != nil {
			return nil, err
		}
		sources[t.File()] = from
	}
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		text, err := safefile.Read(s.fsys, sources[name], maxSetting)
		if isMissingOrEmpty(text, err) { // as RocketMQ does
			text, err = safefile.Read(s.fsys, name+layout.Backup, maxSetting)
		}
		if isMissingOrEmpty(text, err) {
			continue
		}
		if err == nil {
			err = config.CheckSyntax(name, text)
		}
		if err != nil {
			return nil, fmt.Errorf("%w; correct the file, or export without --state", err)
		}
		lines = append(lines, StateLine{State: stateFile, File: name, Text: string(text)})
	}
	return lines, nil
}

func isMissingOrEmpty(text []byte, err error) bool {
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return len(text) == 0
}

// topicsWithTwins returns the topics whose folder this file system shares with another topic.
func (s *stateExporter) topicsWithTwins() map[string]bool {
	registry, found := folders.Open(s.fsys, layout.Queues), map[string]bool{}
	for topic := range s.topics {
		if clash, ok := errors.AsType[*folders.Error](registry.Claim(topic)); ok {
			found[clash.Twin] = true
		}
	}
	return found
}

// queueEnds returns where each queue continues, as far as the log reaches.
func (s *stateExporter) queueEnds(ctx context.Context, logEnd int64) (map[names.Queue]int64, error) {
	found := map[names.Queue]int64{}
	raise := func(q names.Queue, end int64) {
		if derive.InRange(end) && consumequeue.CheckName(q.Topic, q.ID) == nil {
			found[q] = max(found[q], end)
		}
	}
	saved, err := ends.Load(s.fsys)
	if err != nil {
		return nil, err
	}
	if saved.Damage() != nil {
		s.w.Warn(fmt.Errorf("queues without files restart at 0: %w", saved.Damage()))
	}
	for q, end := range saved.All() {
		raise(q, end)
	}
	twinned := s.topicsWithTwins()
	for u, err := range s.dir.Queues(ctx, read.QueueFilter{}, s.report) {
		q := names.Queue{Topic: u.Topic, ID: u.QueueID}
		switch {
		case err != nil:
			return nil, err
		case u.PhysicalOffset >= logEnd && logEnd > 0:
		case twinned[u.Topic]: // the unit may be the twin's, and the records show the end
		case u.Batch != nil:
			raise(q, u.Batch.BaseOffset+int64(u.Batch.BatchSize))
		default:
			raise(q, u.Index+1)
		}
	}
	return found, nil
}

// warnOfRocksDB names the state that an export cannot hold.
func (s *stateExporter) warnOfRocksDB(ctx context.Context) error {
	if rules, _ := safefile.Exists(s.fsys, layout.AccessRules); rules || derive.WasWritten(s.fsys, layout.UsersDatabase) {
		s.w.Warn(errors.New("the export lacks the users and rules of ACL 2.0, because they hold passwords: storectl convert keeps them"))
	}
	found, err := s.dir.Layout()
	if err != nil || len(found.Databases) == 0 {
		return err
	}
	waiting, err := timers.ReadWaiting(ctx, s.dir)
	if err != nil {
		return err
	}
	if files, _ := s.fsys.ReadDir(layout.PopDatabase); len(files) > 0 && len(waiting.Popped) > 0 {
		s.w.Warn(fmt.Errorf("the export lacks the POP state in kvStore, so %d unacknowledged messages may not come again, and finished ones may: "+
			"let the consumers finish them first, or use storectl convert", len(waiting.Popped)))
	}
	return nil
}
