package rocketstore

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Layout returns the options that give a new store the dialect, file sizes and delay levels of this one.
func (s *Store) Layout() Options {
	return Options{
		Dialect: s.dialect.Name, Transactions: s.shape.engine, DelayLevels: s.shape.delayLevels,
		SegmentSize: s.shape.segment, QueueSegmentSize: s.shape.queueSegment,
		IndexSlots: s.shape.indexSlots, IndexEntries: s.shape.indexEntries,
		StateSegmentSize: s.shape.stateSegment, RedoSegmentSize: s.shape.redoSegment,
	}
}

// ReadRaw calls use with up to limit unchecked bytes of the log, starting at a physical offset. The bytes stay within one
// segment, are empty at the end of the log, and are valid only during the call. An offset outside the log returns
// [mappedfile.ErrOutOfRange].
func (s *Store) ReadRaw(offset int64, limit int, use func(b []byte) error) error {
	if s.closed.Load() {
		return ErrClosed
	}
	if limit < 0 {
		return fmt.Errorf("limit is %d, want 0 or more", limit)
	}
	s.feed.cuts.RLock()
	v, err := s.log.Queue().ViewFrom(offset)
	s.feed.cuts.RUnlock()
	if err != nil {
		return err
	}
	defer v.Release()
	b := v.Bytes()
	return mappedfile.Guard(v.File(), func() error { return use(b[:min(limit, len(b))]) })
}

// LastRecord returns the physical offset of the last dispatched record, or -1 if none is known.
func (s *Store) LastRecord(ctx context.Context) (offset int64, err error) {
	if err := s.waitReadable(ctx); err != nil {
		return -1, err
	}
	if s.opts.ReadOnly {
		return s.report.LastRecord, nil
	}
	err = s.dispatch.runJob(ctx, func() error {
		offset = s.lastRecord()
		return nil
	})
	return offset, err
}
