package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// mergeAt is how many tail packs of one level become one pack of the next.
const mergeAt = 32

// place identifies a log up to a physical offset.
type place struct {
	offset int64
	sum    pack.Sum
}

// span identifies the bytes between two places of one segment.
type span struct{ from, to place }

func spanOf(n pack.Name) span { return span{place{n.From, n.Before}, place{n.To, n.After}} }

type tail struct {
	pack.Name
	level int
}

// logCopy uploads one course of the log. A cut ends it, and its tail packs then stay in the bucket.
type logCopy struct {
	*Uploader
	source      *snapshot.View // of the current round
	segmentSize int64
	encoder     pack.Encoder
	buffer      []byte
	patches     []patch

	base, at place  // the ends of the last full pack and of all packs
	tails    []tail // from base to at. Another uploader may delete its own at any time, so nothing builds on those.
	edge     span   // from the last uploaded record on; a cut changes these bytes
	time     int64  // of the last pack
	afterGap int64  // where the log started after retention last overtook the upload
	present  map[span]bool
	unsure   []pack.Name // tail packs whose upload has failed, perhaps only its answer
}

// uploadTo uploads the log up to a physical offset.
func (l *logCopy) uploadTo(ctx context.Context, end int64) error {
	if end < l.at.offset {
		return errChanged
	}
	segments, err := l.source.Log()
	if err != nil {
		return err
	}
	for i, seg := range segments {
		followsGap := seg.Start > l.at.offset
		if followsGap && (i == 0 || seg.Start <= end) {
			l.reportGap(l.at.offset, seg.Start)
			l.startAt(place{offset: seg.Start})
			if i == 0 {
				l.afterGap = seg.Start
			}
		}
		if err := l.uploadSegment(ctx, seg, min(end, seg.Start+seg.Length)); err != nil {
			return err
		}
	}
	if l.at.offset < end {
		return errChanged
	}
	return nil
}

func (l *logCopy) startAt(p place) {
	l.base, l.tails, l.unsure = p, nil, nil
	l.advance(p)
}

func (l *logCopy) advance(to place) {
	l.at = to
	l.update(func() { l.uploaded = to.offset })
}

// uploadSegment holds the file open, so that it survives its deletion.
func (l *logCopy) uploadSegment(ctx context.Context, seg snapshot.Segment, end int64) error {
	if l.at.offset >= end {
		return nil
	}
	return l.withFile(seg, func(seg snapshot.Segment, f *snapshot.File) (err error) {
		for err == nil && l.at.offset < end {
			err = cmp.Or(l.uploadPack(ctx, seg, f, end), ctx.Err())
		}
		return err
	})
}

// uploadPack uploads the next pack, and deletes the tail packs that it replaces.
func (l *logCopy) uploadPack(ctx context.Context, seg snapshot.Segment, f *snapshot.File, end int64) error {
	to, kind, err := l.nextEnd(seg, f, end)
	if err != nil {
		return err
	}
	from, kept, level := l.nextStart(kind)
	log, err := l.read(seg, f, from.offset, to)
	if err != nil {
		return err
	}
	known := l.at.offset - from.offset
	if from.sum.Extend(log[:known]) != l.at.sum {
		return errChanged
	}
	next := span{from, place{to, l.at.sum.Extend(log[known:])}}
	if err := l.checkUnchanged(); err != nil {
		return err
	}
	var name pack.Name
	if kind == pack.Tail || !l.present[next] {
		name, err = l.put(ctx, pack.Input{Kind: kind, From: from.offset, Log: log, Before: from.sum, SegmentSize: l.segmentSize, Time: l.time})
		if err != nil {
			return err
		}
	}
	replaced := slices.DeleteFunc(l.unsure, func(n pack.Name) bool { return n == name })
	for _, t := range l.tails[kept:] {
		replaced = append(replaced, t.Name)
	}
	l.recordEdge(l.at.offset, log[known:])
	l.tails, l.unsure = append(l.tails[:kept], tail{name, level}), nil
	l.advance(next.to)
	if kind == pack.Full {
		l.startAt(next.to)
		l.needs.Store(from.offset)
	}
	l.delete(ctx, replaced)
	return nil
}

// nextEnd returns where the next pack ends. A full pack ends at the same place for every uploader.
func (l *logCopy) nextEnd(seg snapshot.Segment, f *snapshot.File, end int64) (int64, pack.Kind, error) {
	mark := min((l.at.offset/l.opts.FullSize+1)*l.opts.FullSize, seg.Start+seg.Length)
	if end < mark {
		return end, pack.Tail, nil
	} else if end == mark {
		return end, pack.Full, nil
	}
	s := commitlog.NewScanner(seg.File, seg.Start, f.Reader, seg.Length)
	s.SeekTo(l.at.offset)
	for more := true; more; more = s.ResumeBefore(mark) {
		for s.Next() {
			if after := s.Offset() + int64(s.Record().Size); after >= mark {
				return min(after, end, l.base.offset+pack.MaxLog), pack.Full, nil
			}
		}
	}
	return mark, pack.Full, ReadError(s)
}

// ReadError returns the error of a scan, unless that is only damage.
func ReadError(s *commitlog.Scanner) error {
	if errors.Is(s.Err(), mappedfile.ErrCorrupt) {
		return nil
	}
	return s.Err()
}

// nextStart returns where the next pack starts, how many tail packs stay before it, and its level.
func (l *logCopy) nextStart(kind pack.Kind) (from place, kept, level int) {
	for kept = len(l.tails); kept >= mergeAt-1 && l.tails[kept-(mergeAt-1)].level == level; level++ {
		kept -= mergeAt - 1
	}
	if kind == pack.Full || kept == 0 {
		return l.base, 0, level
	}
	return spanOf(l.tails[kept-1].Name).to, kept, level
}

func (l *logCopy) put(ctx context.Context, in pack.Input) (pack.Name, error) {
	in.BreaksBatch, in.Damaged = new(batchlog.Span).Breaks, l.reportDamagedRecord
	name, object, err := l.encoder.Encode(in)
	if err != nil {
		return name, err
	}
	if err = l.opts.Bucket.Put(ctx, name.String(), object); err == nil {
		l.time = name.Time
	} else if in.Kind == pack.Tail && len(l.unsure) < mergeAt {
		l.unsure = append(l.unsure, name)
	}
	return name, err
}

// delete stops at the first failure, and leaves the rest to pruning.
func (l *logCopy) delete(ctx context.Context, names []pack.Name) {
	for _, n := range names {
		err := l.opts.Bucket.Delete(ctx, n.String())
		if ctx.Err() == nil {
			l.reportDeletion(err)
		}
		if err != nil {
			return
		}
	}
}

// read returns the log between two physical offsets. The bytes are valid until the next call.
func (l *logCopy) read(seg snapshot.Segment, f *snapshot.File, from, to int64) ([]byte, error) {
	n := int(to - from)
	if n > cap(l.buffer) {
		l.buffer = nil // the collector may run during make
		l.buffer = make([]byte, n+n/8)
	}
	if got, err := f.Reader.ReadAt(l.buffer[:n], from-seg.Start); got < n {
		return nil, fmt.Errorf("read %s at %d: %w", seg.File, from-seg.Start, err)
	}
	return l.buffer[:n], nil
}

// maxEdge limits the bytes that each round reads again.
const maxEdge = 8 << 20

// recordEdge remembers the last record of some uploaded bytes, and reports whether they have one.
func (l *logCopy) recordEdge(from int64, log []byte) bool {
	last := int64(-1)
	for r := range history.Records(history.Pack{From: from}, log) {
		last = r.PhysicalOffset
	}
	if last < from || last >= from+int64(len(log)) {
		return false
	}
	log = log[last-from:]
	log = log[:min(len(log), maxEdge)]
	l.edge = span{place{offset: last}, place{last + int64(len(log)), pack.Sum(0).Extend(log)}}
	return true
}

// checkUnchanged returns errChanged if the log no longer continues what is uploaded.
func (l *logCopy) checkUnchanged() error {
	if l.wasCut() {
		return errChanged
	}
	if l.edge == (span{}) {
		return nil
	}
	own := logCopy{source: l.source, patches: l.patches} // the buffer may be in use
	switch log, err := own.readSpan(l.edge); {
	case errors.Is(err, errOvertaken):
		return nil
	case err == nil && !l.edge.holds(log):
		return errChanged
	default:
		return err
	}
}

func (s span) holds(log []byte) bool {
	return int64(len(log)) == s.to.offset-s.from.offset && s.from.sum.Extend(log) == s.to.sum
}

// readSpan returns what the store has of a span's offsets, or errOvertaken.
func (l *logCopy) readSpan(s span) (log []byte, _ error) {
	err := l.withSegment(s.from.offset, func(seg snapshot.Segment, f *snapshot.File) (err error) {
		log, err = l.read(seg, f, s.from.offset, min(s.to.offset, seg.Start+seg.Length))
		return err
	})
	return log, err
}

// withSegment opens the segment of a physical offset, if there is one. Before the log's start it returns errOvertaken.
func (l *logCopy) withSegment(at int64, use func(snapshot.Segment, *snapshot.File) error) error {
	segments, err := l.source.Log()
	if err != nil {
		return err
	}
	switch i := slices.IndexFunc(segments, func(seg snapshot.Segment) bool { return at < seg.Start+seg.Length }); {
	case i < 0: // after the last segment
		return nil
	case segments[i].Start <= at:
		return l.withFile(segments[i], use)
	case i == 0:
		return errOvertaken
	default: // in a gap between two segments
		return nil
	}
}

func (l *logCopy) withFile(seg snapshot.Segment, use func(snapshot.Segment, *snapshot.File) error) error {
	f, err := l.source.Open(seg.File)
	if errors.Is(err, fs.ErrNotExist) {
		return errOvertaken
	} else if err != nil {
		return err
	}
	defer f.Close()
	f.Reader = patchedSegment{f.Reader, seg.Start, l.patches}
	return use(seg, f)
}
