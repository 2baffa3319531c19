package replica

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// logWriter assembles a master's bytes into whole records and checks them. It compares the records that the copy
// already has, and appends the others.
type logWriter struct {
	store       *assembly.Store
	segmentSize int64
	ownEnd      int64     // end of the copy's log when the connection began
	masterEnd   int64     // end of the master's log at that time, or MaxInt64 if unknown
	restarts    *restarts // may be nil

	pending  []byte // received, but not stored yet
	offset   int64  // physical offset of pending
	blankEnd int64  // end of the last blank; the bytes after a blank's header have no meaning
	common   int64  // physical offset of the last record that compared equal, or -1
}

// readFrom adds up to limit bytes to pending. The buffer grows with the bytes that arrive, never with a claimed size.
func (w *logWriter) readFrom(r io.Reader, limit int) (int, error) {
	have, limit := len(w.pending), min(limit, readSize)
	w.pending = slices.Grow(w.pending, limit)
	n, err := r.Read(w.pending[have : have+limit])
	w.pending = w.pending[:have+n]
	return n, err
}

// received returns the physical offset after the last byte that has arrived.
func (w *logWriter) received() int64 { return w.offset + int64(len(w.pending)) }

// flush consumes the whole records in pending.
func (w *logWriter) flush(ctx context.Context) error {
	var stored, checked int // positions in pending
	for {
		at, rest := w.offset+int64(checked), w.pending[checked:]
		if at < w.ownEnd && at >= w.masterEnd {
			return w.diverged()
		}
		var r commitlog.Record
		n, err := w.checkNext(&r, at, rest)
		if n == 0 || err != nil {
			err = errors.Join(err, w.appendRange(ctx, stored, checked)) // the records before a bad one are sound
			if checked > 0 {
				w.offset, w.pending = at, w.pending[:copy(w.pending, rest)]
			}
			return err
		}
		if at >= w.ownEnd && startsQueue(&r) {
			if err := w.appendRange(ctx, stored, checked); err != nil {
				return err
			}
			if err := w.restartQueue(ctx, names.Queue{Topic: string(r.Topic), ID: r.QueueID}, at); err != nil {
				return err
			}
			stored = checked
		}
		checked += n
	}
}

// restartQueue prepares for a queue's first message. If the queue exists, the master has deleted its topic and created
// it again.
func (w *logWriter) restartQueue(ctx context.Context, q names.Queue, at int64) error {
	old, err := (*rocketstore.Store)(w.store).Get(ctx, rocketstore.GetRequest{Topic: q.Topic, QueueID: q.ID, Offset: math.MaxInt64}) // only the bounds
	if old.Status == rocketstore.NoMatchedLogicQueue {
		return nil // also if a put would refuse the name
	}
	if err != nil || old.Max == 0 {
		return err
	}
	if w.restarts != nil {
		w.restarts.add(q, at)
	}
	return w.store.DropQueue(ctx, q.Topic, q.ID, at)
}

// startsQueue reports whether r is the first message of a queue.
func startsQueue(r *commitlog.Record) bool {
	return r.Size > 0 && r.QueueOffset == 0 && r.SysFlag.Queued()
}

// checkNext checks the record or blank at the start of b and returns its length, or 0 if it needs more bytes. It decodes
// a record into r.
func (w *logWriter) checkNext(r *commitlog.Record, at int64, b []byte) (int, error) {
	if at < w.blankEnd {
		return int(min(w.blankEnd-at, int64(len(b)))), nil
	}
	if len(b) < commitlog.BlankSize {
		return 0, nil
	}
	size, magic := int64(binary.BigEndian.Uint32(b)), binary.BigEndian.Uint32(b[4:])
	room := w.segmentSize - at%w.segmentSize
	switch blank := magic == commitlog.MagicBlank; {
	case !blank && magic != commitlog.MagicV1 && magic != commitlog.MagicV2:
		return 0, w.invalid(at, commitlog.ErrMagic)
	case blank && size != room, !blank && size > room-commitlog.BlankSize:
		return 0, w.invalid(at, fmt.Errorf("size %d does not fit the copy's segments of %d bytes", size, w.segmentSize))
	case blank && int64(len(b)) >= min(size, chunkSize): // a blank can be as long as a segment
		w.blankEnd = at + size
		return commitlog.BlankSize, w.compare(at, b[:commitlog.BlankSize])
	case int64(len(b)) < size:
		return 0, nil
	}
	if err := checkRecord(r, at, b[:size]); err != nil {
		return 0, w.invalid(at, err)
	}
	if err := w.compare(at, b[:size]); err != nil {
		return 0, err
	}
	w.common = at
	return int(size), nil
}

func checkRecord(r *commitlog.Record, at int64, b []byte) (err error) {
	if *r, err = commitlog.Decode(b); err != nil {
		return err
	}
	if r.PhysicalOffset != at {
		return commitlog.ErrPlace
	}
	return r.Check()
}

// invalid returns the error for bytes that are not a record. At the start of a comparison that is not damage: the
// master's records merely have other boundaries.
func (w *logWriter) invalid(at int64, cause error) error {
	if at < w.ownEnd && w.common < 0 && !errors.Is(cause, commitlog.ErrCRC) {
		return w.diverged()
	}
	return fmt.Errorf("%w: the master's log at offset %d: %w", ErrInvalid, at, cause)
}

// compare returns a [*DivergedError] if the copy has other bytes than b at a physical offset.
func (w *logWriter) compare(at int64, b []byte) error {
	if at >= w.ownEnd {
		return nil
	}
	return w.store.ReadRaw(at, len(b), func(own []byte) error {
		if !bytes.HasPrefix(b, own) {
			return w.diverged()
		}
		return nil
	})
}

// appendRange appends the part of pending[from:to] that the copy lacks.
func (w *logWriter) appendRange(ctx context.Context, from, to int) error {
	first := max(int64(from), w.ownEnd-w.offset)
	if first >= int64(to) {
		return nil
	}
	return w.store.AppendRaw(ctx, w.offset+first, w.pending[first:to])
}

func (w *logWriter) diverged() error {
	e := &DivergedError{end: w.ownEnd}
	if w.common >= 0 {
		for r, err := range w.store.Records(w.common) {
			if err != nil {
				return err
			}
			e.Common = r
			break
		}
	}
	return e
}
