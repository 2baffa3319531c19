package mappedfile

import (
	"errors"
	"fmt"
	"syscall"
)

// reserve allocates the blocks for n bytes at pos. The caller holds Queue.mu.
func (s *segment) reserve(f File, pos int64, n int) error {
	if s.whole || n == 0 {
		return nil
	}
	if s.q.opts.Reserve != ReserveGrowing {
		return s.reserveSteps(f, pos, n)
	}
	end := pos + int64(n)
	appends := s.start+pos >= s.q.Written()
	if appends && end <= s.blocksEnd.Load() {
		return nil
	}
	s.blocksMu.Lock()
	defer s.blocksMu.Unlock()
	err := s.reserveSteps(f, pos, n)
	if err == nil && appends {
		s.blocksEnd.Store(max(end, s.blocksEnd.Load()))
	}
	return err
}

// forgetLead is for a segment in which the end has moved back. The caller holds Queue.mu.
func (s *segment) forgetLead() {
	s.blocksMu.Lock()
	defer s.blocksMu.Unlock()
	if !s.whole {
		s.blocksEnd.Store(0)
	}
}

// reserveSteps allocates the steps that hold n bytes at pos, and a few more.
func (s *segment) reserveSteps(f File, pos int64, n int) error {
	step, size := s.q.opts.Step, s.q.opts.SegmentSize
	if s.reserved == nil {
		s.reserved = make([]uint64, (size+step*64-1)/(step*64))
	}
	for i := pos / step; i <= (pos+int64(n)-1)/step; i++ {
		if s.hasStep(i) {
			continue
		}
		if s.q.scarce.Load() {
			return s.reserveError(s.allocate(f, pos, int64(n)))
		}
		steps := s.growth(i)
		err := s.allocate(f, i*step, min(steps*step, size-i*step))
		if err != nil && steps > 1 { // a nearly full disk may still have room for one step
			steps = 1
			err = s.allocate(f, i*step, min(step, size-i*step))
		}
		overwrites := s.start+pos+int64(n) <= s.q.Written()
		if overwrites && errors.Is(err, syscall.ENOSPC) { // an overwrite usually has its blocks
			return s.reserveError(s.allocate(f, pos, int64(n)))
		}
		if err != nil {
			return s.reserveError(err)
		}
		for k := i; k < i+steps; k++ {
			s.reserved[k/64] |= 1 << (k % 64)
		}
	}
	return nil
}

// readPastEnd is how many bytes a recovery may read to see that the data has ended. On tmpfs they need blocks too.
const readPastEnd = 128

// allocate is File.Allocate. Under ReserveGrowing it leaves a file alone that somebody has cut: zeros in place of the lost bytes would
// hide that from reads and writes.
func (s *segment) allocate(f File, pos, n int64) error {
	if s.q.opts.Reserve == ReserveGrowing {
		if size, err := f.Size(); err != nil || size < s.length.Load() {
			return err
		}
		n = max(n, min(n+readPastEnd, s.length.Load()-pos))
	}
	return f.Allocate(pos, n)
}

func (s *segment) reserveError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("reserve blocks of %s: %w", s.name, err)
}

// maxGrowth limits one reservation, in bytes.
const maxGrowth = 1 << 20

// growth returns the number of steps to reserve at step i. Doubling limits fragmentation when many files grow together.
func (s *segment) growth(i int64) int64 {
	step := s.q.opts.Step
	most := min(maxGrowth/step, (s.q.opts.SegmentSize-1)/step+1-i)
	n := int64(0)
	for n < min(i, most) && s.hasStep(i-1-n) && !s.hasStep(i+n) {
		n++
	}
	return max(n, 1)
}

// hasStep reports whether a step is reserved.
func (s *segment) hasStep(i int64) bool { return s.reserved[i/64]&(1<<(i%64)) != 0 }
