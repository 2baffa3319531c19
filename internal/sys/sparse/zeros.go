// Package sparse finds and copies the data in files that hold mostly zeros.
package sparse

import (
	"bytes"
	"errors"
	"io"
	"sync"
)

const page = 4096 // bytes

// AllZero reports whether b holds only zeros.
func AllZero(b []byte) bool { return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1]) }

type buffer [256 << 10]byte

// buffers saves an allocation per queue; see BenchmarkManyQueues.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

// NextByte returns the position of the first non-zero byte in [pos, size), or size. It skips holes of sparse files.
func NextByte(f io.ReaderAt, pos, size int64) (int64, error) {
	buf := buffers.Get().(*buffer)
	defer buffers.Put(buf)
	// A hole usually follows the first page. Reading into it would fill the page cache with zeros.
	for piece := int64(page); pos < size; {
		step := piece - pos%piece
		n, err := f.ReadAt(buf[:min(step, size-pos)], pos)
		if !AllZero(buf[:n]) {
			return pos + int64(n-len(bytes.TrimLeft(buf[:n], "\x00"))), nil
		}
		pos += int64(n)
		readNothing := err == nil && n == 0
		if readNothing || errors.Is(err, io.EOF) {
			return size, nil
		}
		if err != nil {
			return 0, err
		}
		piece = min(4*piece, int64(len(buf)))
		if data, known := NextData(f, pos); known {
			pos, piece = data, 4*page
		}
	}
	return size, nil
}
