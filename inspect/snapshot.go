package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/snapshot"
	"github.com/rocketstore/rocketstore/internal/tiered"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// SnapshotTarget is the directory that receives a snapshot. Names are relative to the store directory.
type SnapshotTarget interface {
	// Share clones or hard-links a file of the store. If it returns errors.ErrUnsupported, the file is copied.
	Share(name string) error
	// Create creates a zero-filled file and its parent folders.
	Create(name string, size int64) (SnapshotFile, error)
	// Open opens a file that was created.
	Open(name string) (SnapshotFile, error)
	// Mkdir creates an empty folder.
	Mkdir(name string) error
}

// ResumableTarget is a [SnapshotTarget] that keeps the copies of an interrupted snapshot. A version is an opaque text that
// changes with the store's file. The target must discard earlier copies that the snapshot does not reuse.
type ResumableTarget interface {
	SnapshotTarget
	// Reuse reports whether the target has a complete copy of this version, which then belongs to the snapshot.
	Reuse(name, version string) bool
	// Copied announces that a copy is complete and will not be changed.
	Copied(name, version string) error
}

// SnapshotFile is one file of a snapshot: an io.ReaderAt, io.WriterAt and io.Closer.
type SnapshotFile = snapshot.TargetFile

// Snapshot summarizes a finished snapshot.
type Snapshot struct {
	At     int64 `json:"at"`     // start of the snapshot in ms
	LogEnd int64 `json:"logEnd"` // end of the last included record
	Clean  bool  `json:"clean"`  // the store was stopped cleanly
	Shared int   `json:"shared"` // files that are clones or hard links
	Copied int   `json:"copied"`
	Bytes  int64 `json:"bytes"` // copied
	// LeftOut counts the omitted non-zero bytes after the last record: a write in progress or a torn record.
	LeftOut int64 `json:"leftOut"`
}

// Snapshot backs up a store, even while a broker writes to it. It copies the derived files first and the log last,
// so nothing in the backup points past its log. Opening the backup dispatches the remaining records. Full segments
// are shared if possible, and other files are copied sparsely. Incomplete writes and the lock file are omitted.
// Missing and truncated segments of the log are reported; the backup is still made. The same holds for tiered
// storage that is not found. Otherwise the backup gets a copy of it.
func (d *Dir) Snapshot(ctx context.Context, to SnapshotTarget, report func(Finding)) (*Snapshot, error) {
	s := &snapshotter{dir: d.stored(), report: report, out: &Snapshot{At: time.Now().UnixMilli(), Clean: !d.exists(recovery.AbortFile)}}
	root, err := fs.Stat(s.dir.fsys, ".")
	if err != nil {
		return nil, err
	}
	if s.links, err = s.foreignLinks(); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(s.links)) {
		s.leaveOut(name, "a link with a name that no store uses")
	}
	res, err := snapshot.Copy(ctx, s, to, snapshot.Options{
		Clean: s.out.Clean, Root: root, LogFolders: s.dir.allLogFolders(),
		LeftOut: s.leaveOut, Version: s.dir.fileVersion, CopyTogether: s.copyDatabase,
		Tiered: tiered.Options{Dir: d.TieredDir}, WithoutTiered: func(err error) {
			report(Finding{Kind: NotRead, Severity: Warning, File: tiered.MetadataFile, Text: "the backup is incomplete: " + err.Error()})
		},
	})
	if err != nil {
		return nil, err
	}
	s.out.LogEnd, s.out.Shared, s.out.Copied, s.out.Bytes, s.out.LeftOut = res.LogEnd, res.Shared, res.Copied, res.Bytes, res.LeftOut
	if err := s.reportMissingLog(ctx); err != nil {
		return nil, err
	}
	return s.out, nil
}

// snapshotter is the snapshot.Source for a directory of any line and mode.
type snapshotter struct {
	dir    *Dir
	report func(Finding)
	out    *Snapshot
	links  map[string]bool // see foreignLinks
	log    []Segment       // as last listed
}

func (s *snapshotter) leaveOut(name, why string) { s.report(foreign(name, why+"; it is left out")) }

func (s *snapshotter) FS() mappedfile.FS       { return s.dir.mapped() }
func (s *snapshotter) IndexShape() index.Shape { return s.dir.indexShape() }

func (s *snapshotter) List(dir string) (list []snapshot.Entry, err error) {
	entries, err := s.dir.list(dir)
	if err != nil {
		return nil, err
	}
	if dir == "." {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return s.links[e.name] })
		if ledger, _ := s.dir.ledger(); ledger != nil && path.Dir(ledger.dir) == commitLogDir {
			entries = append(entries, entry{name: ledger.dir})
		}
	}
	for _, e := range entries {
		var err error
		if name := path.Join(dir, e.name); e.info == nil || !e.info.Mode().IsRegular() && fs.ValidPath(name) {
			e.info, err = fs.Stat(s.dir.fsys, name) // a listing lacks the identity of a folder, and has broken links
		}
		if err == nil {
			list = append(list, snapshot.Entry{Name: e.name, Info: e.info})
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return list, nil
}

func (s *snapshotter) Open(name string) (*snapshot.File, error) {
	f, err := s.dir.open(name)
	if err != nil {
		return nil, err
	}
	if opened, ok := f.closer.(fs.File); ok { // the broker may have replaced the file since it was measured
		if info, err := opened.Stat(); err == nil {
			f.size = info.Size()
		}
	}
	return &snapshot.File{Reader: f.ReaderAt, Closer: f.closer, Size: f.size}, nil
}

func (s *snapshotter) Log() (list []snapshot.Segment, err error) {
	s.log, err = s.dir.segmentsIn(commitLogDir, func(Finding) {})
	ledger, _ := s.dir.ledger()
	for _, seg := range s.log {
		uncommitted := ledger != nil && seg.End() > ledger.CommittedEnd
		list = append(list, snapshot.Segment{File: seg.File, Start: seg.Start, Length: seg.Length, Unsettled: uncommitted})
	}
	return list, err
}

func (s *snapshotter) RecordsEnd(seg snapshot.Segment, f *snapshot.File) (end int64, err error) {
	l, err := s.dir.newLogFile(Segment{seg.File, seg.Start, seg.Length}, &file{f.Reader, f.Closer, f.Size})
	if err != nil {
		return 0, err
	}
	for {
		if l.s.Next() {
			end = l.pos() + int64(l.s.Record().Size)
			continue
		}
		switch l.s.Ending() {
		case commitlog.EndBlank:
			end = seg.Length
		case commitlog.EndOfSegment:
		default:
			if errors.Is(l.s.Err(), commitlog.ErrCRC) {
				damaged := l.pos() + int64(l.s.Record().Size)
				if l.s.Resume() && l.s.Next() || l.s.Ending() == commitlog.EndBlank {
					end = max(end, damaged, l.pos()+int64(l.s.Record().Size))
					continue
				}
			} else if l.resume() {
				continue
			}
		}
		break
	}
	if err := l.s.Err(); err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
		return 0, err
	}
	return end, nil
}

// reportMissingLog reports the parts of the log that the store lacks, and that the backup therefore lacks too.
func (s *snapshotter) reportMissingLog(ctx context.Context) error {
	if ledger, _ := s.dir.ledger(); ledger != nil {
		ledger.reportMissing(s.log, s.report)
	}
	report := func(f Finding) {
		f.Text += "; the backup is incomplete, like its source"
		s.report(f)
	}
	_, _, err := s.dir.Segments(func(f Finding) {
		// A running broker may still be allocating its last segment.
		if f.Kind == Gap || f.Kind == WrongSize || f.Kind == ShortSegment && s.out.Clean {
			report(f)
		}
	})
	if err != nil || !s.out.Clean {
		return err
	}
	// Only the queues show that the last segments are gone. Unreadable queues do not prevent a backup.
	for u, err := range s.dir.Queues(ctx, QueueFilter{}, func(Finding) {}) {
		if err == nil && !u.IsFiller() && u.PhysicalOffset >= s.out.LogEnd {
			text := fmt.Sprintf("a unit points to %d, but the log ends at %d", u.PhysicalOffset, s.out.LogEnd)
			report(Finding{Kind: UnitBeyond, Severity: Warning, File: u.File, Offset: u.Offset, Text: text})
			break
		}
	}
	return ctx.Err()
}

// foreignLinks returns the top-level symbolic links with unknown names. They may lead anywhere, so they are not
// copied.
func (s *snapshotter) foreignLinks() (map[string]bool, error) {
	names, err := fs.ReadDir(s.dir.fsys, ".")
	links := make(map[string]bool)
	for _, n := range names {
		if n.Type() == fs.ModeSymlink && !s.dir.knownInRoot(n.Name()) {
			links[n.Name()] = true
		}
	}
	return links, err
}
