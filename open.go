package rocketstore

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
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

// Open opens the store in dir, or creates one. Unless it is read-only, it takes the writer's lock and recovers.
//
// These errors leave the store unchanged:
//   - [ErrLocked]: another writer has the directory, and has not closed it within [Options].LockWait;
//   - [ErrOptions]: an option is invalid, or contradicts the store;
//   - a [*recovery.RefusedError]: damage or a missing log needs a decision, see [Options].Recovery; or tiered storage is not
//     found, see [Options].TieredDir;
//   - backup.ErrOtherStore: the directory has no record, but [Options].Backup has some;
//   - a [*mappedfile.CorruptError] for a file of the wrong type or length, or a missing directory of the log.
func Open(dir string, o *Options) (*Store, error) { return OpenContext(context.Background(), dir, o) }

// OpenContext is Open with a context that can end the wait for the lock, and cancel recovery. The next Open completes a
// cancelled recovery. The same holds for the restore of a backup with RestoreIfEmpty, and its wait for the bucket.
func OpenContext(ctx context.Context, dir string, o *Options) (*Store, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	start := offsite.Start{Backup: opts.Backup, Waiter: opts.waiter(dir)}
	err = start.Prepare(ctx)
	if err != nil {
		badnews.Flush(opts.Logger)
		return nil, err
	}
	return openWith(ctx, dir, opts, newLoneRole)
}

// openWith opens a store in the role that newRole returns.
func openWith(ctx context.Context, dir string, opts Options, newRole func(*Store) role) (*Store, error) {
	defer badnews.Flush(opts.Logger)
	d, err := newOpener(dir, opts, newRole, nil).openDir(ctx)
	if err != nil {
		return nil, err
	}
	s, err := openInAttempts(ctx, func(try *attempt) *opener {
		s := newOpener(dir, opts, newRole, try)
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
	if s.opts.ReadOnly {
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
	lastStop     *config.CleanStop  // from the marker, or nil
	noCheckpoint bool               // the file is missing, damaged or blank
	refused      bool               // the store is read-only, and a writer would be refused
}

func newOpener(dir string, opts Options, newRole func(*Store) role, try *attempt) *opener {
	s := &opener{Store: &Store{opts: opts}, attempt: try}
	if opts.FS == nil {
		s.dir = dir
	}
	s.role = newRole(s.Store)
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
	return s.loadConfig()
}

// review brings the progress of groups and services in line with the log.
func (s *opener) review(ctx context.Context) error {
	if err := s.reviewEnds(); err != nil {
		return err
	}
	s.reviewMissed()
	if err := s.services.review(ctx, s.unsettled()); err != nil || s.opts.ReadOnly {
		return err
	}
	if s.writer.Propose != nil { // a member gets batches that it has not committed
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
	return s.saveOrPostponeProgress() // after a crash, the old progress would hide the messages that take those queue offsets
}

// unsettled returns the physical offset from which the services must review the log.
func (s *opener) unsettled() int64 {
	o := progress.Opening{Stop: s.lastStop, Unclean: s.report.Unclean, NoCheckpoint: s.noCheckpoint, Skipped: s.warned(recovery.KindSkipped)}
	return o.Unsettled(s.report.LogEnd, s.log.SegmentSize())
}

// start starts the goroutines of a writable store.
func (s *Store) start() {
	if s.opts.ReadOnly {
		return
	}
	s.reserve.Check()
	if s.report.LogEnd > 0 && !s.opts.HoldDelayed { // an empty store and a tool wait for the first put
		_ = s.reserve.Admit() // a full disk must still open
	}
	s.logWarnings()
	ctx, cancel := context.WithCancel(context.Background())
	s.stop = cancel
	s.log.Start()
	var queued func(derive.Placement)
	if s.opts.Queued != nil {
		queued = func(p derive.Placement) {
			s.opts.Queued(QueuedUnit{p.Topic, p.QueueID, p.QueueOffset, p.Unit.TagsCode})
		}
	}
	s.dispatch.Connect(queued)
	s.background.Go(func() { s.dispatch.Run(ctx) })
	s.background.Go(func() { s.checkpoints.run(ctx) })
	s.background.Go(func() { s.watchLog(ctx) })
	s.role.start(ctx)
	s.background.Go(func() { s.compactor.Run(ctx) })
	s.retention.ArmSizeWatch(true)
	s.background.Go(func() { s.retention.Run(ctx) })
}
