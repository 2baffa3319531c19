package read

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/lostlog"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// MissingLog returns a finding of kind [finding.EmptyLog] if the commit log has no record, although other files show that it had some.
// Its text names the folders in the store that look like the log, with the path of Dir.Store, or DIR. MissingLog returns false for a
// store that never had a message, and for a log that cannot be read. On a sound store it reads only a few bytes.
func (d *Dir) MissingLog(ctx context.Context) (finding.Finding, bool) {
	segs, err := d.LogSegments(finding.Ignore)
	if err != nil || slices.ContainsFunc(segs, d.beginsWithData) {
		return finding.Finding{}, false
	}
	start := storefs.StartOf(segs) // earlier records have expired
	witness := d.refersToLog(ctx, start)
	if witness == "" {
		witness = lostlog.Log{HasSegments: len(segs) > 0, Start: start}.Witness(d.Mapped(), d.Checkpoint().Physic)
	}
	if list, _ := d.Kept(); witness == "" && len(segs) == 0 && !list.IsEmpty() {
		witness = layout.KeptList
	}
	if witness == "" {
		return finding.Finding{}, false
	}
	// List the log again: a running broker may have stored its first message meanwhile.
	segs, err = d.LogSegments(finding.Ignore)
	if err != nil || slices.ContainsFunc(segs, func(s derive.Segment) bool { return s.Length > 0 && !d.unused(s) }) {
		return finding.Finding{}, false
	}
	hint := d.MisplacedLogHint("; if the log is in another directory, name that with --commitlog")
	return finding.Finding{Kind: finding.EmptyLog, Severity: finding.Error, File: derive.CommitLogDir, Text: fmt.Sprintf(
		"the log is missing (%s), but %s refers to records%s", d.stateOfEmptyLog(segs), witness, hint)}, true
}

// MissingLogOrFragment is [Dir.MissingLog] that also knows a folder with only a few files of a store.
func (d *Dir) MissingLogOrFragment(ctx context.Context) (finding.Finding, bool) {
	if f, missing := d.MissingLog(ctx); missing || !d.IsFragmentWithoutLog() {
		return f, missing
	}
	return finding.Finding{
		Kind: finding.EmptyLog, Severity: finding.Warning, File: derive.CommitLogDir,
		Text: "the log is missing (it has no segment), but the other files are only a part of a store; copy it again, or name its directory with --commitlog",
	}, true
}

// IsFragmentWithoutLog reports whether the log has no segment, and the other files are only a part of a store.
func (d *Dir) IsFragmentWithoutLog() bool {
	if !lostlog.IsFragment(d.FS) {
		return false
	}
	// The log is listed last, because a running broker may store its first message meanwhile.
	segments, _, err := d.Segments(finding.Ignore)
	return err == nil && len(segments) == 0
}

// beginsWithData reports whether a segment starts with bytes other than zeros, or cannot be read.
func (d *Dir) beginsWithData(s derive.Segment) bool {
	b, err := d.ReadPrefix(s.File, 8)
	return s.Length > 0 && (err != nil || !mappedfile.AllZero(b))
}

// refersToLog returns a queue or index file that refers to a record at or after a physical offset, or "".
func (d *Dir) refersToLog(ctx context.Context, from int64) string {
	for u, err := range d.Queues(ctx, QueueFilter{}, finding.Ignore) {
		if err == nil && !u.IsFiller() && u.Size > 0 && u.PhysicalOffset >= from {
			return path.Dir(u.File)
		}
	}
	for x, err := range indexfile.All(ctx, d.Tree, finding.Ignore) {
		if err == nil && x.Keys() > 0 && x.EndOffset >= from {
			return x.File
		}
	}
	return ""
}

func (d *Dir) stateOfEmptyLog(segs []derive.Segment) string {
	if len(segs) > 0 {
		return "its files hold no record"
	}
	if d.Exists(derive.CommitLogDir) {
		return "its folder has no segment"
	}
	if _, err := fs.Lstat(d.Stored().FS, derive.CommitLogDir); err == nil {
		return "its folder is a broken link"
	}
	return "there is no such folder"
}

// MisplacedLogHint names the folders that look like the log, or returns otherwise.
func (d *Dir) MisplacedLogHint(otherwise string) string {
	return derive.MisplacedLogHint(d.Stored().Mapped(), derive.AddLog, remedy.Textf("%s", otherwise)).TextFor(d.Store)
}
