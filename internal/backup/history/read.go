package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"runtime/debug"
	"slices"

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
	unreadable  map[pack.Name]error // the packs and states whose last read has failed for good
	ahead       *window
}

// inside is a physical offset in a pack.
type inside struct {
	pack   pack.Hash
	offset int64
}

// Read returns the log that a pack holds. The bytes are valid until the listing reads another pack. If an uploader has merged
// a tail pack since the listing, they come from the new pack.
func (l *Listing) Read(ctx context.Context, p Pack) ([]byte, error) {
	err := l.load(ctx, p)
	for n := 0; errors.Is(err, fs.ErrNotExist) && p.Kind == pack.Tail && n < 2; n++ {
		err = l.loadMerged(ctx, p)
	}
	if err != nil {
		return nil, l.failed(p, err)
	}
	log := l.log[p.From-l.last.From : p.To-l.last.From]
	if !l.isSound(p) {
		l.recordSums(p, log)
	}
	return log, nil
}

// isSound reports whether a pack has been read.
func (l *Listing) isSound(p Pack) bool {
	_, known := l.sums[inside{p.Hash, p.To}]
	return known
}

// failed returns the error for an object, and remembers a lasting one.
func (l *Listing) failed(o Object, cause error) error {
	err := &ObjectError{o.Name, cause}
	if Unreadable(err) {
		l.unreadable[o.Name] = err
	}
	return err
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
	now, err := list(ctx, l.Bucket, l.Keys)
	if err != nil {
		return fmt.Errorf("find the pack that has replaced it: %v", err) //nolint:errorlint // a missing bucket is not a missing pack
	}
	failure := errMissing
	for _, p := range slices.Concat(now.Packs, now.Locked) {
		if !p.IsPack() || !spans(p) {
			continue
		}
		err := l.load(ctx, p)
		if err == nil && loaded() {
			return nil
		}
		if _, lost := Lost(&ObjectError{p.Name, err}); err != nil && !lost {
			failure = fmt.Errorf("%s may have replaced it: %w", p, err)
		}
	}
	return cmp.Or(ctx.Err(), failure)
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
	object, err := l.get(ctx, o)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errMissing
	case err == nil && int64(len(object)) < o.Size && o.Check(object) != nil: // the answer may have been cut on its way
		return nil, fmt.Errorf("the bucket lists %d bytes, but has sent %d; try again", o.Size, len(object))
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
