package assembly

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

// Opening
//
// Opening turns a directory in any state into a store that can take a put. The state may be that of a clean stop, of a crash, of
// RocketMQ, or of an opening that was itself interrupted. The disk may be full. Each step needs what the earlier ones have found,
// and runs once:
//
//  1. Lock. No other writer gets in from here on.
//  2. Identify: find the dialect and the file sizes, and read config/. Nothing is written, so a wrong option does no harm.
//  3. Recover: cut the log's torn end, and bring the queues and the index up to it; see package recovery.
//  4. Load the ends: each queue continues where the table of package ends says. The marker then records the store as open.
//  5. Create the services. The archives and the offsets of atomic batches are known only now.
//  6. Review: compare what config/ says with what the log has. Groups, deliveries and transactions may be ahead of it, or behind.
//  7. Start the goroutines.
//
// # Invariants
//
//   - A refusal comes before the first write.
//   - The abort file exists before the log or a derived file changes, so an interrupted opening is recovered like a crash.
//   - No step appends a record. What a full disk has no room for is left to the first put; see package postponed.
//   - A read-only store takes the same steps in memory, apart from 1 and 7. So it answers as a writer would.
//
// # Example
//
// A power cut leaves a queue with 12 units, of which the log has 10 messages. A group has read up to 15. Step 3 enters 12 in the
// table, and cuts two units. Step 4 makes the queue continue at 12, and gives RocketMQ two fillers. Step 6 finds the group, and
// moves the end to 15. The next message gets offset 15, and the group receives it.
//
// # A simpler design that fails
//
// Step 4 could wait for the groups, and settle each end at once. But a group's offset may lie in the trailer of a batch, which only
// a service can read. And that service needs queues that begin and end at their true offsets.

// Open is rocketstore.OpenContext.
func Open(ctx context.Context, dir string, o *Options) (*Store, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	defer badnews.Flush(opts.Logger)
	if !opts.Mode.isMember() { // a member gets its messages from its group
		start := offsite.Start{Backup: opts.Backup, Waiter: opts.waiter(dir)}
		if err := start.Prepare(ctx); err != nil {
			return nil, err
		}
	}
	d, err := newOpener(dir, opts, nil).openDir(ctx)
	if err != nil {
		return nil, err
	}
	s, err := openInAttempts(ctx, func(try *attempt) *opener {
		s := newOpener(dir, opts, try)
		s.fsys, s.logDir = d.FS, d.Log
		return s
	})
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	s.home = d
	return s, nil
}

// openDir opens the directory. Unless the store is read-only, it takes the writer's lock.
func (s *opener) openDir(ctx context.Context) (*storedir.Dir, error) {
	w := s.opts.waiter(s.dir)
	if s.Mode().OnlyReads() {
		return w.Open(true)
	}
	return w.Lock(ctx, s.checkPlaces)
}

func (o *Options) waiter(dir string) storedir.Waiter {
	return storedir.Waiter{Place: o.place(dir), Wait: o.LockWait, Logger: o.Logger}
}

// opener is a store that is being opened, with the state that only opening needs.
type opener struct {
	*Store
	*attempt
	parts        *recovery.Parts
	warnings     []recovery.Warning // from loading config/
	lastStop     *ownfile.CleanStop // from the marker, or nil
	delayHistory delays.History
	noCheckpoint bool // the file is missing, damaged or blank
	refused      bool // the store is read-only, and a writer would be refused
}

func newOpener(dir string, opts Options, try *attempt) *opener {
	s := &opener{Store: &Store{opts: opts}, attempt: try}
	if opts.FS == nil {
		s.dir = dir
	}
	s.setMode(opts.Mode)
	if opts.Mode.isMember() {
		s.member = &member{Replicator: opts.Group, terms: make(chan func(context.Context))}
	}
	return s
}

// open runs the steps after the lock. After an error the caller releases the files.
func (s *opener) open(ctx context.Context) error {
	if err := s.identify(); err != nil {
		return err
	}
	if err := s.recoverFiles(ctx); err != nil {
		return err
	}
	if err := s.loadEnds(); err != nil {
		return err
	}
	if err := s.markOpen(); err != nil {
		return err
	}
	s.tidyKept()
	if err := s.createServices(); err != nil {
		return err
	}
	if err := s.review(ctx); err != nil {
		return err
	}
	s.start()
	return nil
}

// identify finds out what the directory holds, and checks the options against it.
func (s *opener) identify() error {
	if restoring, _ := safefile.Exists(s.fsys, layout.Restore); restoring { // checkPlaces refuses only a writer
		return derive.ErrRestoreUnfinished
	}
	if err := s.chooseShape(); err != nil {
		return err
	}
	if err := s.loadConfig(); err != nil {
		return err
	}
	return s.openKept()
}

// review brings the progress of groups and services in line with the log.
func (s *opener) review(ctx context.Context) error {
	if err := s.reviewEnds(); err != nil {
		return err
	}
	s.reviewMissed()
	if err := s.services.review(ctx, s.unsettled()); err != nil {
		return err
	}
	if err := s.verifyDelays(ctx); err != nil || s.Mode().OnlyReads() {
		return err
	}
	if s.Mode().isMember() { // a member gets batches that it has not committed
		s.progress.SignNext()
	}
	if s.replayPostponed() {
		s.writer.Recount()
		if s.queues.Lookup(names.BatchTopic, batchlog.HeadQueue) != nil {
			s.dispatch.Visibility.HideUpTo(s.report.LogEnd)
		}
	} else {
		s.delays.LowerProgress()
	}
	s.reserve.Check()                                   // the copies must not take what recovery has left of it
	if err := s.compactor.Checkpoint(ctx); err != nil { // a full disk must still open
		s.opts.Logger.Warn("compaction logs are not up to date", "err", err)
	}
	if !s.progress.Unsaved() {
		return nil
	}
	return s.SaveOrPostponeProgress() // after a crash, the old progress would hide the messages that take those queue offsets
}

// verifyDelays holds the progress of the delay levels against the log, and reports what was wrong.
func (s *opener) verifyDelays(ctx context.Context) error {
	if s.refused { // the queues are not recovered
		return nil
	}
	found, err := s.delays.Verify(ctx)
	for _, d := range found {
		w := recovery.Warning{Kind: kinds.DelayProgress, File: layout.DelayOffsets}
		w.Text = fmt.Sprintf("the log does not confirm the saved progress of delay level %d: %v; the level continues at %d", d.Level, d, s.progress.Delay(d.Level).Offset)
		if d.Unsure() {
			w.Kind = kinds.DelayUnknown
		}
		s.report.Warnings = append(s.report.Warnings, w)
	}
	return err
}

// unsettled returns the physical offset from which the services must review the log.
func (s *opener) unsettled() int64 {
	o := progress.Opening{Stop: s.lastStop, Unclean: s.report.Unclean, NoCheckpoint: s.noCheckpoint, Skipped: s.warned(kinds.Skipped)}
	return o.Unsettled(s.report.LogEnd, s.log.SegmentSize())
}

// start starts the goroutines of a writable store.
func (s *Store) start() {
	if s.Mode().OnlyReads() {
		return
	}
	s.reserve.Check()
	if s.report.LogEnd > 0 && !s.Mode().Holds() { // an empty store and a tool wait for the first put
		_ = s.reserve.Admit() // a full disk must still open
	}
	s.logWarnings()
	ctx, cancel := context.WithCancel(context.Background())
	s.stop = cancel
	s.log.Start()
	s.dispatch.Connect(s.opts.Queued)
	s.background.Go(func() { s.dispatch.Run(ctx) })
	s.background.Go(func() { s.checkpoints.run(ctx) })
	s.background.Go(func() { s.watchLog(ctx) })
	if s.Mode().isMember() {
		s.startMember(ctx)
	} else {
		s.jobs.Begin(ctx)
		s.background.Go(func() { s.services.lead(ctx) })
	}
	if s.Mode() != Writer { // a writer's delivery saves the progress
		s.background.Go(func() { s.progress.SaveChanges(ctx, s.SaveProgress, s.opts.Logger) })
	}
	s.background.Go(func() { s.compactor.Run(ctx) })
	s.retention.ArmSizeWatch(true)
	s.background.Go(func() { s.retention.Run(ctx) })
}
