package mappedfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
)

// rewriteChunk is how many bytes Rewrite writes at once.
const rewriteChunk = 1 << 20

// Rewrite writes the bytes [from, to) of a file again, unchanged, so that the next sync takes them to the disk. After a
// failed sync, Linux keeps the pages readable but marks them clean, and no later sync writes them. Nobody else may write
// the range meanwhile. The file may end before to.
//
// Holes stay holes where the system reports them, and on a full disk. A file system that copies on write may refuse
// pages with data too, and so may XFS if a copy shares them. Rewrite then fails only if it finds that the disk lacks them.
func Rewrite(fsys FS, name string, from, to int64) (err error) {
	if from >= to {
		return nil
	}
	f, err := openInPlace(fsys, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	SetReadAhead(f, false)
	from -= from % PageSize
	for buf := make([]byte, min(rewriteChunk, to-from)); from < to; from += rewriteChunk {
		n, err := f.ReadAt(buf[:min(rewriteChunk, to-from)], from)
		if errors.Is(err, io.EOF) {
			err = nil
		}
		if err != nil || n == 0 {
			return err
		}
		if err = writeAround(f, buf[:n], from, holesOf(f)); errors.Is(err, syscall.ENOSPC) {
			if !copiesOnWrite(f) {
				err = writeAround(f, buf[:n], from, func(int64) bool { return true })
			}
			if errors.Is(err, syscall.ENOSPC) {
				err = checkStored(f, buf[:n], from, err)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkStored returns nil if a full disk has refused bytes that it seems to have already. A store must open then, so that
// messages can be deleted.
func checkStored(f File, b []byte, off int64, refusal error) error {
	if stored := make([]byte, len(b)); readUncached(f, stored, off) && !bytes.Equal(stored, b) {
		return fmt.Errorf("%w; after a failed sync, only the page cache has some of these bytes: make room, and open again", refusal)
	}
	return nil
}

// readUncached is [fileinfo.ReadUncached], unless the file has a way of its own.
func readUncached(f File, b []byte, off int64) bool {
	if own, ok := f.(interface{ ReadUncached([]byte, int64) bool }); ok {
		return own.ReadUncached(b, off)
	}
	return fileinfo.ReadUncached(f, b, off)
}

// writeAround writes b at off, without the pages of zeros that may be holes.
func writeAround(f File, b []byte, off int64, isHole func(page int64) bool) error {
	staysHole := func(at int) bool { return AllZero(b[at:min(at+PageSize, len(b))]) && isHole(off+int64(at)) }
	for from, to := 0, 0; from < len(b); to += PageSize {
		if to < len(b) && !staysHole(to) {
			continue
		}
		if from < to {
			if _, err := f.WriteAt(b[from:min(to, len(b))], off+int64(from)); err != nil {
				return err
			}
		}
		from = to + PageSize
	}
	return nil
}

// holesOf returns a function that reports whether a page of f is known to be a hole. It takes ascending positions.
func holesOf(f File) func(page int64) bool {
	var data int64
	return func(page int64) bool {
		if data < page+PageSize {
			data, _ = sparse.NextData(f, page)
		}
		return data >= page+PageSize
	}
}

// openInPlace opens a file for writes that change no byte. A hard-linked file is not copied: the other name needs the
// same pages on the disk, and existing mappings stay valid.
func openInPlace(fsys FS, name string) (File, error) {
	if dir := osDirOf(fsys, name); dir != nil {
		return asFile(dir.OpenInPlace(name, os.O_RDWR))
	}
	return fsys.OpenFile(name, os.O_RDWR, 0)
}
