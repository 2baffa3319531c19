package history

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"runtime/debug"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// reader holds what a listing has learned from the packs.
type reader struct {
	decoder     pack.Decoder
	last        Pack // its bytes are in log
	log         []byte
	segmentSize int64
	fetched     int64               // bytes since the last collection
	sums        map[inside]pack.Sum // at the ends of all objects inside the packs that were read
}

// inside is a physical offset in a pack.
type inside struct {
	pack   pack.Hash
	offset int64
}

// ObjectError says which object could not be read.
type ObjectError struct {
	Name pack.Name
	Err  error
}

func (e *ObjectError) Error() string {
	n, cause := e.Name, e.Err
	if damage, ok := errors.AsType[*mappedfile.CorruptError](cause); ok {
		cause = damage.Err // without the name
	}
	if !n.IsPack() {
		return fmt.Sprintf("%s, of %s: %v", n, TimeText(n.Time), cause)
	}
	return fmt.Sprintf("%s, with %v: %v", n, Span{n.From, n.To, n.Oldest, n.Time}, cause)
}

// Unwrap returns the cause.
func (e *ObjectError) Unwrap() error { return e.Err }

// Lost returns the object that an error shows to be damaged, missing or frozen. A second try would not help.
func Lost(err error) (name pack.Name, lost bool) {
	e, ok := errors.AsType[*ObjectError](err)
	if !ok {
		return name, false
	}
	return e.Name, errors.Is(e, mappedfile.ErrCorrupt) || errors.Is(e, fs.ErrNotExist) || errors.Is(e, fs.ErrPermission) || errors.Is(e, fs.ErrInvalid)
}

// Read returns the log that a pack holds. The bytes are valid until the listing reads another pack. If an uploader has merged
// a tail pack since the listing, they come from the new pack.
func (l *Listing) Read(ctx context.Context, p Pack) ([]byte, error) {
	err := l.load(ctx, p)
	for n := 0; errors.Is(err, fs.ErrNotExist) && p.Kind == pack.Tail && n < 2; n++ {
		err = l.loadMerged(ctx, p)
	}
	if err != nil {
		return nil, &ObjectError{p.Name, err}
	}
	log := l.log[p.From-l.last.From : p.To-l.last.From]
	if _, known := l.sums[inside{p.Hash, p.To}]; !known {
		l.recordSums(p, log)
	}
	return log, nil
}

// SegmentSize returns the size of the segments, as the pack that was read last states it.
func (l *Listing) SegmentSize() int64 { return l.segmentSize }

func (l *Listing) load(ctx context.Context, p Pack) error {
	if p == l.last {
		return nil
	}
	object, err := l.fetch(ctx, p)
	if err != nil {
		return err
	}
	l.last, l.decoder.Keys = Pack{}, l.Keys
	log, dir, err := l.decoder.Decode(p.Name, object)
	if err == nil {
		l.last, l.log, l.segmentSize = p, log, dir.SegmentSize
	}
	return err
}

// loadMerged loads a pack that has replaced a tail pack.
func (l *Listing) loadMerged(ctx context.Context, tail Pack) error {
	spans := func(p Pack) bool { return p.From <= tail.From && tail.To <= p.To }
	loaded := func() bool {
		return spans(l.last) && tail.Before.Extend(l.log[tail.From-l.last.From:tail.To-l.last.From]) == tail.After
	}
	if loaded() {
		return nil
	}
	now, err := List(ctx, l.Bucket, l.Keys)
	if err != nil {
		return err
	}
	for _, p := range now.Packs {
		if spans(p) && l.load(ctx, p) == nil && loaded() {
			return nil
		}
	}
	return errors.Join(ctx.Err(), errMissing)
}

var errMissing = fmt.Errorf("the object is missing: %w", fs.ErrNotExist)

// maxDead limits the bytes of the objects that are fetched between two collections. They would otherwise double the heap.
const maxDead = 16 << 20

func (l *Listing) fetch(ctx context.Context, o Object) ([]byte, error) {
	if o.Size > o.MaxSize() {
		return nil, &mappedfile.CorruptError{File: o.String(), Err: fmt.Errorf("it has %d bytes, expected at most %d", o.Size, o.MaxSize())}
	}
	l.fetched += o.Size
	if l.fetched >= maxDead {
		debug.FreeOSMemory() // the next object may not fit where the last one was
		l.fetched = 0
	}
	object, err := l.Bucket.Get(ctx, o.String(), 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		err = errMissing
	}
	return object, err
}

// recordSums keeps the sums that later questions may need, so that they do not fetch the pack again.
func (l *Listing) recordSums(p Pack, log []byte) {
	if l.sums == nil {
		l.sums = map[inside]pack.Sum{}
	}
	for _, list := range [][]Object{l.Packs, l.States} {
		at := p.start()
		for _, o := range endingIn(list, p.From, p.To-1) {
			at = place{o.To, at.sum.Extend(log[at.offset-p.From : o.To-p.From])}
			l.sums[inside{p.Hash, o.To}] = at.sum
		}
	}
	l.sums[inside{p.Hash, p.To}] = p.After
}

// Records yields the intact records in the log of a pack. Each is valid until the next.
func Records(p Pack, log []byte) iter.Seq[*commitlog.Record] {
	return func(yield func(*commitlog.Record) bool) {
		// The scanner expects room for a blank after each record.
		s := commitlog.NewScanner(p.String(), p.From, padded(log), int64(len(log))+commitlog.BlankSize)
		for more := true; more; more = s.Resume() {
			for s.Next() {
				if !yield(s.Record()) {
					return
				}
			}
		}
	}
}

// padded reads as its bytes, followed by zeros.
type padded []byte

func (p padded) ReadAt(b []byte, at int64) (int, error) {
	clear(b[copy(b, p[min(at, int64(len(p))):]):])
	return len(b), nil
}

// InSegment reports whether a segment of a store has the bytes of a pack. It needs only the pack's name.
func InSegment(p Pack, segment io.ReaderAt, segmentSize int64) (bool, error) {
	sum, b := p.Before, make([]byte, min(p.To-p.From, 1<<20))
	for at := p.From; at < p.To; at += int64(len(b)) {
		b = b[:min(int64(len(b)), p.To-at)]
		n, err := segment.ReadAt(b, at%segmentSize)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		sum = sum.Extend(b[:n])
	}
	return sum == p.After, nil
}

// SegmentFile returns the path, in a store, of the segment with a physical offset.
func SegmentFile(offset, segmentSize int64) string {
	return layout.CommitLog + "/" + mappedfile.SegmentName(offset-offset%segmentSize)
}

// Release frees the buffers of the last pack.
func (l *Listing) Release() {
	large := cap(l.log) >= maxDead
	l.decoder, l.last, l.log = pack.Decoder{}, Pack{}, nil
	if large { // or the heap may grow to twice their size before the next collection
		debug.FreeOSMemory()
	}
}
