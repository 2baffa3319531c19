package snapshot

import (
	"context"
	"io"
	"io/fs"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Source is a store directory. Names are relative to it, with forward slashes.
type Source interface {
	// FS returns the file layer, for reading.
	FS() mappedfile.FS
	// List returns the entries of a folder by name, or none if it is missing. It follows symbolic links.
	List(dir string) ([]Entry, error)
	// Open opens a regular file.
	Open(name string) (*File, error)
	// Log lists the segments of the commit log in order.
	Log() ([]Segment, error)
	// RecordsEnd returns the position after the last record in a segment, or its length if it is full.
	RecordsEnd(seg Segment, f *File) (int64, error)
	// IndexShape returns the shape of the index files that do not show their own.
	IndexShape() index.Shape
}

// Options describe a source further. All fields are optional.
type Options struct {
	// Clean is set if the store was stopped cleanly, so that no file changes.
	Clean bool
	// Root is the store directory itself. Links to it are left out.
	Root fs.FileInfo
	// LogFolders names the folders that hold segments of the log.
	LogFolders []string
	// LeftOut receives each name that cannot be copied.
	LeftOut func(name, why string)
	// Version returns a text that changes with a file, or "". A [Keeper] needs it.
	Version func(name string) string
	// Tiered says where tiered storage is. The snapshot gets a copy inside.
	Tiered tiered.Options
	// WithoutTiered receives the reason why tiered storage cannot be opened. If it is nil, that ends the snapshot.
	WithoutTiered func(error)
	// WithoutRounds calls f while no round replaces files. A file layer needs it if it pins open files, or if they have no identity.
	WithoutRounds func(ctx context.Context, f func() error) error
	// CopyTogether copies the files of a folder that must be of one moment, and returns the other entries.
	CopyTogether func(dir string, entries []Entry, copyFile func(name string, f *File) error) ([]Entry, error)
}

// Entry is a file or folder.
type Entry struct {
	Name string
	Info fs.FileInfo
}

// Segment is one file of the log.
type Segment struct {
	File          string
	Start, Length int64
	Unsettled     bool // it may be overwritten although it is full
}

// File is an open file of a source.
type File struct {
	Reader io.ReaderAt
	Closer io.Closer
	Size   int64
}

// Close ignores errors, because the file was only read.
func (f *File) Close() { _ = f.Closer.Close() }

func (f *File) isZero() bool {
	at, err := sparse.NextByte(f.Reader, 0, f.Size)
	return err == nil && at >= f.Size
}

// Target is the directory that receives a snapshot. Names are relative to the store directory.
type Target interface {
	// Share clones or hard-links a file of the store. If it returns errors.ErrUnsupported, the file is copied.
	Share(name string) error
	// Create creates a zero-filled file and its parent folders.
	Create(name string, size int64) (TargetFile, error)
	// Open opens a file that was created.
	Open(name string) (TargetFile, error)
	// Mkdir creates an empty folder.
	Mkdir(name string) error
	// Remove takes a file out of the snapshot, if that has it.
	Remove(name string) error
}

// Keeper is a [Target] that keeps the copies of an interrupted snapshot. A version is an opaque text that
// changes with the store's file. The target must discard earlier copies that the snapshot does not reuse.
type Keeper interface {
	// Reuse reports whether the target has a complete copy of this version, which then belongs to the snapshot.
	Reuse(name, version string) bool
	// Copied announces that a copy is complete and will not be changed.
	Copied(name, version string) error
}

// TargetFile is one file of a snapshot.
type TargetFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}
