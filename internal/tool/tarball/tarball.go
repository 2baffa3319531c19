// Package tarball gives random access to a tar archive that is compressed with gzip, bzip2, xz or zstd.
//
// It unpacks the archive into one temporary file, without the zeros that fill most of a store. No member's name becomes a path,
// and outside Windows the file has no name, so that even a kill leaves nothing behind.
package tarball

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/internal/sys/sparse"

	"github.com/klauspost/compress/gzip"
)

// ErrLimit means that an archive holds more than the caller allows.
var ErrLimit = errors.New("the archive is larger than the limit")

const (
	// maxHeaders bounds the memory for the list of members, in bytes: about a million files of a store.
	maxHeaders = 512 << 20
	// partCost is the estimated memory for each part of a member's name.
	partCost = 100
)

// IsArchive reports whether a file starts like a zip archive, or a tar archive that may be compressed.
func IsArchive(r io.ReaderAt) bool {
	return IsCompressed(r) || hasAt(r, 0, "PK\x03\x04") || hasAt(r, 257, "ustar")
}

func hasAt(r io.ReaderAt, at int64, magic string) bool {
	b := make([]byte, len(magic))
	n, _ := r.ReadAt(b, at) // the caller's own read reports an error
	return string(b[:n]) == magic
}

// Unpack returns the plain tar archive, in which no member has holes. limit bounds its size in bytes, zeros included.
// The caller closes the result.
func Unpack(ctx context.Context, packed io.Reader, limit int64) (*Spool, error) {
	s, err := newSpool()
	if err != nil {
		return nil, err
	}
	err = rewrite(ctx, s, packed, limit)
	if _, ofFile := errors.AsType[*fs.PathError](err); err != nil && !ofFile && ctx.Err() == nil && !isRefusal(err) {
		err = fmt.Errorf("not a whole tar.gz, tar.bz2, tar.xz or tar.zst archive (%w): copy it again, or save what is left with tar -xf", err)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

var (
	errMembers = errors.New("the archive has more members than the limit of about a million: unpack it with tar -xzf")
	errJoined  = errors.New("more data follows the end of the archive, as if several were joined: unpack them with tar --ignore-zeros -xzf")
)

func isRefusal(err error) bool {
	return errors.Is(err, ErrLimit) || errors.Is(err, errMembers) || errors.Is(err, errJoined)
}

// padding takes the zeros after the end of an archive.
type padding struct{}

func (padding) Write(b []byte) (int, error) {
	if !sparse.AllZero(b) {
		return 0, errJoined
	}
	return len(b), nil
}

func rewrite(ctx context.Context, s *Spool, packed io.Reader, limit int64) error {
	z, err := decompress(bufio.NewReaderSize(packed, 64<<10))
	if err != nil {
		return err
	}
	defer func() { _ = z.Close() }() // it repeats the error of a read
	plain := &bounded{z, limit, ctx.Err}
	in, out, buf, headers := tar.NewReader(plain), tar.NewWriter(s), make([]byte, 32<<10), 0
	for {
		h, err := in.Next()
		switch {
		case errors.Is(err, io.EOF):
			if _, err = io.Copy(padding{}, plain); errors.Is(err, gzip.ErrHeader) { // the checksum was right, and padding follows
				err = nil
			}
			return cmp.Or(err, out.Close())
		case err != nil:
			return err
		case h.Size > limit-s.size:
			return fmt.Errorf("%w, from its member %q on", ErrLimit, h.Name)
		case h.Typeflag == tar.TypeGNUSparse:
			h.Typeflag = tar.TypeReg
		case h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir && h.Typeflag != tar.TypeLink:
			continue
		}
		headers += len(h.Name) + partCost*(1+strings.Count(h.Name, "/"))
		if headers > maxHeaders {
			return errMembers
		}
		err = out.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, ModTime: h.ModTime, Format: tar.FormatGNU})
		if err == nil {
			_, err = io.CopyBuffer(out, &bounded{in, limit, ctx.Err}, buf)
		}
		if err != nil {
			return err
		}
	}
}

// bounded is a reader that fails after some bytes, or when it is stopped.
type bounded struct {
	from    io.Reader
	left    int64
	stopped func() error
}

func (b *bounded) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.left -= int64(n)
	if b.left < 0 {
		return 0, ErrLimit
	}
	return n, cmp.Or(b.stopped(), err)
}
