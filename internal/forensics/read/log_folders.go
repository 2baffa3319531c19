package read

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/dledger"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// DLedger is the part of the commit log that DLedger wrote.
type DLedger struct {
	*dledger.Log
	Dir  string // the member's folder
	Data string // the folder of the segments
}

// DLedger returns the DLedger log, or nil if the store has none.
func (d *Dir) DLedger() (*DLedger, error) { return d.openDLedger() }

// HasLog reports whether the store has a commit log in any form.
func (d *Dir) HasLog() bool {
	dl, err := d.DLedger()
	return dl != nil || err != nil || d.Exists(derive.CommitLogDir)
}

// InLogFolder reports whether a file is in one of the folders that hold the commit log.
func (d *Dir) InLogFolder(file string) bool {
	return slices.Contains(d.LogFolders(), path.Dir(file))
}

// LogFolders returns all folders that hold segments of the commit log.
func (d *Dir) LogFolders() []string {
	folders := append([]string{derive.CommitLogDir}, d.logFolders...)
	if dl, _ := d.DLedger(); dl != nil && dl.Data != derive.CommitLogDir {
		folders = append(folders, dl.Data)
	}
	return folders
}

// LogSegments lists the segments of the commit log from all its folders.
func (d *Dir) LogSegments(report func(finding.Finding)) ([]derive.Segment, error) {
	dl, err := d.DLedger()
	if err != nil {
		return nil, err
	}
	var all []derive.Segment
	for _, dir := range d.LogFolders() {
		segs, err := d.ListSegments(dir, func(f finding.Finding) {
			if dl == nil || f.File != dl.Dir {
				report(f)
			}
		})
		if err != nil {
			return nil, err
		}
		if dl != nil && dir == dl.Data && len(segs) > 0 { // the plain log may have allocated a segment ahead
			all = slices.DeleteFunc(all, func(s derive.Segment) bool { return s.Start >= segs[0].Start && d.ZeroFile(s) })
		}
		all = append(all, segs...)
	}
	slices.SortStableFunc(all, func(a, b derive.Segment) int { return cmp.Compare(a.Start, b.Start) })
	if dl != nil {
		dl.ReportMissing(all, report)
	}
	return all, nil
}

// ReportMissing keeps a DLedger log that has lost entries from passing for a short or empty one.
func (l *DLedger) ReportMissing(segs []derive.Segment, report func(finding.Finding)) {
	switch last := l.Last(); {
	case last.Index < l.CommittedIndex:
		report(finding.Finding{Kind: finding.BadFile, Severity: finding.Error, File: l.Data, Text: fmt.Sprintf(
			"the DLedger entries %d to %d were committed, but are missing or damaged", last.Index+1, l.CommittedIndex)})
	case last.Index < 0 && len(segs) > 0 && path.Dir(segs[0].File) == l.Data:
		report(finding.Finding{
			Kind: finding.EmptyLog, Severity: finding.Warning, File: l.Data,
			Text: "the DLedger log has segments, but no readable entry",
		})
	}
}

// findDLedger opens the store's DLedger log. It returns nil if there is none.
func (d *Dir) findDLedger() (*DLedger, error) {
	var members, withData []string
	for _, pattern := range []string{dledger.FolderPrefix + "*", derive.CommitLogDir + "/" + dledger.FolderPrefix + "*"} {
		names, _ := fs.Glob(d.FS, pattern) // fails only for a bad pattern
		for _, name := range names {
			if info, err := fs.Stat(d.FS, name); err == nil && !info.IsDir() {
				continue
			}
			segs, err := d.ListSegments(path.Join(name, "data"), finding.Ignore)
			if err != nil {
				return nil, err
			}
			members = append(members, name)
			if len(segs) > 0 {
				withData = append(withData, name)
			}
		}
	}
	if len(members) == 0 {
		return nil, nil
	}
	if len(withData) > 1 {
		return nil, fmt.Errorf("several DLedger logs (%s): move away all but the one that dLegerSelfId names", strings.Join(withData, ", "))
	}
	l := &DLedger{Dir: slices.Concat(withData, members)[0]}
	l.Data = path.Join(l.Dir, "data")
	switch {
	case len(withData) == 0 && d.holdsEntries(derive.CommitLogDir):
		l.Data = derive.CommitLogDir
	case !d.Exists(l.Data):
		return nil, fmt.Errorf("%s is missing: if storePathDLedgerCommitLog moved the DLedger log, name that directory with --commitlog", l.Data)
	}
	var err error
	if l.Log, err = dledger.Open(d.Mapped(), l.Dir, l.Data); err != nil {
		return nil, err
	}
	return l, nil
}

// holdsEntries reports whether a segment in dir starts with a DLedger entry.
func (d *Dir) holdsEntries(dir string) bool {
	segs, _ := d.ListSegments(dir, finding.Ignore)
	return slices.ContainsFunc(segs, func(s derive.Segment) bool {
		b, _ := d.ReadPrefix(s.File, dledger.HeaderSize)
		_, ok := dledger.DecodeHeader(b, s.Start)
		return ok
	})
}

// findLogFolders returns the numbered folders beside commitlog, such as commitlog2, that hold the rest of the log. A
// folder that repeats a segment is a copy and does not count.
func (d *Dir) findLogFolders(root []fs.DirEntry) []string {
	if d.HasNamedLog() {
		return nil
	}
	var found []string
	for _, e := range root {
		if !derive.IsNumberedLogFolder(e.Name()) {
			continue
		}
		segs, _ := d.ListSegments(e.Name(), finding.Ignore) // an unreadable folder shows as a gap in the log
		repeats := false
		for _, other := range append([]string{derive.CommitLogDir}, found...) {
			repeats = repeats || slices.ContainsFunc(segs, func(s derive.Segment) bool { return d.Exists(path.Join(other, path.Base(s.File))) })
		}
		if len(segs) > 0 && !repeats {
			found = append(found, e.Name())
		}
	}
	return found
}
