package rocketstore

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service/inside"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Open opens the store in dir, or creates one. Unless it is read-only, it takes the writer's lock and recovers.
//
// These errors leave the store unchanged:
//   - [ErrLocked]: another writer has the directory, and has not closed it within [Options].LockWait;
//   - [ErrOptions]: an option is invalid, or contradicts the store;
//   - a [*recovery.RefusedError]: damage needs a decision; see [Options].Recovery;
//   - a [*mappedfile.CorruptError] for a file of the wrong type or length, or a missing directory of the log.
func Open(dir string, o *Options) (*Store, error) { return OpenContext(context.Background(), dir, o) }

// OpenContext is Open with a context that can end the wait for the lock, and cancel recovery. The next Open completes a
// cancelled recovery.
func OpenContext(ctx context.Context, dir string, o *Options) (*Store, error) {
	opts, err := o.withDefaults()
	if err != nil {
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
	s.lock, s.ownFS = d.Lock, d.OwnFS
	return s, nil
}

// openDir opens the directory. Unless the store is read-only, it takes the writer's lock.
func (s *opener) openDir(ctx context.Context) (*storedir.Dir, error) {
	place := s.opts.place(s.dir)
	if s.opts.ReadOnly {
		return place.Open(true)
	}
	return storedir.Waiter{Place: place, Wait: s.opts.LockWait, Logger: s.opts.Logger}.Lock(ctx, s.checkPlaces)
}

// openInAttempts opens the store, and tries again after the failures that have a way out. The caller holds the lock throughout,
// so no waiting writer gets between two attempts.
func openInAttempts(ctx context.Context, next func(*attempt) *opener) (*Store, error) {
	try := attempt{obeysMarker: inside.ObeysMarker(ctx)}
	first := next(&try)
	s, err := first.openStore(ctx)
	if try.collected {
		s, err = next(&try).openStore(ctx)
	}
	if errors.Is(err, ErrDiskFull) && errors.Is(err, mappedfile.ErrFault) {
		// A full copy-on-write disk cannot repair the last index file in place. Rebuilding it frees its space first.
		try.ignoreIndexMark = true
		s, err = next(&try).openStore(ctx)
	}
	if errors.Is(err, ErrDiskFull) && !first.opts.ReadOnly {
		try.useReserve = true
		return next(&try).openStore(ctx)
	}
	return s, err
}

// attempt is what one try to open a store leaves for the next.
type attempt struct {
	ignoreIndexMark bool // rebuild the last index file instead of keeping what the marker proves
	useReserve      bool // give up the reserve before recovery
	collected       bool // see collectOldFailures
	obeysMarker     bool // see inside.ObeyMarker
}

func newOpener(dir string, opts Options, newRole func(*Store) role, try *attempt) *opener {
	s := &opener{Store: &Store{opts: opts, inherited: map[*consumequeue.Queue]bool{}}, attempt: try}
	if opts.FS == nil {
		s.dir = dir
	}
	s.role = newRole(s.Store)
	return s
}

// openStore makes one attempt. After an error, the files in the directory are closed again.
func (s *opener) openStore(ctx context.Context) (*Store, error) {
	err := s.open(ctx)
	if err != nil {
		return nil, errors.Join(err, s.release())
	}
	return s.Store, nil
}

// Plan returns what opening dir for writing would do, and the files that would change. It changes nothing, and takes no lock.
func Plan(ctx context.Context, dir string, o *Options) (*recovery.Decision, []recovery.Change, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, nil, err
	}
	opts.ReadOnly = false // so that a store that can only be read is refused
	home, err := opts.place(dir).Open(true)
	if err != nil {
		return nil, nil, err
	}
	s := newOpener(dir, opts, newLoneRole, &attempt{})
	s.fsys, s.logDir, s.ownFS = home.FS, home.Log, home.OwnFS
	defer func() { _ = s.release() }() // nothing was written
	if err := s.checkPlaces(s.fsys); err != nil {
		return nil, nil, err
	}
	if err := s.identify(); err != nil {
		return nil, nil, err
	}
	if err := s.loadConfig(); err != nil {
		return nil, nil, err
	}
	s.opts.ReadOnly, s.opts.Recovery.Foresee = true, true
	parts, err := s.openParts()
	if err != nil {
		return nil, nil, err
	}
	d, err := recovery.Plan(ctx, parts, &s.opts.Recovery)
	if err != nil {
		return nil, nil, err
	}
	d.Warnings = append(d.Warnings, s.warnings...)
	changes, err := d.Changes(ctx, parts)
	return d, changes, err
}

// opener is a store that is being opened, with the state that only opening needs.
type opener struct {
	*Store
	warnings     []recovery.Warning // from loading config/
	lastStop     *config.CleanStop  // from the marker, or nil
	noCheckpoint bool               // the file is missing, damaged or blank
	mayHaveLost  bool               // see trackLosses
	lostLog      int64              // where the log ended, if all of it is gone
	*attempt
}

// open runs the steps of opening. After an error the caller releases the files.
func (s *opener) open(ctx context.Context) error {
	if err := s.identify(); err != nil {
		return err
	}
	if err := s.loadConfig(); err != nil {
		return err
	}
	parts, err := s.openParts()
	if err != nil {
		return err
	}
	s.createRetention()
	if s.opts.ReadOnly {
		return s.adopt(ctx, parts)
	}
	s.reserve = reserve.Open(s.fsys, s.log.Queue(), reserve.SizeFor(s.shape.segment, s.opts.Sparse), s.opts.Logger)
	if s.useReserve {
		s.reserve.GiveUp()
	}
	if err := s.runRecovery(ctx, parts); err != nil {
		if parts.Unclean && !s.collected {
			s.collected = s.collectOldFailures(ctx, err)
		}
		return err
	}
	s.reserve.Check()
	if s.report.LogEnd > 0 && !s.opts.HoldDelayed { // an empty store and a tool wait for the first put
		_ = s.reserve.Admit() // a full disk must still open
	}
	s.logLosses()
	s.startBackground()
	return nil
}

// lossKinds are the warnings of recovery after which a consumer misses a message. An ordinary kill leaves none of them.
var lossKinds = []string{
	recovery.KindLostPages, recovery.KindLost, recovery.KindMissing, recovery.KindCut, recovery.KindSkipped, recovery.KindHidden,
	recovery.KindOffsetTwice, recovery.KindUnsafeTopic, recovery.KindNoPrepared, recovery.KindOtherEngine, recovery.KindNotRead, recovery.KindGone,
}

// logLosses tells a program that does not read [Store.Report].
func (s *opener) logLosses() {
	for _, w := range s.report.Warnings {
		if slices.Contains(lossKinds, w.Kind) {
			s.opts.Logger.Error("some messages are lost or cannot be served; Store.Report lists all warnings", "kind", w.Kind, "file", w.File, "text", w.Text)
			return
		}
	}
}

// absenceKinds are the refusals of recovery for missing files. Without a warning, a read-only store would pass for complete.
var absenceKinds = []string{recovery.KindEmptyLog, recovery.KindMissing, recovery.KindNoFolder}

// adopt prepares the files for reading as they are.
func (s *opener) adopt(ctx context.Context, parts *recovery.Parts) error {
	d, err := recovery.Plan(ctx, parts, &s.opts.Recovery)
	if err != nil {
		return err
	}
	s.report = &d.Report
	if err := recovery.Adopt(parts, d); err != nil {
		return err
	}
	s.trackLosses()
	s.restartDeleted()
	if r := d.Refused; r != nil && slices.Contains(absenceKinds, r.Kind) {
		s.warnings = append(s.warnings, recovery.Warning{Kind: r.Kind, File: r.File, Text: r.Text, Refused: r})
	}
	s.report.Warnings = append(s.report.Warnings, s.warnings...)
	s.dispatch = dispatch.New(parts, nil, d.LogEnd, s.opts.Logger)
	s.reader = reader.New(parts, &s.dispatch.Offset)
	s.createWriter()
	if err := s.adoptEnds(); err != nil {
		return err
	}
	if err := s.createServices(); err != nil {
		return err
	}
	if err := s.progress.Replay(s.lastStop, s.batches.CatchUp); err != nil {
		return err
	}
	if err := s.adoptEnds(); err != nil { // again, with the archives and the offsets of batches
		return err
	}
	return s.services.review(ctx, s.unsettled())
}

// runRecovery repairs the files and prepares them for writing.
func (s *opener) runRecovery(ctx context.Context, parts *recovery.Parts) error {
	report, live, err := recovery.Run(ctx, parts, &s.opts.Recovery)
	s.report = report
	if err != nil {
		return err
	}
	s.trackLosses()
	s.restartDeleted()
	if s.warned(recovery.KindTakenBack) {
		for _, t := range s.opts.Tables { // a topic may be compacted again
			if _, err := config.Load[mappedfile.File](s.fsys, t); err != nil {
				return err
			}
		}
	}
	s.report.Warnings = append(s.report.Warnings, s.warnings...)
	s.dispatch = dispatch.New(parts, live, live.Offset(), s.opts.Logger)
	s.dispatch.Reserve = s.reserve
	s.reader = reader.New(parts, &s.dispatch.Offset)
	claims := derive.Checkpointer{Log: s.log, Index: s.index, Tx: s.tx, Dialect: s.dialect, Live: live}
	s.checkpoints = &checkpointer{store: s.Store, claims: claims, last: parts.Checkpoint}
	settledIsSaved := s.lastStop != nil && s.lastStop.Settled != nil
	if settledIsSaved || !report.Unclean { // see progress.Tables.Replay
		s.checkpoints.settled = new(min(s.unsettled(), report.LogEnd))
	}
	s.chooseLevels()
	s.createWriter()
	// Recovery has synced what it replayed, so the marker may claim it.
	begun := claims.Positions(live.Offset())
	if begun.Index, err = s.resumedMark(parts.Hint); err != nil {
		return err
	}
	if err := s.makeLogDirs(); err != nil {
		return err
	}
	if err := s.role.resume(s); err != nil {
		return err
	}
	begun.Units = s.checkpoints.countUnits(live.Offset())
	// Write the marker first: without it, the folders of a state table would identify the store as 3.1.
	if err := s.saveMarker(begun); err != nil {
		return err
	}
	if err := s.makeStateDirs(); err != nil {
		return err
	}
	if err := s.createServices(); err != nil {
		return err
	}
	if err := s.progress.Replay(s.lastStop, s.batches.Resume); err != nil {
		return err
	}
	if err := s.services.review(ctx, s.unsettled()); err != nil {
		return err
	}
	if s.writer.Propose != nil { // a member gets batches that it has not committed
		s.progress.SignNext()
	}
	if s.replayPostponed() {
		s.writer.Recount()
		if s.queues.Lookup(names.BatchTopic, batchlog.HeadQueue) != nil {
			s.dispatch.Visibility.HideUpTo(report.LogEnd)
		}
	} else {
		s.delays.LowerProgress()
	}
	if err := s.role.resume(s); err != nil { // again, with the archives and the offsets of batches
		return err
	}
	s.reserve.Check()                                   // the copies must not take what recovery has left of it
	if err := s.compactor.Checkpoint(ctx); err != nil { // a full disk must still open
		s.opts.Logger.Warn("compaction logs are not up to date", "err", err)
	}
	return s.saveLoweredProgress()
}

// unsettled returns the physical offset from which the services must review the log.
func (s *opener) unsettled() int64 {
	o := progress.Opening{Stop: s.lastStop, Unclean: s.report.Unclean, NoCheckpoint: s.noCheckpoint, Skipped: s.warned(recovery.KindSkipped)}
	return o.Unsettled(s.report.LogEnd, s.log.SegmentSize())
}

func (s *opener) warned(kind string) bool {
	return slices.ContainsFunc(s.report.Warnings, func(w recovery.Warning) bool { return w.Kind == kind })
}

// createWriter builds the way into the log, after recovery.
func (s *opener) createWriter() {
	s.chooseEncoding()
	s.writer = &write.Writer{
		FS: s.fsys, Log: s.log, Queues: s.queues, Tx: s.tx, Encoder: s.encoder, Dispatch: s.dispatch, Progress: s.progress,
		Reserve: s.reserve, Size: &s.retention.Size, Logger: s.opts.Logger,
	}
	s.maxMessageSize.Store(s.opts.MaxMessageSize)
	s.role.configure(s.writer)
}

// replayPostponed reports whether a full disk has stopped the replay. The rest is dispatched when there is room.
func (s *opener) replayPostponed() bool {
	_, end := s.log.Bounds()
	return s.dispatch.Live.Offset() < end
}

// saveLoweredProgress saves the progress if opening has lowered it. After a crash, the old progress would hide the
// messages that take those queue offsets. A full disk must still open, so there the first put saves it.
func (s *opener) saveLoweredProgress() error {
	if !s.progress.Unsaved() {
		return nil
	}
	return s.saveOrPostponeProgress()
}

// resumedMark returns the mark of the last index file for the store's marker. After a trusted clean stop it reuses the
// old mark instead of reading the file.
func (s *opener) resumedMark(h *recovery.Hint) (*index.Mark, error) {
	if s.index != nil && s.report.Trusted {
		s.index.Resume(h.Index)
		return h.Index, nil
	}
	return derive.IndexMark(s.index)
}

// startBackground starts the goroutines of a writable store.
func (s *Store) startBackground() {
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
