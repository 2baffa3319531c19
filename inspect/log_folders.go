package inspect

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/dledger"
)

// ledgerLog is the part of the commit log that DLedger wrote.
type ledgerLog struct {
	*dledger.Log
	dir  string // the member's folder
	data string // the folder of the segments
}

// hasLog reports whether the store has a commit log in any form.
func (d *Dir) hasLog() bool {
	ledger, err := d.ledger()
	return ledger != nil || err != nil || d.exists(commitLogDir)
}

// inLogFolder reports whether a file is in one of the folders that hold the commit log.
func (d *Dir) inLogFolder(file string) bool {
	return slices.Contains(d.allLogFolders(), path.Dir(file))
}

func (d *Dir) allLogFolders() []string {
	folders := append([]string{commitLogDir}, d.logFolders...)
	if ledger, _ := d.ledger(); ledger != nil && ledger.data != commitLogDir {
		folders = append(folders, ledger.data)
	}
	return folders
}

// logSegments lists the segments of the commit log from all its folders.
func (d *Dir) logSegments(report func(Finding)) ([]Segment, error) {
	ledger, err := d.ledger()
	if err != nil {
		return nil, err
	}
	var all []Segment
	for _, dir := range d.allLogFolders() {
		segs, err := d.listSegments(dir, func(f Finding) {
			if ledger == nil || f.File != ledger.dir {
				report(f)
			}
		})
		if err != nil {
			return nil, err
		}
		if ledger != nil && dir == ledger.data && len(segs) > 0 { // the plain log may have allocated a segment ahead
			all = slices.DeleteFunc(all, func(s Segment) bool { return s.Start >= segs[0].Start && d.zeroFile(s) })
		}
		all = append(all, segs...)
	}
	slices.SortStableFunc(all, func(a, b Segment) int { return cmp.Compare(a.Start, b.Start) })
	if ledger != nil {
		ledger.reportMissing(all, report)
	}
	return all, nil
}

// reportMissing keeps a DLedger log that has lost entries from passing for a short or empty one.
func (l *ledgerLog) reportMissing(segs []Segment, report func(Finding)) {
	switch last := l.Last(); {
	case last.Index < l.CommittedIndex:
		report(Finding{Kind: BadFile, Severity: Error, File: l.data, Text: fmt.Sprintf(
			"the DLedger entries %d to %d were committed, but are missing or damaged", last.Index+1, l.CommittedIndex)})
	case last.Index < 0 && len(segs) > 0 && path.Dir(segs[0].File) == l.data:
		report(Finding{Kind: EmptyLog, Severity: Warning, File: l.data, Text: "the DLedger log has segments, but no readable entry"})
	}
}

// findLedger opens the store's DLedger log. It returns nil if there is none.
func (d *Dir) findLedger() (*ledgerLog, error) {
	var members, withData []string
	for _, pattern := range []string{dledger.FolderPrefix + "*", commitLogDir + "/" + dledger.FolderPrefix + "*"} {
		names, _ := fs.Glob(d.fsys, pattern) // fails only for a bad pattern
		for _, name := range names {
			if info, err := fs.Stat(d.fsys, name); err == nil && !info.IsDir() {
				continue
			}
			segs, err := d.listSegments(path.Join(name, "data"), func(Finding) {})
			if err != nil {
				return nil, err
			}
			if members = append(members, name); len(segs) > 0 {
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
	l := &ledgerLog{dir: slices.Concat(withData, members)[0]}
	l.data = path.Join(l.dir, "data")
	switch {
	case len(withData) == 0 && d.holdsEntries(commitLogDir):
		l.data = commitLogDir
	case !d.exists(l.data):
		return nil, fmt.Errorf("%s is missing: if storePathDLedgerCommitLog moved the DLedger log, name that directory with --commitlog", l.data)
	}
	var err error
	if l.Log, err = dledger.Open(d.mapped(), l.dir, l.data); err != nil {
		return nil, err
	}
	return l, nil
}

// holdsEntries reports whether a segment in dir starts with a DLedger entry.
func (d *Dir) holdsEntries(dir string) bool {
	segs, _ := d.listSegments(dir, func(Finding) {})
	return slices.ContainsFunc(segs, func(s Segment) bool {
		b, _ := d.readPrefix(s.File, dledger.HeaderSize)
		_, ok := dledger.DecodeHeader(b, s.Start)
		return ok
	})
}

// findLogFolders returns the numbered folders beside commitlog, such as commitlog2, that hold the rest of the log. A
// folder that repeats a segment is a copy and does not count.
func (d *Dir) findLogFolders(root []fs.DirEntry) []string {
	if _, named := d.fsys.(splitFS); named {
		return nil
	}
	var found []string
	for _, e := range root {
		if !derive.IsNumberedLogFolder(e.Name()) {
			continue
		}
		segs, _ := d.listSegments(e.Name(), func(Finding) {}) // an unreadable folder shows as a gap in the log
		repeats := false
		for _, other := range append([]string{commitLogDir}, found...) {
			repeats = repeats || slices.ContainsFunc(segs, func(s Segment) bool { return d.exists(path.Join(other, path.Base(s.File))) })
		}
		if len(segs) > 0 && !repeats {
			found = append(found, e.Name())
		}
	}
	return found
}
