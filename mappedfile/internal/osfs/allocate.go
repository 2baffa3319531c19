package osfs

import (
	"bytes"
	"errors"
	"io"
	"os"
)

// allocateByWriting reserves blocks without fallocate, by rewriting every block that reads as zeros. It must run before
// the range is written through a mapping.
func allocateByWriting(f *os.File, off, n int64) error {
	buf, zeros := make([]byte, smallPage), make([]byte, smallPage)
	for end := off + n; off < end; {
		size := min(end-off, smallPage-off%smallPage)
		got, err := f.ReadAt(buf[:size], off)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if bytes.Equal(buf[:got], zeros[:got]) {
			if _, err := f.WriteAt(zeros[:size], off); err != nil {
				return err
			}
		} else if int64(got) < size {
			if _, err := f.WriteAt(zeros[:size-int64(got)], off+int64(got)); err != nil {
				return err
			}
		}
		off += size
	}
	return nil
}
