package storefs

import (
	"errors"
	"io"
	"io/fs"
	"sync"
)

// keepBack is how many already read bytes a streamReader keeps. It exceeds a scan's window, because consecutive
// windows overlap.
const keepBack = 4 << 20

// IndexPrefix is how many bytes at the start of an index file a streamReader keeps. Readers of an index jump between its
// slots and its entries, and each jump back would decompress the file again.
const IndexPrefix = 64 << 20

// prefixPiece is the size of the pieces in which a streamReader keeps the start of its file.
const prefixPiece = 256 << 10

// streamReader provides random access to a sequential file, such as a zip member. Seeking back by more than keepBack
// reopens the file.
type streamReader struct {
	mu   sync.Mutex
	open func() (fs.File, error)
	f    fs.File
	size int64
	pos  int64 // bytes read from f so far
	back []byte
	err  error // the first read error; it also invalidates the kept bytes

	ascending   bool     // no read starts before the previous one, so skipped bytes need not be kept
	prefixLimit int64    // how many bytes to keep in prefix
	prefix      [][]byte // the start of the file, in pieces of prefixPiece bytes
	skipped     [32 << 10]byte
}

// ReadAt implements io.ReaderAt.
func (s *streamReader) ReadAt(p []byte, off int64) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.readWithPrefix(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
		return 0, err
	}
	return n, err
}

// readWithPrefix serves the bytes before prefixLimit from prefix, and the others from the file.
func (s *streamReader) readWithPrefix(p []byte, off int64) (n int, err error) {
	for n < len(p) && 0 <= off && off < min(s.prefixLimit, s.size) {
		for at := int64(len(s.prefix)) * prefixPiece; at <= off; at += prefixPiece {
			piece := make([]byte, min(prefixPiece, s.size-at))
			if _, err := s.readAt(piece, at); err != nil {
				return n, err
			}
			s.prefix, s.back = append(s.prefix, piece), s.back[:0]
		}
		got := copy(p[n:], s.prefix[off/prefixPiece][off%prefixPiece:])
		n, off = n+got, off+int64(got)
	}
	if n == len(p) {
		return n, nil
	}
	got, err := s.readAt(p[n:], off)
	return n + got, err
}

func (s *streamReader) readAt(p []byte, off int64) (int, error) {
	if off < s.pos-int64(len(s.back)) {
		if err := s.rewind(); err != nil {
			return 0, err
		}
	}
	if err := s.skipTo(off); err != nil {
		return 0, err
	}
	n := 0
	if off < s.pos {
		n = copy(p, s.back[int64(len(s.back))-(s.pos-off):])
	}
	for n < len(p) {
		got, err := s.read(p[n:])
		n += got
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// rewind reopens the file.
func (s *streamReader) rewind() error {
	f, err := s.open()
	if err != nil {
		return err
	}
	err = s.f.Close()
	s.f, s.pos, s.back = f, 0, s.back[:0]
	return err
}

// skipTo reads up to off.
func (s *streamReader) skipTo(off int64) error {
	for s.pos < off {
		if s.ascending {
			s.back = s.back[:0]
		}
		if _, err := s.read(s.skipped[:min(int64(len(s.skipped)), off-s.pos)]); err != nil {
			return err
		}
	}
	return nil
}

// read reads the next bytes and keeps a copy.
func (s *streamReader) read(p []byte) (int, error) {
	n, err := s.f.Read(p)
	s.pos += int64(n)
	if len(s.back)+n > 2*keepBack {
		keep := s.back[max(len(s.back)-keepBack, 0):]
		s.back = s.back[:copy(s.back, keep)]
	}
	s.back = append(s.back, p[:n]...)
	if n == 0 && err == nil {
		err = io.ErrNoProgress
	}
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil // the next call returns io.EOF again
	}
	if err == nil && n > 0 && s.pos == s.size {
		err = s.verifyEnd()
	}
	return n, err
}

// verifyEnd reads past the last byte, because a zip reader reports a wrong checksum only there.
func (s *streamReader) verifyEnd() error {
	var more [1]byte
	if _, err := s.f.Read(more[:]); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Close implements io.Closer.
func (s *streamReader) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.f.Close()
}
