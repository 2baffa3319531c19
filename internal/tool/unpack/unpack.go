// Package unpack reads the packed files that people give to the tools: archives of a store, and compressed exports.
//
// The end of a file's name chooses its decoder; nothing is guessed from the content. A sound file may use what our decoders
// lack. So an error says to unpack the file, and speaks of damage only if the file ends early or a checksum is wrong.
//
// A zip archive is read in place. A tar archive has no table of its members, and may be compressed or have holes. So each
// one is unpacked into one temporary file, without the zeros that fill most of a store. No member's name becomes a path,
// and outside Windows the file has no name, so that even a kill leaves nothing behind.
package unpack

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/bundlefs"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// Endings lists the usual names of the archives that [Open] reads.
const Endings = ".zip, .tar, .tar.gz, .tar.bz2 or .tar.zst"

// ErrLimit means that an archive holds more than the caller allows.
var ErrLimit = errors.New("the archive is larger than the limit")

// IsArchive reports whether a name ends like that of an archive that [Open] reads.
func IsArchive(name string) bool { return formatOf(name) != "" }

// File is an open archive. An [io.SectionReader] is one.
type File interface {
	io.Reader
	io.ReaderAt
	Size() int64
}

// Open calls use with the store in an archive: the archive's root, or else the uppermost store in it. Several such stores
// are an error. limit bounds the unpacked bytes of a tar archive, zeros included.
func Open(ctx context.Context, name string, file File, limit int64, use func(fs.FS) error) (err error) {
	members := bundlefs.New()
	if formatOf(name) == asZip {
		err = addZip(members, file)
	} else {
		s, failed := newSpool()
		if failed != nil {
			return fmt.Errorf("%s: %w", name, failed)
		}
		defer func() { err = errors.Join(err, s.close()) }()
		err = addTar(ctx, members, s, name, file, limit)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	store, err := members.Root(func(root fs.FS) bool {
		_, err := read.Open(root)
		return !errors.Is(err, read.ErrNoStore)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return use(store)
}

// addZip adds the members of a zip archive. Those that are compressed can only be read from their start.
func addZip(members *bundlefs.Bundle, file File) error {
	const encrypted = 1  // a bit of the flags
	const methodAES = 99 // of WinZip and 7-Zip
	z, err := zip.NewReader(file, file.Size())
	if err != nil {
		return fmt.Errorf("cannot be read as one whole zip archive (%w): %w", err, errOtherFormat)
	}
	for _, f := range z.File {
		name := strings.ReplaceAll(f.Name, `\`, "/") // some tools of Windows write these, and no file of a store has one
		m := bundlefs.Member{Name: name, Size: int64(f.UncompressedSize64), Modified: f.Modified, Stream: f.Open}
		switch mode := f.Mode(); {
		case mode.IsDir() || strings.HasSuffix(name, "/"):
			m.Dir, m.Size = true, 0
		case !mode.IsRegular():
			continue
		case f.Flags&encrypted != 0, f.Method == methodAES:
			return errors.New("the archive is encrypted: unpack it with its password, and give the folder that holds commitlog")
		case f.Method != zip.Store && f.Method != zip.Deflate:
			return fmt.Errorf("its member %q is compressed by another method than deflate: unpack the archive yourself", f.Name)
		case f.Method == zip.Store && f.CompressedSize64 == f.UncompressedSize64:
			m.At, err = f.DataOffset()
			if err != nil || m.At < 0 || m.Size < 0 || m.At > file.Size()-m.Size {
				return fmt.Errorf("its member %q lies outside the file, as in a part of a split archive: unpack the archive yourself", f.Name)
			}
			m.In = file
		}
		members.Add(m)
	}
	return nil
}
