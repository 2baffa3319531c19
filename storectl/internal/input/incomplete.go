package input

import (
	"context"
	"io"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// ReportIncomplete reports the parts that the log lacks after a physical offset, for a verb that does not walk all of it.
// A walk reports the same findings. It reads the last segment only if that is full or short, as it is after an interrupted copy.
func ReportIncomplete(a *cli.App, d *read.Dir, from int64) {
	if selection.IsBackup(d) { // each read is a download, and "backup verify" finds its gaps
		return
	}
	report := func(f finding.Finding) {
		cutShort := f.Kind == finding.ShortSegment && d.Clean() // a running broker may still be allocating the file
		if cutShort || f.Kind == finding.Gap && f.To > from || f.Kind == kinds.Missing {
			a.Finding(f)
		}
	}
	segments, size, _ := d.Segments(report) // the verb meets the error too
	for _, last := range slices.Backward(segments) {
		if !hasData(d, last, 0, 8) {
			continue
		}
		if last.Length < size || hasData(d, last, max(0, last.Length-fullSegmentSlack), last.Length) {
			ctx := context.WithoutCancel(a.Verb.Context()) // the verb may have done its work, and must not end as if the log were whole
			for _, err := range d.Log(ctx, read.LogRange{From: last.Start}, report) {
				if err != nil {
					break
				}
			}
		}
		return
	}
}

// fullSegmentSlack is the most that a full segment leaves unused, if messages have up to twice their default limit of 4 MiB.
const fullSegmentSlack = 8 << 20

// hasData reports whether a segment has other bytes than zeros between two offsets. It reports true if it cannot tell.
func hasData(d *read.Dir, s derive.Segment, from, to int64) bool {
	f, err := d.FS.Open(s.File)
	if err != nil {
		return true
	}
	defer func() { _ = f.Close() }() // read-only
	file, ok := f.(io.ReaderAt)
	if !ok {
		return true
	}
	piece := make([]byte, min(to-from, 64<<10))
	for at := from; at < min(to, s.Length); at += int64(len(piece)) {
		n, err := file.ReadAt(piece, at)
		if !sparse.AllZero(piece[:n]) || err != nil && n == 0 {
			return true
		}
	}
	return false
}
