package inspect

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// MissingLog returns a finding of kind [EmptyLog] if the commit log has no record, although queues or index refer to some. Its
// text names the folders in the store that look like the log, with the path of Dir.Store, or DIR. MissingLog returns false for a
// store that never had a message, and for a log that cannot be read. On a sound store it reads only a few bytes.
func (d *Dir) MissingLog(ctx context.Context) (Finding, bool) {
	segs, err := d.logSegments(func(Finding) {})
	if err != nil || slices.ContainsFunc(segs, d.beginsWithData) {
		return Finding{}, false
	}
	start := int64(0)
	if len(segs) > 0 {
		start = segs[0].Start // earlier records have expired
	}
	witness := d.refersToLog(ctx, start)
	if witness == "" {
		return Finding{}, false
	}
	// List the log again: a running broker may have stored its first message meanwhile.
	segs, err = d.logSegments(func(Finding) {})
	if err != nil || slices.ContainsFunc(segs, func(s Segment) bool { return s.Length > 0 && !d.unused(s) }) {
		return Finding{}, false
	}
	hint := d.misplacedLogHint("; if the log is in another directory, name that with --commitlog")
	return Finding{Kind: EmptyLog, Severity: Error, File: commitLogDir, Text: fmt.Sprintf(
		"the log is missing (%s), but %s refers to records%s", d.stateOfEmptyLog(segs), witness, hint)}, true
}

// beginsWithData reports whether a segment starts with bytes other than zeros, or cannot be read.
func (d *Dir) beginsWithData(s Segment) bool {
	b, err := d.readPrefix(s.File, 8)
	return s.Length > 0 && (err != nil || !mappedfile.AllZero(b))
}

// refersToLog returns a queue or index file that refers to a record at or after a physical offset, or "".
func (d *Dir) refersToLog(ctx context.Context, from int64) string {
	for u, err := range d.Queues(ctx, QueueFilter{}, func(Finding) {}) {
		if err == nil && !u.IsFiller() && u.Size > 0 && u.PhysicalOffset >= from {
			return path.Dir(u.File)
		}
	}
	for x, err := range d.IndexFiles(ctx, func(Finding) {}) {
		if err == nil && x.Keys() > 0 && x.EndOffset >= from {
			return x.File
		}
	}
	return ""
}

func (d *Dir) stateOfEmptyLog(segs []Segment) string {
	if len(segs) > 0 {
		return "its files hold no record"
	}
	if d.exists(commitLogDir) {
		return "its folder has no segment"
	}
	if _, err := fs.Lstat(d.stored().fsys, commitLogDir); err == nil {
		return "its folder is a broken link"
	}
	return "there is no such folder"
}

// misplacedLogHint names the folders that look like the log, or returns otherwise.
func (d *Dir) misplacedLogHint(otherwise string) string {
	return derive.MisplacedLogHint(d.stored().mapped(), derive.AddLog, remedy.Textf("%s", otherwise)).TextFor(d.Store)
}
