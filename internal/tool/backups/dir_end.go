package backups

import (
	"context"
	"errors"
	"io/fs"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/upload"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// writeTime is how long a broker gets to finish a record that looks whole. Its properties may have no checksum.
const writeTime = 50 * time.Millisecond

// End implements offsite.Store. It finds the end, waits, and syncs the files. The uploader then reads the bytes again.
func (d *Dir) End(ctx context.Context, from int64) (int64, error) {
	w := &walk{end: from, running: !d.dir.Clean(), thorough: d.first == nil || from < *d.first}
	segments, err := d.usedSegments(from, w.thorough)
	if err != nil || len(segments) == 0 {
		return from, err
	}
	last := segments[len(segments)-1]
	for _, seg := range segments {
		if seg.Start+seg.Length > last.Start-batchlog.MaxSpan && err == nil {
			err = d.withFile(seg, func(f *snapshot.File) error { return w.scan(seg, f) })
		}
	}
	if w.running && w.batch.State == batchlog.Unfinished {
		w.end = w.batch.Start
	}
	if err == nil && d.first == nil {
		d.first = &w.end
	}
	if err != nil || w.end == from {
		return from, err
	}
	if w.running && !wait.For(ctx, writeTime) {
		return from, ctx.Err()
	}
	for _, seg := range segments {
		if err := d.withFile(seg, syncFile); err != nil {
			return from, err
		}
	}
	return w.end, nil
}

// usedSegments returns the segments from a physical offset on, without those that a broker has only prepared.
func (d *Dir) usedSegments(from int64, thorough bool) ([]snapshot.Segment, error) {
	segments, err := d.view.Log()
	segments = slices.DeleteFunc(segments, func(s snapshot.Segment) bool { return s.Start+s.Length <= from })
	for used := false; err == nil && !used && len(segments) > 1; {
		last := segments[len(segments)-1]
		if !thorough {
			last.Length = min(last.Length, commitlog.BlankSize)
		}
		err = d.withFile(last, func(f *snapshot.File) error {
			at, err := sparse.NextByte(f.Reader, 0, last.Length)
			used = at < last.Length
			return err
		})
		if !used {
			segments = segments[:len(segments)-1]
		}
	}
	return segments, err
}

// withFile skips a segment that was deleted meanwhile.
func (d *Dir) withFile(seg snapshot.Segment, use func(*snapshot.File) error) error {
	f, err := d.view.Open(seg.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	return use(f)
}

// syncFile syncs what another process has written. Windows cannot do that for a reader, and a read-only disk need not.
func syncFile(f *snapshot.File) error {
	if file, ok := f.Closer.(interface{ Sync() error }); ok && runtime.GOOS != "windows" {
		if err := file.Sync(); !errors.Is(err, syscall.EROFS) && !errors.Is(err, syscall.EINVAL) {
			return err
		}
	}
	return nil
}

// walk finds the end of the last whole record or blank. Damage before that counts as part of the log.
type walk struct {
	running  bool // or killed
	thorough bool // also look for records after zeros, which is slow
	end      int64
	batch    batchlog.Span
}

func (w *walk) scan(seg snapshot.Segment, f *snapshot.File) error {
	s := commitlog.NewScanner(seg.File, seg.Start, f.Reader, seg.Length)
	s.CheckCRC, s.CheckTorn = w.running, w.running
	w.end = max(w.end, seg.Start)
	s.SeekTo(w.end)
	for {
		for s.Next() {
			r := s.Record()
			if w.running && endsWithZero(r) {
				continue
			}
			w.end = s.Offset() + int64(r.Size)
			if !w.batch.Add(r) {
				w.batch, _ = batchlog.Begin(r)
			}
		}
		if s.Ending() == commitlog.EndBlank {
			w.end = seg.Start + seg.Length
			break
		}
		recordsMayFollow := w.thorough || s.Ending() == commitlog.EndDamage
		if !recordsMayFollow || !s.Resume() {
			break
		}
	}
	return upload.ReadError(s)
}

// endsWithZero reports whether the last bytes of a record are not written yet.
func endsWithZero(r *commitlog.Record) bool {
	last := r.Properties
	if len(last) == 0 {
		last = r.Topic
	}
	return len(last) == 0 || last[len(last)-1] == 0
}
