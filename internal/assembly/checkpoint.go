package assembly

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/lostlog"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/recovery"
)

// Checkpoint is rocketstore.Store.Checkpoint.
func (s *Store) Checkpoint(ctx context.Context) error {
	if err := s.CheckOpenForWriting(); err != nil {
		return err
	}
	unrecorded := s.jobs.RecordFinished(ctx)
	err := s.checkpoints.write(ctx)
	if err == nil && s.progress.Unsaved() {
		err = s.SaveProgress()
	}
	return cmp.Or(err, unrecorded)
}

// checkpointer writes the checkpoint file and the store's marker.
type checkpointer struct {
	store  *Store
	claims derive.Checkpointer

	mu      sync.Mutex          // held during a checkpoint
	last    recovery.Checkpoint // content of the file, unless that is blank
	counter ends.Counter
	units   int64                 // in the marker
	settled *int64                // for the marker
	delays  ownfile.DelayProgress // for the marker

	file      sync.Mutex // held while the file is written; taken after mu
	blank     bool       // the file claims nothing
	suspended int
	resumed   atomic.Int64 // counts the ends of suspensions

	markerMu sync.Mutex      // held while the marker is written; taken after mu
	latest   *ownfile.Marker // the last marker that was written, or tried
	behind   bool            // the file lacks latest
	startsBy int64           // physical offset before which retention may have deleted the log
}

// suspend blanks the checkpoint file. It stays so until a checkpoint that begins after resume. Call resume even after an error.
func (c *checkpointer) suspend() (resume func(), err error) {
	c.file.Lock()
	defer c.file.Unlock()
	c.blank = true
	c.suspended++
	return func() {
		c.file.Lock()
		defer c.file.Unlock()
		c.suspended--
		c.resumed.Add(1)
	}, recovery.WriteCheckpoint(c.store.fsys, recovery.Checkpoint{}, filePerm)
}

// writeFile writes the checkpoint file if it would change, or if the marker is stale. It writes nothing for a checkpoint that overlaps
// a suspension. resumed is the value of c.resumed when the checkpoint began.
func (c *checkpointer) writeFile(next recovery.Checkpoint, resumed int64, staleMarker bool) (written bool, _ error) {
	c.file.Lock()
	defer c.file.Unlock()
	upToDate := next == c.last && !c.blank && !staleMarker
	overlapsSuspension := c.suspended > 0 || c.resumed.Load() != resumed
	if upToDate || overlapsSuspension {
		return false, nil
	}
	if err := c.store.saveState(func() error { return recovery.WriteCheckpoint(c.store.fsys, next, filePerm) }); err != nil {
		return false, err
	}
	c.last, c.blank = next, false
	return true, nil
}

// run writes a checkpoint at each interval until ctx ends.
func (c *checkpointer) run(ctx context.Context) {
	for wait.For(ctx, c.store.opts.CheckpointEvery) {
		if err := c.write(ctx); err != nil && ctx.Err() == nil {
			c.store.opts.Logger.Error("checkpoint not written", "err", err)
		}
	}
}

// write writes a checkpoint in the order that [derive.Checkpointer] explains.
func (c *checkpointer) write(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.store
	resumed := c.resumed.Load()
	offset := s.dispatch.Offset.Load()
	settled, delays := s.settledUpTo(offset), s.verifiedDelays() // positions too, so they are read before the syncs
	claim, err := c.claims.Sync(ctx, offset)
	if err != nil {
		return err
	}
	s.removals.Checkpoint(s.SyncLog)
	// The copies stay, and make no room. So they must not take what deletion needs.
	if err := s.reserve.Do(reserve.Completing, func() error { return s.compactor.Checkpoint(ctx) }); err != nil {
		return err
	}
	if claim.Physic <= 0 && s.writer.EverUncounted() { // the log does not decode a replica's records, but dispatch does
		claim.Physic = max(c.last.Physic, claim.Logics)
	}
	claim.Units = c.countUnits(offset)
	staleMarker := claim.Units != c.units || !delays.Equal(c.delays) // a copy may drop or learn of a queue without a record
	next := c.claims.Advance(derive.Checkpoint(c.last), claim)
	written, err := c.writeFile(recovery.Checkpoint(next), resumed, staleMarker)
	if !written {
		return err
	}
	c.settled, c.delays = &settled, delays
	return s.saveMarker(&claim.Positions)
}

// countUnits returns the value of derive.Positions.Units for a log that is dispatched up to an offset.
func (c *checkpointer) countUnits(offset int64) int64 {
	units, _ := c.counter.Before(c.store.queues, offset, c.store.log.Queue().Written) // 0 stands for unknown
	return units
}

// settledUpTo returns the physical offset from which the next opening must review a log that is dispatched up to an offset.
// The progress of a copy or a member lags, because it arrives apart from the log. Either may also stop within a change.
func (s *Store) settledUpTo(offset int64) int64 {
	if s.Mode().isFed() {
		offset = progress.Recent(offset, s.log.SegmentSize())
	}
	for _, service := range s.services {
		offset = min(offset, service.Settled())
	}
	return offset
}

// verifiedDelays returns the offsets of the delay levels for the marker. Those of a copy or a member may be ahead of its log.
func (s *Store) verifiedDelays() ownfile.DelayProgress {
	if s.Mode().isFed() {
		return ownfile.DelayProgress{}
	}
	return s.delays.Verified()
}

// recordCleanStop makes everything durable and records that in the store's marker.
func (s *Store) recordCleanStop(ctx context.Context) error {
	if err := s.checkpoints.write(ctx); err != nil {
		// The progress and the ends are still worth saving. But no end may be forgotten, because its queue may not be synced.
		return errors.Join(err, s.SaveProgress(), s.saveEnds())
	}
	s.ends.Forget(s.queues)
	if err := errors.Join(s.SaveProgress(), s.saveEnds()); err != nil {
		return err
	}
	mark, err := derive.IndexMark(s.index) // the checkpoint has synced it
	if err != nil {
		return err
	}
	_, end := s.log.Bounds()
	h := s.checkpoints.claims.Positions(end)
	h.LogEnd, h.LastRecord, h.Index = end, s.lastRecord(), mark
	h.Fingerprint = recovery.Fingerprint(s.queues, s.index, s.tx)
	s.checkpoints.settled, s.checkpoints.delays = new(s.settledUpTo(end)), s.verifiedDelays()
	if err := s.saveMarker(h); err != nil {
		return err
	}
	return s.postponed.RunThrough(postponed.Marker)
}

// lastRecord returns the physical offset of the log's last record, or -1.
func (s *Store) lastRecord() int64 {
	if at := s.dispatch.Live.Last(); at >= 0 {
		return at
	}
	return s.report.LastRecord
}

// saveMarker writes the store's marker: its shape, and the positions h of a checkpoint or clean stop.
func (s *Store) saveMarker(h *derive.Positions) error {
	m := &ownfile.Marker{
		Dialect: s.dialect.Name, Since55: s.dialect.IndexesTags, SegmentSize: s.shape.segment, QueueSegmentSize: s.shape.queueSegment,
		IndexSlots: s.shape.indexSlots, IndexEntries: s.shape.indexEntries, TransactionEngine: s.shape.engine.String(), DelayLevels: s.shape.delayLevels,
		RecordCRC: s.shape.recordCRC, Log: s.logPlaces(), CompactionLogSize: s.shape.compaction.Log, CompactionQueueSize: s.shape.compaction.Units,
	}
	m.HasCatalog, m.DelayProgress = s.hasCatalog(), s.checkpoints.delays
	if s.tx != nil {
		m.StateSegmentSize, m.RedoSegmentSize = s.shape.stateSegment, s.shape.redoSegment
	}
	s.checkpoints.units = h.Units
	m.Clean = derive.StopOf(s.fsys, h, recovery.GapsFingerprint(s.log), s.checkpoints.settled)
	s.checkpoints.markerMu.Lock()
	defer s.checkpoints.markerMu.Unlock()
	if err := s.writeMarker(m); err != nil {
		return err
	}
	if h.Dispatched > 0 && !s.checkpoints.behind {
		_ = lostlog.Unmark(s.fsys) // the marker says the same now
	}
	return nil
}
