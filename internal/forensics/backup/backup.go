package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Result summarizes a finished snapshot.
type Result struct {
	At     int64 `json:"at"`     // start of the snapshot in ms
	LogEnd int64 `json:"logEnd"` // end of the last included record
	Clean  bool  `json:"clean"`  // the store was stopped cleanly
	Shared int   `json:"shared"` // files that are clones or hard links
	Copied int   `json:"copied"`
	Bytes  int64 `json:"bytes"` // copied
	// LeftOut counts the omitted non-zero bytes after the last record: a write in progress or a torn record.
	LeftOut int64 `json:"leftOut"`
}

// Run backs up a store, even while a broker writes to it. The target chooses the modes of its files, which may hold passwords.
//
// It copies the derived files first and the log last,
// so nothing in the backup points past its log. Opening the backup dispatches the remaining records. Full segments
// are shared if possible, and other files are copied sparsely. Incomplete writes and the lock file are omitted.
// Missing and truncated segments of the log are reported; the backup is still made. The same holds for tiered
// storage that is not found. Otherwise the backup gets a copy of it.
func Run(ctx context.Context, d *read.Dir, to snapshot.Target, report func(finding.Finding)) (*Result, error) {
	s, err := newSource(d, report)
	if err != nil {
		return nil, err
	}
	res, err := snapshot.Copy(ctx, s, to, s.options)
	if err != nil {
		return nil, err
	}
	s.out.LogEnd, s.out.Shared, s.out.Copied, s.out.Bytes, s.out.LeftOut = res.LogEnd, res.Shared, res.Copied, res.Bytes, res.LeftOut
	if err := s.reportMissingLog(ctx); err != nil {
		return nil, err
	}
	return s.out, nil
}

// source is the snapshot.Source for a directory of any line and mode.
type source struct {
	dir     *read.Dir
	report  func(finding.Finding)
	out     *Result
	options snapshot.Options
	links   map[string]bool  // see foreignLinks
	log     []derive.Segment // as last listed
}

func newSource(d *read.Dir, report func(finding.Finding)) (*source, error) {
	s := &source{dir: d.Stored(), report: report, out: &Result{At: time.Now().UnixMilli(), Clean: d.Clean()}}
	root, err := fs.Stat(s.dir.FS, ".")
	if err != nil {
		return nil, err
	}
	if s.links, err = s.foreignLinks(); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(s.links)) {
		s.leaveOut(name, "a link with a name that no store uses")
	}
	s.options = snapshot.Options{
		Clean: s.out.Clean, Root: root, LogFolders: s.dir.LogFolders(),
		LeftOut: s.leaveOut, Version: s.dir.Version, CopyTogether: s.copyDatabase,
		Tiered: tiered.Options{Dir: d.TieredDir}, WithoutTiered: func(err error) {
			report(finding.Finding{
				Kind: finding.NotRead, Severity: finding.Warning, File: tiered.MetadataFile,
				Text: "the backup is incomplete: " + err.Error(),
			})
		},
	}
	return s, nil
}

func (s *source) leaveOut(name, why string) {
	f := finding.Foreign(name, why+"; it is left out")
	if layout.IsKept(name) {
		f.Kind, f.Severity, f.Text = finding.BadKeptFile, finding.Error, why+"; the backup is incomplete, like its source"
	}
	s.report(f)
}

func (s *source) FS() mappedfile.FS { return s.dir.Mapped() }

func (s *source) IndexShape() index.Shape { return indexfile.Shape(s.dir.Tree) }

func (s *source) List(dir string) (list []snapshot.Entry, err error) {
	entries, err := s.dir.List(dir)
	if err != nil {
		return nil, err
	}
	if dir == "." {
		entries = slices.DeleteFunc(entries, func(e storefs.Entry) bool { return s.links[e.Name] })
		if dl, _ := s.dir.DLedger(); dl != nil && path.Dir(dl.Dir) == derive.CommitLogDir {
			entries = append(entries, storefs.Entry{Name: dl.Dir})
		}
	}
	for _, e := range entries {
		var err error
		if name := path.Join(dir, e.Name); e.Info == nil || !e.Info.Mode().IsRegular() && fs.ValidPath(name) {
			e.Info, err = fs.Stat(s.dir.FS, name) // a listing lacks the identity of a folder, and has broken links
		}
		if err == nil {
			list = append(list, snapshot.Entry{Name: e.Name, Info: e.Info})
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return list, nil
}

func (s *source) Open(name string) (*snapshot.File, error) {
	f, err := s.dir.Open(name)
	if err != nil {
		return nil, err
	}
	if opened, ok := f.Closer.(fs.File); ok { // the broker may have replaced the file since it was measured
		if info, err := opened.Stat(); err == nil {
			f.Size = info.Size()
		}
	}
	return &snapshot.File{Reader: f.ReaderAt, Closer: f.Closer, Size: f.Size}, nil
}

func (s *source) Log() (list []snapshot.Segment, err error) {
	s.log, err = s.dir.LogSegments(finding.Ignore)
	dl, _ := s.dir.DLedger()
	for _, seg := range s.log {
		uncommitted := dl != nil && seg.End() > dl.CommittedEnd
		list = append(list, snapshot.Segment{File: seg.File, Start: seg.Start, Length: seg.Length, Unsettled: uncommitted})
	}
	return list, err
}

func (s *source) RecordsEnd(seg snapshot.Segment, f *snapshot.File) (end int64, err error) {
	l, err := s.dir.NewLogFile(derive.Segment{File: seg.File, Start: seg.Start, Length: seg.Length}, &storefs.File{ReaderAt: f.Reader, Closer: f.Closer, Size: f.Size})
	if err != nil {
		return 0, err
	}
	return l.RecordsEnd()
}

// reportMissingLog reports the parts of the log that the store lacks, and that the backup therefore lacks too.
func (s *source) reportMissingLog(ctx context.Context) error {
	if dl, _ := s.dir.DLedger(); dl != nil {
		dl.ReportMissing(s.log, s.report)
	}
	report := func(f finding.Finding) {
		f.Text += "; the backup is incomplete, like its source"
		s.report(f)
	}
	_, _, err := s.dir.Segments(func(f finding.Finding) {
		// A running broker may still be allocating its last segment.
		cutShort := f.Kind == finding.ShortSegment && s.out.Clean
		if f.Kind == finding.Gap || f.Kind == finding.WrongSize || cutShort {
			report(f)
		}
	})
	if err != nil || !s.out.Clean {
		return err
	}
	// Only the queues show that the last segments are gone. Unreadable queues do not prevent a backup.
	for u, err := range s.dir.Queues(ctx, read.QueueFilter{}, finding.Ignore) {
		if err == nil && !u.IsFiller() && u.PhysicalOffset >= s.out.LogEnd {
			text := fmt.Sprintf("a unit points to %d, but the log ends at %d", u.PhysicalOffset, s.out.LogEnd)
			report(finding.Finding{Kind: finding.UnitBeyond, Severity: finding.Warning, File: u.File, Offset: u.Offset, Text: text})
			break
		}
	}
	return ctx.Err()
}

// foreignLinks returns the top-level symbolic links with unknown names. They may lead anywhere, so they are not
// copied.
func (s *source) foreignLinks() (map[string]bool, error) {
	names, err := fs.ReadDir(s.dir.FS, ".")
	links := make(map[string]bool)
	for _, n := range names {
		if n.Type() == fs.ModeSymlink && !s.dir.KnownInRoot(n.Name()) {
			links[n.Name()] = true
		}
	}
	return links, err
}
