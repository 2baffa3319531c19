package mappedfile

import (
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
)

// rewriteChunk is how many bytes Rewrite writes at once.
const rewriteChunk = 1 << 20

// Rewrite writes the bytes [from, to) of a file again, unchanged, so that the next sync takes them to the disk. After a
// failed sync, Linux keeps the pages readable but marks them clean, and no later sync writes them. Nobody else may write
// the range meanwhile. The file may end before to.
//
// On a full disk Rewrite skips holes, and stops without an error if the file system copies on write. XFS does that
// only for blocks that a copy shares, so a refused page that holds data counts too.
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
		if _, err = f.WriteAt(buf[:n], from); errors.Is(err, syscall.ENOSPC) {
			if !copiesOnWrite(f) {
				err = writeNonZero(f, buf[:n], from)
			}
			if errors.Is(err, syscall.ENOSPC) {
				return nil // the store must open, so that messages can be deleted
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeNonZero writes the pages of b that hold something. The others may be holes, which need new blocks.
func writeNonZero(f File, b []byte, off int64) error {
	for page := range slices.Chunk(b, PageSize) {
		if !AllZero(page) {
			if _, err := f.WriteAt(page, off); err != nil {
				return err
			}
		}
		off += PageSize
	}
	return nil
}

// openInPlace opens a file for writes that change no byte. A hard-linked file is not copied: the other name needs the
// same pages on the disk, and existing mappings stay valid.
func openInPlace(fsys FS, name string) (File, error) {
	if dir := osDirOf(fsys, name); dir != nil {
		return asFile(dir.OpenInPlace(name, os.O_RDWR))
	}
	return fsys.OpenFile(name, os.O_RDWR, 0)
}
