package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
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

// SnapshotFile is one file of a snapshot.
type SnapshotFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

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
// Missing and truncated segments of the log are reported; the backup is still made.
func (d *Dir) Snapshot(ctx context.Context, to SnapshotTarget, report func(Finding)) (*Snapshot, error) {
	s := &snapshotter{dir: d.stored(), to: to, report: report, out: &Snapshot{At: time.Now().UnixMilli(), Clean: !d.exists(recovery.AbortFile)}}
	s.buf = make([]byte, 256<<10)
	if err := runSteps(ctx, s.copyOwnTimerFiles, s.copyConfig, s.copyDerived, s.copyLog, s.reportMissingLog, s.cut); err != nil {
		return nil, err
	}
	return s.out, nil
}

// snapshotter is one run of Snapshot.
type snapshotter struct {
	dir    *Dir
	to     SnapshotTarget
	report func(Finding)
	out    *Snapshot
	buf    []byte
	units  []unitsCopy
	index  []string      // copied index files
	above  []fs.FileInfo // the parents of the current folder, to detect link cycles

	timersCopied bool
}

// unitsCopy is a copied file of units. Only zeros follow its used bytes.
type unitsCopy struct {
	name string
	used int64
}

// copyConfig copies the checkpoint and config. They go first, because an older copy claims less progress and is safe.
func (s *snapshotter) copyConfig(ctx context.Context) error {
	root, err := fs.Stat(s.dir.fsys, ".")
	if err != nil {
		return err
	}
	s.above = append(s.above, root)
	for _, name := range []string{recovery.CheckpointFile, configDir} {
		if err := s.copyTree(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// copyDerived copies everything but the log.
func (s *snapshotter) copyDerived(ctx context.Context) error {
	entries, err := s.dir.list(".")
	if err != nil {
		return err
	}
	if ledger, _ := s.dir.ledger(); ledger != nil && path.Dir(ledger.dir) == commitLogDir {
		entries = append(entries, entry{name: ledger.dir})
	}
	links, err := s.foreignLinks()
	if err != nil {
		return err
	}
	for _, e := range entries {
		switch {
		case links[e.name]:
			s.report(foreign(e.name, "a link with a name that no store uses; it is left out"))
			continue
		case e.name == commitLogDir, e.name == configDir, e.name == recovery.CheckpointFile, e.name == recovery.LockFile,
			e.name == raftDir, strings.HasPrefix(e.name, temporaryPrefix):
			continue
		}
		if err := s.copyTree(ctx, e.name); err != nil {
			return err
		}
	}
	return nil
}

// copyTree copies a file or folder recursively. It skips files that disappear meanwhile.
func (s *snapshotter) copyTree(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil || s.skipsTimerFile(name) {
		return err
	}
	if !fs.ValidPath(name) {
		s.report(foreign(name, "not a valid name; it is left out"))
		return nil
	}
	info, err := fs.Stat(s.dir.fsys, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().IsRegular():
		return s.copy(name, info.Size())
	case !info.IsDir():
		s.report(foreign(name, "not a regular file; it is left out"))
		return nil
	}
	for _, above := range s.above {
		if os.SameFile(above, info) {
			s.report(foreign(name, "a link to one of its parent folders; it is left out"))
			return nil
		}
	}
	s.above = append(s.above, info)
	defer func() { s.above = s.above[:len(s.above)-1] }()
	entries, err := s.dir.list(name)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return s.to.Mkdir(name)
	}
	if slices.Contains(s.dir.allLogFolders(), name) {
		return nil // the log is copied last
	}
	if isRocksDB(entries) {
		if err := s.copyDatabase(name); err != nil {
			return err
		}
		entries = slices.DeleteFunc(entries, isDatabaseFile)
	}
	last := int64(-1)
	if len(entries) > 1 {
		last = s.lastWritten(name, entries)
	}
	for _, e := range entries {
		child := path.Join(name, e.name)
		if start, ok := mappedfile.ParseSegmentName(e.name); ok && start < last && s.appendOnly(child) {
			err = s.share(child, e.info.Size())
		} else {
			err = s.copyTree(ctx, child)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// appendOnly reports whether a segment never changes once a later one exists. The 3.1 state table does change.
func (s *snapshotter) appendOnly(name string) bool {
	return strings.HasPrefix(name, commitLogDir+"/") || strings.HasPrefix(name, queueDir+"/") || strings.HasPrefix(name, extDir+"/") ||
		strings.HasPrefix(name, batchQueueDir+"/") || strings.HasPrefix(name, recovery.RedoLogDir+"/")
}

// lastWritten returns the start of the last used segment in a folder, or -1.
func (s *snapshotter) lastWritten(dir string, entries []entry) int64 {
	last := int64(-1)
	for _, e := range entries {
		start, ok := mappedfile.ParseSegmentName(e.name)
		if ok && start > last && e.info.Mode().IsRegular() && !s.dir.zeroFile(Segment{path.Join(dir, e.name), start, e.info.Size()}) {
			last = start
		}
	}
	return last
}

// share shares a file, or copies it if the target cannot share.
func (s *snapshotter) share(name string, size int64) error {
	err := s.to.Share(name)
	switch {
	case err == nil:
		s.out.Shared++
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return nil // retention removed it meanwhile
	case errors.Is(err, errors.ErrUnsupported):
		return s.copyOrReuse(name, size, s.out.Clean || slices.Contains(s.dir.allLogFolders(), path.Dir(name)))
	}
	return err
}

// copy copies a file that a running broker may still change.
func (s *snapshotter) copy(name string, size int64) error {
	return s.copyOrReuse(name, size, s.out.Clean)
}

// copyOrReuse copies a file. If neither a broker nor the final cut will change it, an earlier copy may serve instead.
func (s *snapshotter) copyOrReuse(name string, size int64, final bool) error {
	version := ""
	keeper, keeps := s.to.(ResumableTarget)
	if keeps && final {
		version = s.dir.fileVersion(name)
	}
	if version != "" && keeper.Reuse(name, version) {
		s.out.Copied++
		return nil
	}
	f, err := s.dir.open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.close()
	isIndex := path.Dir(name) == indexDir && isIndexName(path.Base(name))
	if isIndex && size == 0 && !s.out.Clean {
		return nil // the broker is creating it
	}
	used, err := s.copyBytes(name, f, size, size)
	switch {
	case err != nil:
		return err
	case version != "" && size == f.size:
		return keeper.Copied(name, version)
	case strings.HasPrefix(name, queueDir+"/"), strings.HasPrefix(name, batchQueueDir+"/"), strings.HasPrefix(name, recovery.RedoLogDir+"/"):
		s.units = append(s.units, unitsCopy{name, used})
	case isIndex:
		s.index = append(s.index, name)
	}
	return nil
}

// copyBytes copies the first n bytes of f to a new file of the given size. It skips zeros, and returns where the data ends.
func (s *snapshotter) copyBytes(name string, f *file, n, size int64) (used int64, err error) {
	to, err := s.to.Create(name, size)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	s.out.Copied++
	const page = mappedfile.PageSize
	for pos := int64(0); pos < n; {
		at, err := nextByte(f, pos, n)
		if err != nil || at >= n {
			return used, err
		}
		pos = at - at%page
		got, err := f.ReadAt(s.buf[:min(int64(len(s.buf)), pos+page, n-pos)], pos) // reads start small, like most queues
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		if got == 0 {
			break // the file shrank
		}
		if _, err := to.WriteAt(s.buf[:got], pos); err != nil {
			return 0, err
		}
		s.out.Bytes += int64(got)
		pos += int64(got)
		used = pos
	}
	return used, nil
}

// copyLog copies the commit log, up to the last record.
func (s *snapshotter) copyLog(ctx context.Context) error {
	entries, err := s.dir.list(commitLogDir)
	if err != nil {
		return err
	}
	segs, err := s.dir.segmentsIn(commitLogDir, func(Finding) {})
	if err != nil {
		return err
	}
	last, final := int64(-1), int64(math.MaxInt64)
	for _, seg := range segs {
		if !s.dir.zeroFile(seg) {
			last = seg.Start
		}
	}
	if ledger, _ := s.dir.ledger(); ledger != nil {
		ledger.reportMissing(segs, s.report)
		final = ledger.CommittedEnd // DLedger may overwrite what is not committed
	}
	if len(segs) > 0 {
		s.out.LogEnd = segs[0].Start
	}
	for _, seg := range segs {
		if err := ctx.Err(); err != nil {
			return err
		}
		if seg.Start < last {
			transfer := s.share
			if seg.End() > final {
				transfer = s.copy
			}
			if err := transfer(seg.File, seg.Length); err != nil {
				return err
			}
			s.out.LogEnd = seg.End()
			continue
		}
		if seg.Start > last && s.out.LogEnd < seg.Start {
			// The backup's log ends before this segment, so copying new data from it would leave a gap.
			if err := s.createEmpty(seg); err != nil {
				return err
			}
			continue
		}
		if err := s.copyLastSegment(seg); err != nil {
			return err
		}
	}
	if len(segs) == 0 && len(entries) == 0 && s.dir.exists(commitLogDir) {
		return s.to.Mkdir(commitLogDir)
	}
	return nil
}

// reportMissingLog reports the parts of the log that the store lacks, and that the backup therefore lacks too.
func (s *snapshotter) reportMissingLog(ctx context.Context) error {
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

// createEmpty creates a zero-filled segment.
func (s *snapshotter) createEmpty(seg Segment) error {
	f, err := s.to.Create(seg.File, seg.Length)
	if err != nil {
		return err
	}
	s.out.Copied++
	return f.Close()
}

// copyLastSegment copies the active segment or a preallocated one.
func (s *snapshotter) copyLastSegment(seg Segment) error {
	l, err := s.dir.openLog(seg)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer l.f.close()
	end := int64(0) // file offset at which the last record ends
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
		return fmt.Errorf("%s: %w", seg.File, err)
	}
	if end > 0 {
		s.out.LogEnd = seg.Start + end
	}
	if at, err := nextByte(l.f, end, seg.Length); err == nil && at < seg.Length {
		s.out.LeftOut += dataLength(l.f, at, seg.Length)
	}
	if s.out.Clean {
		s.out.LeftOut, end = 0, seg.Length
	}
	_, err = s.copyBytes(seg.File, l.f, end, seg.Length)
	return err
}

// dataLength estimates the length of the non-zero data that starts at from.
func dataLength(f *file, from, size int64) int64 {
	at := from
	var page [4096]byte
	for at < size {
		n, err := f.ReadAt(page[:min(4096, size-at)], at)
		used := strings.TrimRight(string(page[:n]), "\x00")
		if at += int64(len(used)); len(used) < n || err != nil {
			break
		}
	}
	return at - from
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
