package storefs

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/inspect/internal/finding"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Segment is one file of a log or queue. Its name is the byte offset at which it starts.
type Segment struct {
	File   string // path inside the store directory
	Start  int64  // from the file name
	Length int64  // actual size in bytes
}

// End returns the offset just past the segment's last byte.
func (s Segment) End() int64 { return s.Start + s.Length }

// ListSegments lists the segments of a folder in order and reports other names.
func (t Tree) ListSegments(dir string, report func(finding.Finding)) ([]Segment, error) {
	entries, err := t.List(dir)
	if err != nil {
		return nil, err
	}
	var segs []Segment
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		start, ok := mappedfile.ParseSegmentName(e.Name)
		switch {
		case !ok:
			report(finding.Foreign(name, "a name of 20 digits is expected here"))
		case !e.Info.Mode().IsRegular():
			report(finding.Foreign(name, NotRegular(e.Info)))
		default:
			segs = append(segs, Segment{File: name, Start: start, Length: e.Info.Size()})
		}
	}
	slices.SortFunc(segs, func(a, b Segment) int { return cmp.Compare(a.Start, b.Start) })
	return segs, nil
}

// maxCandidates limits the lengths that InferSize tries.
const maxCandidates = 16

// InferSize returns the most likely segment size, or 0 if all files are empty. It picks the file length that divides
// the most names. Ties go to the most frequent length and then to the largest, because damage usually shortens a
// file.
func InferSize(segs []Segment) int64 {
	count := make(map[int64]int)
	for _, s := range segs {
		if s.Length > 0 {
			count[s.Length]++
		}
	}
	lengths := make([]int64, 0, len(count))
	for l := range count {
		lengths = append(lengths, l)
	}
	slices.SortFunc(lengths, func(a, b int64) int {
		return cmp.Or(cmp.Compare(count[b], count[a]), cmp.Compare(b, a))
	})
	var best, fits int64
	for _, l := range lengths[:min(len(lengths), maxCandidates)] {
		n := int64(0)
		for _, s := range segs {
			if s.Start%l == 0 {
				n++
			}
		}
		if n > fits || n == fits && (count[l] > count[best] || count[l] == count[best] && l > best) {
			best, fits = l, n
		}
	}
	return cmp.Or(sizeOfCutFiles(segs, best), best)
}

// sizeOfCutFiles returns the distance between neighbouring names if the files of length best were cut short, or else 0. That is
// so if best does not fit the distance, or if a longer file exists. No file may exceed the distance.
func sizeOfCutFiles(segs []Segment, best int64) (distance int64) {
	longest := int64(0)
	for i, s := range segs {
		longest = max(longest, s.Length)
		if i == 0 || s.Start <= segs[i-1].Start {
			continue
		}
		if d := s.Start - segs[i-1].Start; (distance == 0 || d < distance) && path.Dir(s.File) == path.Dir(segs[i-1].File) {
			distance = d
		}
	}
	if best == 0 || distance < longest || distance%best == 0 && best == longest ||
		slices.ContainsFunc(segs, func(s Segment) bool { return s.Start%distance != 0 }) {
		return 0
	}
	return distance
}

// CheckRun reports wrong lengths, gaps and overlaps among the segments of one log or queue. A short segment counts
// as the last if only unused ones follow it.
func CheckRun(segs []Segment, size int64, unused func(Segment) bool, report func(finding.Finding)) {
	last := len(segs) - 1
	if last > 0 && slices.ContainsFunc(segs[:last], func(s Segment) bool { return s.Length < size }) {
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

func checkLength(s Segment, size int64, last bool, report func(finding.Finding)) {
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
func SegmentOf(segs []Segment, pos int64) (int, bool) {
	i := sort.Search(len(segs), func(k int) bool { return segs[k].End() > pos })
	return i, i < len(segs) && segs[i].Start <= pos
}

// ZeroFile reports whether a file is all zeros.
func (t Tree) ZeroFile(seg Segment) bool {
	f, err := t.Open(seg.File)
	if err != nil {
		return false
	}
	defer f.Close()
	at, err := f.NextByte(0, seg.Length)
	return err == nil && at >= seg.Length
}
