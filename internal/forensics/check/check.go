package check

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Options configure [Run].
type Options struct {
	// DelayLevels is the broker's messageDelayLevel, used to verify delivery times. If it is empty, the line's default
	// levels apply, and any other plausible and consistent delay is accepted too.
	DelayLevels string
	// Max limits the findings of one kind in one file. A finding of kind [finding.More] counts the rest. Default 1000; negative
	// means no limit.
	Max int
	// Progress, if not nil, is called periodically with the checked and total bytes of the commit log.
	Progress func(done, total int64)
	// Resume continues an earlier check without repeating its findings. The check starts over if the state belongs to
	// another store, or if the store has 3.1 transactions or batch queues.
	Resume *State
	// Save, if not nil, receives the state after each commit log segment and when ctx ends.
	Save func(*State)
	// Stats, if not nil, is updated during the check.
	Stats *Stats
}

// Stats counts what a check examined.
type Stats struct {
	Line         string `json:"line"`  // "3.1", "4.x" or "5.x"
	Clean        bool   `json:"clean"` // there is no abort file
	LogStart     int64  `json:"logStart"`
	LogEnd       int64  `json:"logEnd"` // end of the last record at the time of reading
	Records      int64  `json:"records"`
	Damaged      int64  `json:"damaged"`    // damaged or lost records; a range whose records cannot be counted is one
	WrongCRC     int64  `json:"wrongCrc"`   // records with a wrong CRC, included in Records
	Unsealed     int64  `json:"unsealed"`   // sound records in which only the body has a checksum, included in Records
	PassedOver   int64  `json:"passedOver"` // damaged ranges of the log that were skipped
	Leftover     int64  `json:"leftover"`   // stale records past the end, left by an earlier truncation
	Queues       int    `json:"queues"`
	Units        int64  `json:"units"`
	ExtUnits     int64  `json:"extUnits"`
	IndexFiles   int    `json:"indexFiles"`
	Entries      int64  `json:"indexEntries"`
	StateRecords int64  `json:"stateRecords"`
	RedoUnits    int64  `json:"redoUnits"`
	Compacted    int64  `json:"compactedRecords,omitempty"` // records in compaction logs
	Tiered       int64  `json:"tieredRecords,omitempty"`    // records in tiered storage
	// Findings counts the findings by severity, including those suppressed by Max.
	Findings map[finding.Severity]int64 `json:"findings"`
	// LastStoreTime is the latest store time in the log in ms, or 0 if the log is empty.
	LastStoreTime int64 `json:"lastStoreTime"`
	// Loss is set at the end of a check.
	Loss Loss `json:"loss"`
}

// lagSeverity is the severity of a structure that lags the log. Lag is normal unless the store stopped cleanly.
func (s *Stats) lagSeverity() finding.Severity {
	if s.Clean {
		return finding.Warning
	}
	return finding.Info
}

// Run compares the whole directory with the commit log, in one pass over the log. It covers consume queues, batch
// queues, extensions, the index, the checkpoint, the files under config, and the 3.1 state table and redo log. It
// continues past damage. If the abort file exists, the normal traces of a killed or running broker have severity
// info.
//
// Kept files, compaction logs and tiered storage are read whole. For the last two, their messages in the commit log are read a second time.
//
// A broker may write to the store meanwhile: Run reads the log again before it reports a pointer past its end.
//
// An error means that something could not be read. The check continues unless ctx has ended.
//
// Memory does not grow with the log. Run needs about 1 KiB per queue, up to 64 MiB of read buffers, 4 bytes per
// slot of one index file (20 MiB by default), and up to 150 MiB for unfinished transactions.
func Run(ctx context.Context, d *read.Dir, o Options) iter.Seq2[finding.Finding, error] {
	return func(yield func(finding.Finding, error) bool) {
		if o.Stats == nil {
			o.Stats = &Stats{}
		}
		o.Stats.Findings = make(map[finding.Severity]int64)
		if o.Max == 0 {
			o.Max = 1000
		}
		err := checkOnce(ctx, d, o, yield)
		if errors.Is(err, errNotResumed) {
			o.Resume = nil
			*o.Stats = Stats{Findings: make(map[finding.Severity]int64)}
			err = checkOnce(ctx, d, o, yield)
		}
		if err != nil {
			yield(finding.Finding{}, err)
		}
	}
}

// checkOnce runs one check and returns the error that ended it. It returns nil if the caller stopped the iteration.
func checkOnce(ctx context.Context, d *read.Dir, o Options, yield func(finding.Finding, error) bool) error {
	out := newReporter(withCircumstances(ctx, d, yield), o.Max, o.Stats.Findings)
	dir := reportingLinks(d, out.report)
	c := &checker{dir: dir, o: o, stats: o.Stats, out: out, log: &checkedLog{dir: dir, records: dir.RecordReader(), stats: o.Stats}}
	c.batches, c.loss = dir.BatchFinder(), newTally()
	defer c.close()
	if err := c.run(ctx); !errors.Is(err, finding.ErrStop) && !out.stopped {
		return err
	}
	return nil
}

// checker drives one check. It scans the log and hands each record to the parts, which do not know the checker.
type checker struct {
	dir   *read.Dir
	o     Options
	stats *Stats
	rules *dialect.Dialect
	out   *reporter
	log   *checkedLog
	loss  *tally

	queues  *queueChecker
	index   *indexChecker
	states  *transactionChecker
	batches *read.BatchFinder

	from      int64 // physical offset at which the scan starts; above 0 in a resumed check
	goodEnd   int64 // end of the last intact record
	queuedEnd int64 // end of the last intact record that belongs in a queue
	leftover  bool  // the scan has passed the end of the log and sees only stale bytes
}

// run performs all comparisons. An error ends the check.
func (c *checker) run(ctx context.Context) error {
	c.out.mute = c.o.Resume != nil
	if err := checkRoot(c.dir, c.out); err != nil {
		return err
	}
	if err := c.createParts(ctx); err != nil {
		return err
	}
	if err := finding.RunSteps(ctx, c.queues.scan, c.resume); err != nil {
		return err
	}
	c.out.mute = false
	if c.stats.Clean {
		c.log.claimedEnd = c.queues.unitEnd
	}
	if err := c.scanLog(ctx); err != nil {
		return err
	}
	c.queues.reportAbsent(c.indexedUpTo() > 0)
	if err := finding.RunSteps(ctx, c.queues.finish, c.index.finish, c.states.finish); err != nil {
		return err
	}
	c.checkEmptyLog(ctx)
	spans, settings := c.queues.spans(), newConfigChecker(c.dir, c.out, c.loss)
	for _, step := range []func() error{
		func() error { return checkModes(ctx, c.dir, c.out.report) },
		func() error { return c.checkEndWithoutQueues(ctx) },
		func() error { return checkCheckpoint(c.dir, c.out, c.log, c.rules) },
		func() error { return c.checkArchives(ctx, spans) },
		func() error { return c.checkKept(ctx, spans) },
		func() error { return c.checkCatalog(ctx, spans) },
		func() error { return settings.run(ctx, spans, c.queues.samples) },
		func() error { return settings.compareDelays(ctx, spans) },
		func() error { return c.countPrepared(ctx) },
		func() error { return timers.Check(ctx, c.dir, c.out.report) },
	} {
		if err := c.out.handleError(ctx, step()); err != nil {
			return err
		}
	}
	c.out.finish()
	c.sumUpLoss(spans, settings)
	return nil
}

// sumUpLoss sets the loss in the statistics.
func (c *checker) sumUpLoss(spans map[names.Queue]queueSpan, settings *configChecker) {
	l := &c.stats.Loss
	l.Topics = c.loss.topics(spans)
	l.Groups = c.loss.groups(&settings.Offsets, spans, settings.missed)
	l.Unknown = c.unknownLosses()
	l.IndexDamaged = c.out.hasFault(damagedIndex...)
	destroyed := int64(len(l.Prepared))
	for _, t := range l.Topics {
		destroyed += t.Destroyed
	}
	if slices.ContainsFunc(c.log.damaged, func(f finding.Finding) bool { return f.Severity == finding.Error }) {
		destroyed = max(destroyed, 1) // such as a missing segment whose units are gone too
	}
	c.stats.Damaged = max(c.stats.Damaged, destroyed)
}

// createParts detects which line wrote the store and sets up the parts with its rules.
func (c *checker) createParts(ctx context.Context) error {
	id, err := c.dir.LineBestEffort()
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := c.out.deliverError(err); err != nil {
			return err
		}
	}
	if c.rules, err = dialect.Parse(id.Line); err != nil {
		return err
	}
	deriver, err := derive.New(c.rules, c.o.DelayLevels)
	if err != nil {
		return err
	}
	derive.UseEnds(deriver, c.dir.Ends())
	c.stats.Line, c.stats.Clean = read.LineName(id.Line), c.dir.Clean()
	c.log.afterRocketMQ = func() bool { return !c.dir.Exists(layout.Marker) || c.queues.deleted().AfterRocketMQ() }
	if !c.stats.Clean {
		c.log.replayed = c.dir.FirstReplayed()
	}
	c.queues = newQueueChecker(c.dir, c.out, c.log, c.loss, deriver, delayTolerance{timeSlack(c.rules), c.o.DelayLevels == ""})
	c.index = newIndexChecker(c.dir, c.out, c.log, c.loss, timeSlack(c.rules))
	c.states = newTransactionChecker(ctx, c.dir, c.out, c.log, c.queues.loggedEnd)
	return nil
}

// timeSlack returns how many ms a derived time may differ from its record's store time. 3.1 reads the clock twice.
func timeSlack(rules *dialect.Dialect) int64 {
	if rules.HasStateTable {
		return 1000
	}
	return 0
}

// indexedUpTo returns the highest physical offset that the index or the redo log refers to.
func (c *checker) indexedUpTo() int64 { return max(c.index.lastOffset, c.states.lastOffset) }

func (c *checker) close() {
	c.log.records.Close()
	c.batches.Close()
	if c.queues != nil {
		c.queues.close()
		c.index.close()
		c.states.close()
	}
}

// scanLog reads the commit log and compares each record.
func (c *checker) scanLog(ctx context.Context) error {
	segs, size, err := c.dir.Segments(finding.Ignore)
	if err != nil {
		c.log.unread = true
		return c.out.handleError(ctx, err)
	}
	c.log.segmentSize = size
	var total, done int64
	starts := make(map[string]int64, len(segs))
	for i, s := range segs {
		starts[s.File] = total
		total += s.Length
		if i > 0 && segs[i-1].End() < s.Start && i < finding.MaxKept && c.from == 0 { // a gap counts as damage
			c.log.damaged = append(c.log.damaged, finding.Finding{Severity: finding.Error, From: segs[i-1].End(), To: s.Start})
		}
	}
	if len(segs) > 0 && c.from == 0 {
		c.stats.LogStart, c.stats.LogEnd = segs[0].Start, segs[0].Start
	}
	file := ""
	var ended error
	c.dir.WalkStrictly(ctx, c.from, c.zeroRules(size), c.reportLogFinding, func(r *read.LogRecord, err error) bool {
		if err == nil && r.File != file && file != "" {
			c.save(r.PhysicalOffset)
		}
		c.log.unread = c.log.unread || err != nil
		if err == nil {
			err = c.record(r)
		}
		if err != nil || c.out.stopped {
			ended = c.out.handleError(ctx, err)
			return ended == nil
		}
		if r.File != file {
			file, done = r.File, starts[r.File]
		}
		done += int64(r.Size)
		if c.o.Progress != nil && c.stats.Records%4096 == 0 {
			c.o.Progress(min(done, total), total)
		}
		return true
	})
	if ctx.Err() != nil {
		c.save(c.stats.LogEnd)
	}
	if ended != nil {
		return ended
	}
	if c.o.Progress != nil && ctx.Err() == nil {
		c.o.Progress(total, total)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	c.log.complete = true
	for _, f := range c.log.pending {
		if err := c.out.handleError(ctx, f()); err != nil {
			return err
		}
	}
	return nil
}

// reportLogFinding classifies and reports a finding from the log scan.
func (c *checker) reportLogFinding(f finding.Finding) {
	switch f.Kind {
	case finding.ForeignFile, finding.EmptySegment, finding.ShortSegment, finding.WrongSize, finding.Gap, finding.Overlap: // from the file listing
		if c.from > 0 {
			return // reported before the check was resumed
		}
	}
	if !c.leftover && c.isLeftover(f) {
		c.leftover = true
		c.stats.LogEnd = f.From
		f.Severity = finding.Info
		f.Text += "; the broker stopped cleanly and nothing points here or later, so this is left over from an earlier cut"
	}
	switch f.Kind {
	case finding.BadMagic, finding.BadSize, finding.BadPlace, finding.Zeros:
		if f.Severity == finding.Error {
			c.stats.PassedOver++
			c.stats.Damaged++
		}
	}
	if f.To > f.From {
		c.states.histories.AddDamage(f.From)
	}
	if f.To > f.From && len(c.log.damaged) < finding.MaxKept {
		c.log.damaged = append(c.log.damaged, f)
	}
	c.out.report(f)
}

// record compares one record with everything that is derived from it.
func (c *checker) record(r *read.LogRecord) error {
	if c.leftover {
		c.stats.Leftover++
		return nil
	}
	if r.PhysicalOffset > c.stats.LogEnd && len(c.log.blanks) < finding.MaxKept {
		c.log.blanks = append(c.log.blanks, finding.Finding{From: c.stats.LogEnd, To: r.PhysicalOffset})
	}
	c.stats.Records++
	c.stats.LogEnd = r.PhysicalOffset + int64(r.Size)
	if r.Damaged != "" {
		c.stats.Damaged++
		c.stats.WrongCRC++
		c.queues.suspectDamaged(r)
		c.states.histories.AddDamage(r.PhysicalOffset)
		return nil
	}
	c.goodEnd = c.stats.LogEnd
	if derive.StandsForLoss(&r.Record) {
		c.log.addLoss(r.PhysicalOffset, c.stats.LogEnd)
		c.states.histories.AddDamage(r.PhysicalOffset)
		return nil
	}
	if r.Seal != commitlog.Sealed && !read.HasPropertyCRC(&r.Record) {
		c.stats.Unsealed++
	}
	checkFields(r, c.out)
	if r.SysFlag.Queued() {
		c.queuedEnd = c.stats.LogEnd
	}
	c.stats.LastStoreTime = max(c.stats.LastStoreTime, r.StoreTimestamp)
	if unfinished, err := c.checkBatch(r); unfinished || err != nil {
		return err
	}
	unique, keys, err := c.queues.record(r)
	if err != nil {
		return err
	}
	if err := c.index.record(r, unique, keys); err != nil {
		return err
	}
	return c.states.record(r)
}

// isLeftover reports whether a finding marks stale bytes past the end of the log. RocketMQ's recovery truncates the
// log without clearing them. They are stale if the store stopped cleanly and its queues end exactly before them.
func (c *checker) isLeftover(f finding.Finding) bool {
	switch f.Kind {
	case finding.BadMagic, finding.BadSize, finding.BadPlace, finding.BadCRC, finding.Zeros:
		queuesEndWithLog := c.queuedEnd > 0 && c.queuedEnd == c.queues.unitEnd
		if !c.stats.Clean || !queuesEndWithLog {
			return false
		}
		// The marker counts too, because a dropped queue has left no units.
		// A prepared message or a rollback of 3.1 has only a redo unit.
		return f.From >= c.goodEnd && f.From >= c.index.lastOffset && f.From > c.states.lastOffset && f.From >= c.dir.MarkerEnd()
	}
	return false
}

// checkEmptyLog reports an empty log that other structures point into, or that the marker shows to have had records.
func (c *checker) checkEmptyLog(ctx context.Context) {
	if c.stats.Records > 0 {
		return
	}
	if end := max(c.queues.unitEnd, c.indexedUpTo()); !c.log.unread && len(c.log.damaged) == 0 && end > c.stats.LogEnd {
		c.out.report(finding.Finding{
			Kind: finding.EmptyLog, Severity: finding.Error, File: derive.CommitLogDir, From: c.stats.LogEnd, To: end,
			Expected: fmt.Sprintf("records up to %d", end),
			Found:    "no record", Text: fmt.Sprintf("the log is empty, but queues, index or redo log refer to records up to %d%s", end, c.dir.MisplacedLogHint("")),
		})
	} else if f, missing := c.dir.MissingLog(ctx); missing {
		c.out.report(f)
	} else if c.dir.IsFragmentWithoutLog() {
		c.out.report(finding.Finding{
			Kind: finding.EmptyLog, Severity: finding.Warning, File: derive.CommitLogDir,
			Text: "the log is empty, but the other files are only a part of a store" + c.dir.MisplacedLogHint(""),
		})
	}
}
