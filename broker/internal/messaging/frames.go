package messaging

import (
	"encoding/binary"
)

// The parts of HTTP/2 that show where a call begins and ends.
const (
	prefaceSize = 24 // bytes before a client's first frame

	frameData, frameHeaders, framePriority, frameReset = 0, 1, 2, 3
	flagEndStream                                      = 1
)

// frame is the header of an HTTP/2 frame.
//
//	offset  size  field
//	0       3     size of the payload
//	3       1     kind
//	4       1     flags
//	5       4     stream, after one reserved bit
type frame struct {
	size        int
	kind, flags byte
	stream      uint32
}

// frameScanner finds the frames in one direction of a connection.
type frameScanner struct {
	skip   int // bytes before the next header
	header [9]byte
	filled int
}

// scan takes the next bytes, and calls found for each header that ends in them.
func (s *frameScanner) scan(b []byte, found func(frame)) {
	for len(b) > s.skip {
		n := copy(s.header[s.filled:], b[s.skip:])
		b, s.skip = b[s.skip+n:], 0
		s.filled += n
		if s.filled == len(s.header) {
			h := s.header[:]
			s.skip, s.filled = int(binary.BigEndian.Uint32(h)>>8), 0
			found(frame{s.skip, h[3], h[4], binary.BigEndian.Uint32(h[5:]) &^ (1 << 31)})
		}
	}
	s.skip -= len(b)
}
