package peerrepair

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// chunkSize is how many bytes are read or requested at a time.
const chunkSize = 256 << 10

// Log reads the files of a commit log. Its store may be open or closed.
type Log struct {
	FS          mappedfile.FS
	SegmentSize int64
	// Uncached reads from the disk itself where the system allows it, and leaves the page cache as it is.
	Uncached bool
}

// StartOf returns the start of the segment that holds a physical offset.
func (l Log) StartOf(offset int64) int64 { return offset - offset%l.SegmentSize }

// FileOf returns the name of the file that holds a physical offset.
func (l Log) FileOf(offset int64) string {
	return path.Join(derive.CommitLogDir, mappedfile.SegmentName(l.StartOf(offset)))
}

// ReadAt fills b from a physical offset, within one segment. Pages that the disk cannot read, or that a short file lacks,
// are zeros. For a deleted segment the error matches fs.ErrNotExist.
func (l Log) ReadAt(b []byte, offset int64) (int, error) {
	f, err := l.FS.OpenFile(l.FileOf(offset), os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	at := offset % l.SegmentSize
	if l.Uncached && fileinfo.ReadUncached(f, b, at) {
		return len(b), nil
	}
	for rest := b; len(rest) > 0; {
		n, err := f.ReadAt(rest, at)
		rest, at = rest[n:], at+int64(n)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.EIO) {
			return 0, err
		}
		lost := min(int64(len(rest)), mappedfile.PageSize-at%mappedfile.PageSize)
		clear(rest[:lost])
		rest, at = rest[lost:], at+lost
	}
	return len(b), nil
}

// Sum extends a checksum by the bytes between two physical offsets of one segment.
func (l Log) Sum(sum uint32, from, to int64) (uint32, error) {
	for b := make([]byte, min(chunkSize, to-from)); from < to; from += chunkSize {
		b = b[:min(chunkSize, to-from)]
		if _, err := l.ReadAt(b, from); err != nil {
			return 0, err
		}
		sum = ExtendSum(sum, b)
	}
	return sum, nil
}

// scanner returns a scanner for a span of r, which reads by physical offset.
func (l Log) scanner(r io.ReaderAt, s Span) *commitlog.Scanner {
	start := l.StartOf(s.From)
	scan := commitlog.NewScanner(l.FileOf(start), start, io.NewSectionReader(r, start, s.End-start), s.End-start)
	scan.SeekTo(s.From)
	return scan
}

// Walk calls visit for each sound record of a span, and damaged where one is missing. If damaged reports that it has
// repaired the place, Walk reads it again. It returns the start of the next record, or the span's End.
func (l Log) Walk(s Span, visit func(*commitlog.Record), damaged func(offset int64) (repaired bool)) (int64, error) {
	scan, tried := l.scanner(l, s), int64(-1)
	for {
		sound := scan.Next()
		switch at := scan.Offset(); {
		case at >= s.Until:
			return at, nil
		case sound:
			visit(scan.Record())
		case scan.Ending() == commitlog.EndBlank, scan.Ending() == commitlog.EndOfSegment, readError(scan) != nil:
			return s.End, readError(scan)
		case at != tried && damaged(at):
			scan, tried = l.scanner(l, Span{at, s.Until, s.End}), at
		case !scan.Resume():
			return s.End, readError(scan)
		}
	}
}

// readError returns the error that has stopped a scanner, unless it is about damage.
func readError(scan *commitlog.Scanner) error {
	if errors.Is(scan.Err(), mappedfile.ErrCorrupt) {
		return nil
	}
	return scan.Err()
}

// Apply passes patches to write, which syncs. It first keeps the replaced bytes in lost+found, and returns the names of
// those files. After a crash, the next attempt completes the work.
func (l Log) Apply(patches []Patch, write func(b []byte, offset int64) error) (kept []string, err error) {
	for _, p := range patches {
		old := make([]byte, len(p.Bytes))
		if _, err := l.ReadAt(old, p.At); err != nil {
			return kept, err
		}
		name := ""
		if !bytes.Equal(old, p.Bytes) { // equal bytes are written too: the page cache may hide damage on the disk
			if name, err = l.Keep(p.At, old); err != nil {
				return kept, err
			}
			if err := p.withoutMagic(old).write(write); err != nil {
				return kept, err
			}
		}
		if err := p.write(write); err != nil {
			return kept, err
		}
		if name != "" {
			kept = append(kept, name)
		}
	}
	return kept, nil
}

// withoutMagic returns the patch with zeros for the magic of each record that changes. That version is written first:
// without a seal, a reader would take a record with half of its properties for sound.
func (p Patch) withoutMagic(old []byte) Patch {
	const magicStart, magicEnd = 4, 8
	b := bytes.Clone(p.Bytes)
	for at := 0; ; {
		r, err := commitlog.Decode(b[at:])
		if err != nil { // the end, or a blank
			return Patch{p.At, b}
		}
		end := at + int(r.Size)
		if !bytes.Equal(b[at:end], old[at:end]) {
			clear(b[at+magicStart : at+magicEnd])
		}
		at = end
	}
}

// write passes the patch on in parts, because appends wait for each of them.
func (p Patch) write(to func(b []byte, offset int64) error) error {
	for part := range slices.Chunk(p.Bytes, 16*chunkSize) {
		if err := to(part, p.At); err != nil {
			return err
		}
		p.At += int64(len(part))
	}
	return nil
}

// Keep saves bytes of the log in lost+found. The file's name holds the segment, the position in it and a checksum.
func (l Log) Keep(offset int64, b []byte) (name string, err error) {
	dir := derive.KeepDir(l.FS)
	name = fmt.Sprintf("%s/%s.%d.%d", dir, l.FileOf(offset), offset%l.SegmentSize, ExtendSum(0, b))
	if err := l.FS.MkdirAll(path.Dir(name), dirPerm); err != nil {
		return name, err
	}
	if err := safefile.Replace[mappedfile.File](l.FS, name, b, safefile.ModeOfCopy(l.FS, l.FileOf(offset))); err != nil {
		return name, err
	}
	if err := l.FS.SyncDir(dir); err != nil {
		return name, err
	}
	return name, l.FS.SyncDir(".")
}

const (
	dirPerm  = 0o750
	filePerm = 0o640
)

// WriteClosed durably overwrites bytes of a log whose store is closed.
func (l Log) WriteClosed(b []byte, offset int64) error {
	f, err := l.FS.OpenFile(l.FileOf(offset), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, offset%l.SegmentSize)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Fetch durably overwrites a part of a closed log's segment with a peer's bytes, unchecked. peerErr is the peer's failure.
func (l Log) Fetch(peer Peer, from, to int64) (peerErr, _ error) {
	f, err := l.FS.OpenFile(l.FileOf(from), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	for zeros := make([]byte, chunkSize); from < to && err == nil && peerErr == nil; from += chunkSize {
		var b []byte
		if b, peerErr = peer(from, zeros[:min(chunkSize, to-from)]); peerErr == nil {
			_, err = f.WriteAt(b, from%l.SegmentSize)
		}
	}
	if err == nil { // what has arrived before a peer's failure stays
		err = f.Sync()
	}
	return peerErr, errors.Join(err, f.Close())
}
