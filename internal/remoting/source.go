package remoting

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// source reads from the network and sets the deadlines of a connection: between frames, the idle time after the last byte
// in either direction; within a frame, a fixed time from its start.
type source struct {
	nc       net.Conn
	opts     *connOptions
	born     time.Time // has a monotonic reading, so that a change of the clock closes nothing
	flush    func()    // called before each read of the network, which may wait
	frame    bool      // a frame has started
	deadline time.Time // of the current frame; zero until more of the frame must be read
	armed    time.Time // the connection's current deadline; zero: none
	rested   bool      // the connection was quiet for a while when the last read ended
	stopping atomic.Bool
	last     atomic.Int64 // time of the last byte in either direction, nanoseconds since born
	end      atomic.Int64 // time at which reading must end, nanoseconds since born; 0: none
}

func (s *source) touch()  { s.last.Store(int64(time.Since(s.born))) }
func (s *source) await()  { s.frame = false }
func (s *source) expect() { s.frame, s.deadline = true, time.Time{} }

// stop ends reading for good.
func (s *source) stop() {
	s.stopping.Store(true)
	_ = s.nc.SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed already
}

// hurry ends reading after a short time, or at the end of the data.
func (s *source) hurry() {
	s.end.Store(int64(time.Since(s.born) + lingering))
	_ = s.nc.SetReadDeadline(s.born.Add(time.Duration(s.end.Load()))) // fails only if the connection is closed already
}

// rest is how long a connection must be quiet to count as rested.
const rest = time.Second

// Read implements io.Reader.
func (s *source) Read(p []byte) (int, error) {
	s.flush()
	for {
		end := s.end.Load()
		until := s.until()
		if end != 0 {
			until = s.born.Add(time.Duration(end))
		}
		// A deadline that is too early only causes another read. So not every read has to set one.
		if end != 0 || s.armed.IsZero() || s.armed.After(until) {
			if err := s.nc.SetReadDeadline(until); err != nil {
				return 0, err
			}
			s.armed = until
		}
		if s.stopping.Load() {
			return 0, errDraining
		}
		if s.end.Load() != end {
			continue // its deadline was just overwritten
		}
		n, err := s.nc.Read(p)
		if n > 0 {
			before := s.last.Load()
			s.touch()
			s.rested = s.last.Load()-before > int64(rest)
			return n, nil
		}
		late := errors.Is(err, os.ErrDeadlineExceeded)
		if late {
			s.armed = time.Time{}
		}
		switch {
		case s.stopping.Load():
			return 0, errDraining
		case s.end.Load() != end:
		case end != 0 && late:
			return 0, fmt.Errorf("%w: nothing can be written", ErrClosed)
		case !late:
			return 0, cmp.Or(err, io.ErrNoProgress)
		case s.until().After(time.Now()): // bytes went in the other direction, or the deadline was an older one
		case s.frame:
			return 0, fmt.Errorf("%w: a frame did not end within %v", ErrSlow, s.opts.FrameTimeout)
		default:
			return 0, fmt.Errorf("%w: %v", ErrIdle, s.opts.Idle)
		}
	}
}

// until returns the deadline of the next read.
func (s *source) until() time.Time {
	if !s.frame {
		return s.born.Add(time.Duration(s.last.Load()) + s.opts.Idle)
	}
	if s.deadline.IsZero() {
		s.deadline = time.Now().Add(s.opts.FrameTimeout)
	}
	return s.deadline
}
