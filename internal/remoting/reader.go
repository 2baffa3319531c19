package remoting

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"sync"
)

// FrameReader reads commands from a stream.
type FrameReader struct {
	src  io.Reader
	max  int
	buf  []byte // the bytes read and not yet taken are buf[r:w]
	r, w int
	full bool // the last read filled the buffer: there is more to read
	// reserve is called before a frame grows beyond its first step. If it returns false, the frame ends with errOverload.
	reserve func(bytes int) bool
	taken   int64 // bytes granted by reserve since the start
	// room is called before the buffer grows, and after it shrinks. If room is nil, the buffer never grows.
	room    func(bytes int) bool
	spares  *spareFrames // for frames that do not fit into buf; may be nil
	largest int          // the length of the largest such frame so far
}

// Sizes of a reader's buffer in bytes: for every connection, and for a connection that sends more at once.
const (
	smallRead = 4 << 10
	largeRead = 64 << 10
)

// NewFrameReader returns a reader for frames whose L is at most maxFrame, or [MaxFrame] if that is 0.
func NewFrameReader(r io.Reader, maxFrame int) *FrameReader {
	if maxFrame <= 0 {
		maxFrame = MaxFrame
	}
	return &FrameReader{src: r, max: maxFrame, buf: make([]byte, smallRead)}
}

// Next reads one command. At the end of the stream it returns io.EOF between two frames and io.ErrUnexpectedEOF within a
// frame. Errors about the bytes match [ErrFrame].
func (f *FrameReader) Next() (*Command, error) {
	frame, lent, err := f.next()
	if err != nil {
		return nil, err
	}
	c, err := DecodeFrame(frame)
	if err == nil && lent {
		c.own()
	}
	return c, err
}

// own copies the body of a command that lies in a reader's buffer.
func (c *Command) own() { c.Body = bytes.Clone(c.Body) }

// wait returns when at least one byte is there.
func (f *FrameReader) wait() error { return f.fill(1) }

// fill reads until n bytes are there. They must fit into the buffer.
func (f *FrameReader) fill(n int) error {
	for empty := 0; f.w-f.r < n; empty++ {
		if f.full && len(f.buf) < largeRead && f.room != nil && f.room(largeRead) {
			f.move(largeRead)
		} else if f.r > 0 {
			f.w, f.r = copy(f.buf, f.buf[f.r:f.w]), 0
		}
		got, err := f.src.Read(f.buf[f.w:])
		f.w += got
		f.full = f.w == len(f.buf)
		switch {
		case f.w-f.r >= n:
			return nil
		case err != nil:
			return err
		case got > 0:
			empty = 0
		case empty > maxEmptyReads:
			return io.ErrNoProgress
		}
	}
	return nil
}

// maxEmptyReads is how many reads in a row may return neither bytes nor an error.
const maxEmptyReads = 100

func (f *FrameReader) move(size int) {
	b := make([]byte, size)
	f.w = copy(b, f.buf[f.r:f.w])
	f.buf, f.r = b, 0
}

// leave leaves the buffer to the user of a lent frame and continues with a new one.
func (f *FrameReader) leave() { f.move(len(f.buf)) }

// shrink replaces a large buffer with a small one if its content fits.
func (f *FrameReader) shrink() {
	if len(f.buf) == largeRead && f.w-f.r <= smallRead {
		f.move(smallRead)
		f.room(-largeRead)
	}
}

// close releases what a large buffer was counted for. Nothing is read afterwards.
func (f *FrameReader) close() {
	if len(f.buf) == largeRead {
		f.buf, f.r, f.w = nil, 0, 0
		f.room(-largeRead)
	}
}

// next reads the bytes after one length. If lent is true, they are valid only until the next read.
func (f *FrameReader) next() (frame []byte, lent bool, err error) {
	length, err := f.length()
	if err != nil {
		return nil, false, err
	}
	return f.content(length)
}

// length reads the length of a frame.
func (f *FrameReader) length() (int, error) {
	err := f.fill(4)
	switch {
	case errors.Is(err, io.EOF) && f.w > f.r:
		return 0, io.ErrUnexpectedEOF
	case err != nil:
		return 0, err
	}
	length := int32(binary.BigEndian.Uint32(f.buf[f.r:]))
	f.r += 4
	if length < 4 || int64(length) > int64(f.max) {
		return 0, fmt.Errorf("%w: length %d is not 4 to %d", ErrFrame, length, f.max)
	}
	return int(length), nil
}

// content reads the n bytes of a frame, as next returns them.
func (f *FrameReader) content(n int) (frame []byte, lent bool, err error) {
	if n <= len(f.buf) {
		if err := f.fill(n); err != nil {
			return nil, false, unexpected(err)
		}
		f.r += n
		return f.buf[f.r-n : f.r : f.r], true, nil
	}
	frame, err = f.body(n)
	return frame, false, err
}

// peek returns what next would, if the whole frame is in the buffer and has a valid length. Otherwise it returns nil.
func (f *FrameReader) peek() []byte {
	if b := f.buf[f.r:f.w]; len(b) >= 4 {
		if n := int64(binary.BigEndian.Uint32(b)); n >= 4 && n <= int64(min(len(b)-4, f.max)) {
			return b[4 : 4+n : 4+n]
		}
	}
	return nil
}

// skip passes the frame that peek has returned.
func (f *FrameReader) skip(frame []byte) { f.r += 4 + len(frame) }

func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// firstStep is how much memory a frame gets for its length alone. It gets more as its bytes arrive, or at once if the peer has
// already sent a frame of at least half that length.
const firstStep = 64 << 10

// maxSpareFrame is the size of the largest frame whose memory is reused or given at once.
const (
	maxSpareFrame = 1 << maxSpareBits
	maxSpareBits  = 21
)

// errOverload means that the frames being read use all the memory that they may use.
var errOverload = errors.New("too many large frames at once")

// body reads a frame that does not fit into the buffer.
func (f *FrameReader) body(length int) ([]byte, error) {
	size := min(length, max(firstStep, min(2*f.largest, maxSpareFrame)))
	if err := f.take(size - firstStep); err != nil {
		return nil, err
	}
	b := f.spares.get(size)
	filled := copy(b, f.buf[f.r:f.w])
	f.r += filled
	for {
		n, err := io.ReadFull(f.src, b[filled:])
		filled += n
		if err != nil {
			return b, unexpected(err)
		}
		if filled == length {
			f.largest = max(f.largest, length)
			return b, nil
		}
		more := min(length-filled, len(b))
		if err := f.take(more); err != nil {
			return nil, err
		}
		b = append(make([]byte, 0, filled+more), b...)[:filled+more]
	}
}

// take counts more memory for the current frame.
func (f *FrameReader) take(bytes int) error {
	if bytes <= 0 {
		return nil
	}
	if f.reserve != nil && !f.reserve(bytes) {
		return errOverload
	}
	f.taken += int64(bytes)
	return nil
}

// spareFrames holds the memory of handled frames, as *[]byte. Each power of two up to maxSpareFrame has a pool, because the
// batches of one producer vary widely in size.
type spareFrames [maxSpareBits + 1]sync.Pool

// get returns memory for up to maxSpareFrame bytes. A nil s allocates it.
func (s *spareFrames) get(size int) []byte {
	if s == nil {
		return make([]byte, size)
	}
	class := bits.Len(uint(size - 1))
	if spare, ok := s[class].Get().(*[]byte); ok {
		return (*spare)[:size]
	}
	return make([]byte, size, 1<<class)
}

// recycle takes the memory of a command, unless that is too large.
func (s *spareFrames) recycle(cmd *Command) {
	if frame := cmd.frame; frame != nil && cap(frame) <= maxSpareFrame {
		cmd.frame, cmd.Body = nil, nil
		s[bits.Len(uint(cap(frame)))-1].Put(&frame)
	}
}
