package unpack

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/rocketstore/rocketstore/internal/forensics/bundlefs"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
)

const (
	// maxHeaders bounds the memory for the list of members, in bytes: about a million files of a store.
	maxHeaders = 512 << 20
	// partCost is the estimated memory for each part of a member's name.
	partCost = 100
)

// addTar copies the content of a tar archive to a spool, and adds its members.
func addTar(ctx context.Context, members *bundlefs.Bundle, s *spool, name string, file io.Reader, limit int64) error {
	const headerSize = 512
	z, err := Decompress(name, file)
	plain := &bounded{z, limit, ctx.Err}
	if err == nil {
		err = copyMembers(ctx, members, s, plain, limit)
	}
	_, ofFile := errors.AsType[*fs.PathError](err)
	hasRemedy := slices.ContainsFunc([]error{ErrLimit, errMembers, errJoined, errEnd, errWindow, errOtherFormat}, func(e error) bool { return errors.Is(err, e) })
	endsEarly := errors.Is(err, io.ErrUnexpectedEOF) && limit-plain.left >= headerSize // a short file of another format ends within the first header
	switch {
	case err == nil, ofFile, hasRemedy, ctx.Err() != nil:
		return err
	case endsEarly, errors.Is(err, gzip.ErrChecksum), errors.Is(err, zstd.ErrCRCMismatch):
		return fmt.Errorf("not a whole archive (%w): copy it again, or save what is left with tar -xf", err)
	}
	return fmt.Errorf("cannot be read as a tar archive (%w): %w", err, errOtherFormat)
}

func copyMembers(ctx context.Context, members *bundlefs.Bundle, s *spool, plain io.Reader, limit int64) error {
	in, buf, headers := tar.NewReader(plain), make([]byte, 32<<10), 0
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return checkEnd(plain)
		}
		if err != nil {
			return err
		}
		headers += len(h.Name) + partCost*(1+strings.Count(h.Name, "/"))
		switch {
		case headers > maxHeaders:
			return errMembers
		case h.Size > limit-s.size:
			return fmt.Errorf("%w, from its member %q on", ErrLimit, h.Name)
		case h.Typeflag == tar.TypeDir:
			members.Add(bundlefs.Member{Name: h.Name, Dir: true, Modified: h.ModTime})
		case h.Typeflag == tar.TypeLink:
			members.Link(h.Name, h.Linkname)
		case h.Typeflag == tar.TypeReg, h.Typeflag == tar.TypeGNUSparse:
			members.Add(bundlefs.Member{Name: h.Name, Size: h.Size, Modified: h.ModTime, In: s, At: s.size})
			if _, err := io.CopyBuffer(s, &bounded{in, limit, ctx.Err}, buf); err != nil {
				return err
			}
		}
	}
}

// checkEnd reads what follows the last member, so that the decoder compares its checksum.
func checkEnd(plain io.Reader) error {
	_, err := io.Copy(padding{}, plain)
	switch {
	case errors.Is(err, errOtherFormat): // the checksum was right, and padding follows
		return nil
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errEnd
	}
	return err
}

var (
	errMembers = errors.New("the archive has more members than the limit of about a million: unpack it with tar -xf")
	errEnd     = errors.New("its last bytes are missing, or a few bytes of padding follow them: unpack it with tar -xf, which tells these apart")
	errJoined  = errors.New("more data follows the end of the archive, as if several were joined: unpack them with tar --ignore-zeros -xf")
)

// padding takes the zeros after the end of an archive.
type padding struct{}

func (padding) Write(b []byte) (int, error) {
	if !sparse.AllZero(b) {
		return 0, errJoined
	}
	return len(b), nil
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
