package assembly

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/lostlog"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/recovery"
)

// recoverFiles opens the files and repairs them. A read-only store does that in memory.
func (s *opener) recoverFiles(ctx context.Context) error {
	if err := s.openParts(); err != nil {
		return err
	}
	s.createRetention()
	repair := s.runRecovery
	if s.Mode().OnlyReads() {
		repair = s.adopt
	}
	if err := repair(ctx); err != nil {
		return err
	}
	s.reader = reader.New(s.parts, s.kept, &s.dispatch.Offset)
	s.createWriter()
	s.trackLosses()
	s.restartDeleted()
	s.completeReport()
	return nil
}

// absenceKinds are the refusals of recovery for missing files. Without a warning, a read-only store would pass for complete.
var absenceKinds = []string{kinds.EmptyLog, kinds.Missing, kinds.NoFolder}

// adopt prepares the files for reading as they are.
func (s *opener) adopt(ctx context.Context) error {
	d, err := recovery.Plan(ctx, s.parts, &s.opts.Recovery)
	if err != nil {
		return err
	}
	s.report, s.refused = &d.Report, d.Refused != nil
	if err := recovery.Adopt(s.parts, d); err != nil {
		return err
	}
	if r := d.Refused; r != nil && slices.Contains(absenceKinds, r.Kind) {
		s.warnings = append(s.warnings, recovery.Warning{Kind: r.Kind, File: r.File, Text: r.Text, Refused: r})
	}
	s.dispatch = dispatch.New(s.parts, nil, d.LogEnd, s.opts.Logger)
	return nil
}

// runRecovery repairs the files and prepares them for writing.
func (s *opener) runRecovery(ctx context.Context) error {
	if refused := s.refuseWithoutTiered(); refused != nil {
		return refused
	}
	s.reserve = reserve.Open(s.fsys, s.log.Queue(), reserve.SizeFor(s.shape.segment, s.opts.Sparse), s.opts.Logger)
	if s.useReserve {
		s.reserve.GiveUp()
	}
	report, live, err := recovery.Run(ctx, s.parts, &s.opts.Recovery)
	if err != nil {
		if s.parts.Unclean && !s.collected {
			s.collected = s.collectOldFailures(ctx, err)
		}
		return err
	}
	s.report = report
	if s.warned(kinds.TakenBack) {
		for _, t := range s.opts.Tables { // a topic may be compacted again
			if _, err := config.Load(s.fsys, t); err != nil {
				return err
			}
		}
	}
	s.dispatch = dispatch.New(s.parts, live, live.Offset(), s.opts.Logger)
	s.dispatch.Reserve = s.reserve
	claims := derive.Checkpointer{Log: s.log, Index: s.index, Tx: (*derive.Transactions)(s.tx), Dialect: s.dialect, Live: live}
	s.checkpoints = &checkpointer{store: s.Store, claims: claims, last: s.parts.Checkpoint, delays: s.delayHistory.Marker}
	settledIsSaved := s.lastStop != nil && s.lastStop.Settled != nil
	if settledIsSaved || !report.Unclean { // see progress.Tables.Replay
		s.checkpoints.settled = new(min(s.unsettled(), report.LogEnd))
	}
	s.chooseLevels()
	return s.makeLogDirs()
}

// createWriter builds the way into the log.
func (s *opener) createWriter() {
	s.chooseEncoding()
	s.postponed.Work = [...]func() error{
		postponed.Marker:   s.savePostponedMarker,
		postponed.Groups:   s.reviewGroups,
		postponed.Ends:     s.saveEnds,
		postponed.Progress: s.SaveOffsets,
		postponed.Fillers:  s.finishEnds,
	}
	s.progress.Postponed = &s.postponed
	s.writer = &write.Writer{
		Topics: s.retention,
		Log:    s.log, Queues: s.queues, Tx: s.tx, Encoder: s.encoder, Dispatch: s.dispatch, Progress: s.progress,
		Reserve: s.reserve, Size: &s.retention.Size, Postponed: &s.postponed, Logger: s.opts.Logger, MakesRoom: s.deletesKeys,
		Begun: func() { lostlog.MarkBegun(s.fsys) },
	}
	s.writer.Empty.Store(s.report.LogEnd == s.report.LogStart)
	s.maxMessageSize.Store(s.opts.MaxMessageSize)
	s.encoder.MaxRun, s.encoder.MaxBatch = s.shape.segment-commitlog.BlankSize, batchlog.MaxBytes
	if s.Mode().isMember() {
		s.encoder.MaxRun, s.encoder.MaxBatch = min(s.encoder.MaxRun, maxReplicatedRun), maxReplicatedRun
		s.writer.Propose = s.member.propose
	}
}

// replayPostponed reports whether a full disk has stopped the replay. The rest is dispatched when there is room.
func (s *opener) replayPostponed() bool {
	_, end := s.log.Bounds()
	return !s.Mode().OnlyReads() && s.dispatch.Live.Offset() < end
}

// markOpen replaces the marker of the last stop. Recovery has synced what it replayed, so the new marker may claim that.
func (s *opener) markOpen() (err error) {
	if s.Mode().OnlyReads() {
		return nil
	}
	begun := s.checkpoints.claims.Positions(s.dispatch.Live.Offset())
	begun.Units = s.checkpoints.countUnits(begun.Dispatched)
	if begun.Index, err = s.resumedMark(s.parts.Hint); err != nil {
		return err
	}
	if err := s.saveMarker(begun); err != nil || s.tx == nil {
		return err
	}
	return derive.MakeStateDirs(s.fsys, dirPerm) // without the marker, these folders would identify the store as 3.1
}

// resumedMark returns the mark of the last index file for the store's marker. After a trusted clean stop it reuses the
// old mark instead of reading the file.
func (s *opener) resumedMark(h *derive.Positions) (*index.Mark, error) {
	if s.index != nil && s.report.Trusted {
		s.index.Resume(h.Index)
		return h.Index, nil
	}
	return derive.IndexMark(s.index)
}
