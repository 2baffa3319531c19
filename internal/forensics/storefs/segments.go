package storefs

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ListSegments lists the segments of a folder in order and reports other names.
func (t Tree) ListSegments(dir string, report func(finding.Finding)) ([]derive.Segment, error) {
	entries, err := t.List(dir)
	if err != nil {
		return nil, err
	}
	var segs []derive.Segment
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		start, ok := mappedfile.ParseSegmentName(e.Name)
		switch {
		case layout.IsKept(name):
		case !ok:
			report(finding.Foreign(name, "a name of 20 digits is expected here"))
		case !e.Info.Mode().IsRegular():
			report(finding.Foreign(name, NotRegular(e.Info)))
		default:
			segs = append(segs, derive.Segment{File: name, Start: start, Length: e.Info.Size()})
		}
	}
	slices.SortFunc(segs, func(a, b derive.Segment) int { return cmp.Compare(a.Start, b.Start) })
	return segs, nil
}

// CheckRun reports wrong lengths, gaps and overlaps among the segments of one log or queue. A short segment counts
// as the last if only unused ones follow it.
func CheckRun(segs []derive.Segment, size int64, unused func(derive.Segment) bool, report func(finding.Finding)) {
	last := len(segs) - 1
	if last > 0 && slices.ContainsFunc(segs[:last], func(s derive.Segment) bool { return s.Length < size }) {
		for last > 0 && segs[last].Length > 0 && unused(segs[last]) {
			last--
		}
	}
	for i, s := range segs {
		checkLength(s, size, i >= last, report)
		if i == 0 {
			continue
		}
		before := segs[i-1]
		switch end := max(before.Start+size, before.End()); {
		case s.Start > end:
			report(finding.Finding{
				Kind: finding.Gap, Severity: finding.Warning, File: s.File, From: end, To: s.Start,
				Text: fmt.Sprintf("%d bytes are missing between %s and %s", s.Start-end, before.File, s.File),
			})
		case s.Start < before.End():
			report(finding.Finding{
				Kind: finding.Overlap, Severity: finding.Error, File: s.File, From: s.Start, To: before.End(),
				Text: fmt.Sprintf("%s extends to %d", before.File, before.End()),
			})
		}
	}
}

func checkLength(s derive.Segment, size int64, last bool, report func(finding.Finding)) {
	f := finding.Finding{Severity: finding.Error, File: s.File}
	switch {
	case size > 0 && s.Start%size != 0:
		f.Kind, f.Text = finding.WrongSize, fmt.Sprintf("the name %d is not a multiple of the file size %d", s.Start, size)
	case s.Length == size:
		return
	case last && s.Length == 0:
		f.Kind, f.Severity, f.Text = finding.EmptySegment, finding.Warning, fmt.Sprintf("no bytes, %d expected", size)
	case last && s.Length < size:
		f.Kind, f.Severity, f.Offset = finding.ShortSegment, finding.Warning, s.Length
		f.Text = fmt.Sprintf("%d bytes, %d expected", s.Length, size)
	default:
		f.Kind, f.Text = finding.WrongSize, fmt.Sprintf("%d bytes, %d expected", s.Length, size)
	}
	report(f)
}

// SegmentOf returns the index of the segment that contains position pos.
func SegmentOf(segs []derive.Segment, pos int64) (int, bool) {
	i := sort.Search(len(segs), func(k int) bool { return segs[k].End() > pos })
	return i, i < len(segs) && segs[i].Start <= pos
}

// PlaceIn returns the file that contains position pos, and the offset in it. Without such a segment both are zero.
func PlaceIn(segs []derive.Segment, pos int64) (file string, offset int64) {
	n, ok := SegmentOf(segs, pos)
	if !ok {
		return "", 0
	}
	return segs[n].File, pos - segs[n].Start
}

// ZeroFile reports whether a file is all zeros.
func (t Tree) ZeroFile(seg derive.Segment) bool {
	f, err := t.Open(seg.File)
	if err != nil {
		return false
	}
	defer f.Close()
	at, err := f.NextByte(0, seg.Length)
	return err == nil && at >= seg.Length
}

// StartOf returns the position at which some segments begin, or 0 if there are none.
func StartOf(segs []derive.Segment) int64 {
	if len(segs) == 0 {
		return 0
	}
	return segs[0].Start
}
