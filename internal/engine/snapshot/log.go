package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
)

// maxHeld limits the segments that are open at once.
const maxHeld = 256

var errOvertaken = errors.New("retention deletes the log faster than it is copied: try again, or use a directory on the log's file system")

// heldLog is the log of one moment. An open file survives its deletion.
type heldLog struct {
	from     Source
	segments []Segment
	files    []*File          // of the first segments
	saved    map[string]*File // the files that outlive the log
}

// hold fixes the start of the log, and copies the kept files. It then opens the files that retention saves and the archives, and
// lists the newer segments. The saved files follow the kept ones, because a pass relies on the offsets that are saved before it.
func (h *heldLog) hold(running bool, copyKept, holdArchives func() error) (err error) {
	if h.segments, err = h.from.Log(); err != nil {
		return err
	} else if !running {
		return copyKept()
	}
	for err = h.open(maxHeld); errors.Is(err, errOvertaken); err = h.open(maxHeld) {
		h.drop(len(h.files) + 1)
	}
	if err != nil {
		return err
	}
	if err := copyKept(); err != nil {
		return err
	}
	if err := h.openSaved(); err != nil {
		return err
	}
	if err := holdArchives(); err != nil {
		return err
	}
	now, err := h.from.Log()
	if err != nil || len(now) == 0 {
		return err
	}
	// The new list must continue the open segments.
	first := slices.IndexFunc(h.segments[:len(h.files)], func(s Segment) bool { return s.File == now[0].File })
	if first < 0 {
		return errOvertaken
	}
	for len(h.files) > first+1 && h.files[len(h.files)-1].isZero() { // a prepared segment may be removed and made again
		h.files[len(h.files)-1].Close()
		h.files = h.files[:len(h.files)-1]
	}
	h.segments = h.segments[:len(h.files)]
	for _, seg := range now {
		if seg.Start > h.segments[len(h.files)-1].Start {
			h.segments = append(h.segments, seg)
		}
	}
	return h.open(maxHeld)
}

// open opens the first n segments.
func (h *heldLog) open(n int) error {
	for i := len(h.files); i < min(n, len(h.segments)); i++ {
		switch f, err := h.from.Open(h.segments[i].File); {
		case errors.Is(err, fs.ErrNotExist):
			return errOvertaken
		case err != nil:
			return err
		default:
			h.files = append(h.files, f)
		}
	}
	return nil
}

func (h *heldLog) openSaved() error {
	entries, err := h.from.List(layout.Config)
	if errors.Is(err, syscall.ENOTDIR) {
		return nil // it was copied as a file
	}
	for _, e := range entries {
		name := path.Join(layout.Config, e.Name)
		if f := layout.Of(name); !f.Is(layout.Outlives) || f.Is(layout.Transient) || !e.Info.Mode().IsRegular() || h.saved[name] != nil {
			continue
		}
		if f, err := h.from.Open(name); err == nil {
			h.saved[name] = f
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return err
}

// drop forgets the first n segments.
func (h *heldLog) drop(n int) {
	open := min(n, len(h.files))
	for _, f := range h.files[:open] {
		f.Close()
	}
	h.files, h.segments = h.files[open:], h.segments[n:]
}

func (h *heldLog) close() {
	h.drop(len(h.segments))
	for _, f := range h.saved {
		f.Close()
	}
	clear(h.saved)
}

// copyLog copies the commit log up to its last record, with the files that belong to its start.
func (s *copier) copyLog(ctx context.Context) error {
	h := &heldLog{from: s.from, saved: make(map[string]*File)}
	defer h.close()
	s.kept = map[string]kept.File{}
	var compaction heldCompaction
	defer compaction.close()
	holdArchives := func() error {
		if err := s.tiered.measure(); err != nil {
			return err
		}
		return s.holdCompaction(ctx, &compaction)
	}
	hold := func() error {
		err := errOvertaken
		for attempt := 0; attempt < 100 && errors.Is(err, errOvertaken) && !compaction.begun; attempt++ {
			h.close()
			compaction.close()
			err = h.hold(!s.Clean, func() error { return s.copyKept(ctx) }, holdArchives)
		}
		if err == nil && s.WithoutRounds != nil && inuse.Pins(s.from.FS()) { // a round could not replace the held files
			err = s.copyQueues(ctx, &compaction)
		}
		return err
	}
	var err error
	if s.WithoutRounds == nil {
		err = hold()
	} else {
		err = s.WithoutRounds(ctx, hold)
	}
	for name, f := range h.saved {
		if err == nil && !s.outOfScope(name) {
			err = s.copyWhole(name, f)
		}
	}
	if err == nil {
		err = s.copyCompaction(ctx, &compaction)
	}
	if len(h.segments) > 0 {
		s.logStart = h.segments[0].Start
	}
	switch {
	case err != nil || s.scope != everything:
		return err
	case len(h.segments) > 0:
		return s.copySegments(ctx, h)
	}
	if entries, err := s.from.FS().ReadDir(derive.CommitLogDir); err == nil && len(entries) == 0 {
		return s.to.Mkdir(derive.CommitLogDir)
	}
	return nil
}

func (s *copier) copySegments(ctx context.Context, h *heldLog) error {
	last := int64(-1)
	for i, seg := range slices.Backward(h.segments) {
		var written bool
		if i < len(h.files) {
			written = !h.files[i].isZero()
		} else {
			written = s.hasData(seg.File)
		}
		if written {
			last = seg.Start
			break
		}
	}
	ahead := max(1, len(h.files))
	for s.out.LogEnd = h.segments[0].Start; len(h.segments) > 0; h.drop(1) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := h.open(ahead); err != nil {
			return err
		}
		var err error
		switch seg, f := h.segments[0], h.files[0]; {
		case seg.Start < last:
			err = s.copyFullSegment(seg, f)
			s.out.LogEnd = seg.Start + seg.Length
		case seg.Start > last && s.out.LogEnd < seg.Start:
			// The backup's log ends before this segment, so copying new data from it would leave a gap.
			_, err = s.copyBytes(seg.File, f, 0, seg.Length)
		default:
			err = s.copyLastSegment(seg, f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *copier) copyFullSegment(seg Segment, f *File) error {
	if !seg.Unsettled {
		if shared, err := s.share(seg.File); shared || err != nil {
			return err
		}
	}
	return s.copyOrReuse(seg.File, f, s.version(seg.File, s.Clean || !seg.Unsettled))
}

// copyLastSegment copies the active segment or a preallocated one.
func (s *copier) copyLastSegment(seg Segment, f *File) error {
	end, err := s.from.RecordsEnd(seg, f)
	if err != nil {
		return fmt.Errorf("%s: %w", seg.File, err)
	}
	if end > 0 {
		s.out.LogEnd = seg.Start + end
	}
	if s.Clean {
		end = seg.Length
	} else if at, err := sparse.NextByte(f.Reader, end, seg.Length); err == nil && at < seg.Length {
		s.out.LeftOut += dataLength(f, at, seg.Length)
	}
	_, err = s.copyBytes(seg.File, f, end, seg.Length)
	return err
}

// dataLength estimates the length of the non-zero data that starts at from.
func dataLength(f *File, from, size int64) int64 {
	at := from
	var page [4096]byte
	for at < size {
		n, err := f.Reader.ReadAt(page[:min(4096, size-at)], at)
		used := strings.TrimRight(string(page[:n]), "\x00")
		at += int64(len(used))
		if len(used) < n || err != nil {
			break
		}
	}
	return at - from
}
