package recovery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Session keeps a directory recoverable while a program appends to its log, from [Start] to [Session.Close]. It is for programs
// that use the format packages without a Store. Its methods may be called from many goroutines, also during appends and reads.
type Session struct {
	parts  *Parts
	report *Report

	mu      sync.Mutex
	live    *Dispatcher // nil after Close
	marker  *ownfile.Marker
	counter ends.Counter
}

// Start is for a program that goes on to append, while [Run] only recovers. It recovers a directory, or begins a new one, and
// starts the log's background sync. The caller locks [LockFile], opens the parts in their usual folders, and sets the fields of p
// up to Derive. After an error, the caller calls [Parts.Close].
//
// Start changes nothing if it returns a [*RefusedError], or if the parts contradict the directory's dialect or file sizes.
// It also refuses what only a Store can continue: removals, compacted topics, a log in other directories and a group's member.
func Start(ctx context.Context, p *Parts, o *Options) (*Session, error) {
	if !p.complete() {
		return nil, errors.New("the parts need FS, Log, Queues and Derive, and a Tx needs both States and Redo")
	}
	marker, err := p.loadMarker()
	if err != nil {
		return nil, err
	}
	levels := p.Derive.Levels
	if err := p.loadStop(marker, o.withDefaults().DelayLevels); err != nil {
		return nil, err
	}
	s := &Session{parts: p, marker: marker}
	s.report, s.live, err = Run(ctx, p, o)
	if err != nil {
		return nil, err
	}
	p.Derive.Levels, marker.DelayLevels = levels, levels.String() // the replay has used those of the stored messages
	if err := s.begin(ctx); err != nil {
		s.live.Close()
		return nil, err
	}
	p.Log.Start()
	return s, nil
}

// complete reports whether the caller has set the parts that Start needs.
func (p *Parts) complete() bool {
	if p.FS == nil || p.Log == nil || p.Queues == nil || p.Derive == nil {
		return false
	}
	if p.Tx == nil {
		return true
	}
	return p.Tx.States != nil && p.Tx.Redo != nil
}

// begin replaces the marker of the last stop, before the first append.
func (s *Session) begin(ctx context.Context) error {
	p := s.parts
	if _, end := p.Log.Bounds(); s.live.Offset() < end { // the queues would give out their offsets twice
		return fmt.Errorf("the replay stopped at %d of %d; make room and start again: %w", s.live.Offset(), end, syscall.ENOSPC)
	}
	if err := p.resumeEnds(s.report); err != nil {
		return err
	}
	if s.marker.RecordCRC {
		p.Log.CheckPropertyCRC()
	}
	if p.Index != nil && s.report.Trusted {
		p.Index.Resume(p.Hint.Index)
	}
	if err := s.checkpoint(ctx, false); err != nil || p.Tx == nil {
		return err
	}
	return derive.MakeStateDirs(p.FS, dirPerm)
}

// Report returns what recovery found and did.
func (s *Session) Report() *Report { return s.report }

// Dispatch adds the log's new records to the queues, the index and the transaction files. It can be called again after an error.
// Call it after appends, or whenever the log's Grown channel signals.
func (s *Session) Dispatch(ctx context.Context) error {
	return s.whileOpen(func() error { return s.live.CatchUp(ctx) })
}

// Checkpoint makes the log and all that was dispatched durable, and records how far that reaches. This shortens the next recovery.
// Dispatch waits meanwhile.
func (s *Session) Checkpoint(ctx context.Context) error {
	return s.whileOpen(func() error { return s.checkpoint(ctx, false) })
}

func (s *Session) whileOpen(f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.live == nil {
		return mappedfile.ErrClosed
	}
	return f()
}

// Close refuses further appends, dispatches the rest, closes the parts and records a clean stop. After an error the parts are
// closed too, and the next start recovers. A second call does nothing. The caller then releases the lock.
func (s *Session) Close(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.live == nil {
		return nil
	}
	_, err := derive.FinishLog(s.parts.Log)
	if err == nil {
		err = s.live.CatchUp(ctx)
	}
	if err == nil {
		err = s.checkpoint(ctx, true)
	}
	s.live.Close()
	s.live = nil
	if err := errors.Join(err, s.parts.Close()); err != nil {
		return err
	}
	return MarkClosed(s.parts.FS)
}

// checkpoint writes a checkpoint in the order that [derive.Checkpointer] explains. last is true at a clean stop.
func (s *Session) checkpoint(ctx context.Context, last bool) error {
	p, c := s.parts, s.parts.checkpointer(s.live)
	claim, err := c.Sync(ctx, s.live.Offset())
	if err != nil {
		return err
	}
	p.Checkpoint = Checkpoint(c.Advance(derive.Checkpoint(p.Checkpoint), claim))
	if err := WriteCheckpoint(p.FS, p.Checkpoint, filePerm); err != nil {
		return err
	}
	if last {
		claim.LogEnd, claim.LastRecord = claim.Dispatched, max(s.live.Last(), s.report.LastRecord)
		claim.Fingerprint = Fingerprint(p.Queues, p.Index, p.Tx)
	} else {
		claim.Units, _ = s.counter.Before(p.Queues, claim.Dispatched, p.Log.Queue().Written) // 0 stands for unknown
	}
	var settled *int64 // a later Store goes on where the last one stopped
	if old := s.marker.Clean; old != nil && old.Settled != nil {
		settled = new(min(*old.Settled, claim.Dispatched))
	}
	s.marker.Clean = derive.StopOf(p.FS, &claim.Positions, GapsFingerprint(p.Log), settled)
	return ownfile.SaveMarker(p.FS, s.marker)
}
