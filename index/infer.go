package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

var errSize = errors.New("no index file has this size")

// InferShape finds the shape of an index file from size bytes of r. In the right shape, the first and last entries match
// the header, and slots and chains match the entries. A few damaged entries are tolerated. It takes about one pass and
// bounded memory.
//
// Ok is false if the file is empty, ambiguous or too damaged. The result is then the default shape if the size fits, and
// zero otherwise. The error is a read error, or a [*mappedfile.CorruptError] if no shape has this size.
func InferShape(file string, r io.ReaderAt, size int64) (s Shape, ok bool, err error) {
	if _, fits := shapeOf(smallestSlots(size), size); !fits {
		return Shape{}, false, &mappedfile.CorruptError{File: file, Err: fmt.Errorf("%w: %d bytes", errSize, size)}
	}
	usual := Shape{DefaultSlots, DefaultEntries}
	if usual.Size() == size {
		s = usual
	}
	var raw [HeaderSize]byte
	if err := readFull(r, raw[:], 0); err != nil {
		return Shape{}, false, fmt.Errorf("%s: %w", file, err)
	}
	p := prober{r: r, size: size, header: decodeHeader(raw[:])}
	if n := int64(p.header.IndexCount); n < 2 || n*EntrySize > size {
		return s, false, nil
	}
	found, ok := p.search(s)
	if p.err != nil {
		return Shape{}, false, fmt.Errorf("%s: %w", file, p.err)
	}
	if ok {
		s = found
	}
	return s, ok, nil
}

// smallestSlots returns the smallest slot count that leaves room for a whole number of entries.
func smallestSlots(size int64) int64 {
	for slots := int64(1); slots <= EntrySize/SlotSize; slots++ {
		if (size-HeaderSize-slots*SlotSize)%EntrySize == 0 {
			return slots
		}
	}
	return 0
}

// InferDir returns the shape of the newest index file whose shape can be inferred. [Open] checks the other files against
// it. If there is no such file, ok is false, and the shape is zero unless the newest file has the default size. A missing
// directory counts as empty. Errors from [InferShape] are returned only if no other file reveals the shape.
func InferDir(fsys mappedfile.FS, dir string) (s Shape, ok bool, err error) {
	l, err := list(fsys, dir)
	if err != nil {
		return Shape{}, false, err
	}
	var guess Shape
	var failed error
	for _, name := range slices.Backward(l.names) {
		s, ok, err := inferFile(fsys, path.Join(dir, name))
		switch {
		case ok:
			return s, true, nil
		case err != nil:
			failed = errors.Join(failed, err)
		case guess == Shape{}:
			guess = s
		}
	}
	return guess, false, failed
}

func inferFile(fsys mappedfile.FS, name string) (s Shape, ok bool, err error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return Shape{}, false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil || size == 0 {
		return Shape{}, false, err
	}
	return InferShape(name, f, size)
}

// prober tries shapes on one file. It keeps the first read error in err; later reads return zeros.
type prober struct {
	r      io.ReaderAt
	size   int64
	header Header
	err    error

	probes int
	best   Shape // the one with the fewest wrong entries so far
	wrong  int   // their number
	tied   bool  // another shape has as few
}

const (
	// probeWindow is the number of bytes read at a time, a multiple of the distance between candidates.
	probeWindow = 1 << 14 * EntrySize
	// maxProbes bounds how many candidates a search looks at closely; a real file has a handful.
	maxProbes = 1 << 13
	// samples is how many entries are compared with the slots.
	samples = 64
)

// tolerated returns how many of count entries may be wrong: one and its successor in the chain, or an eighth.
func tolerated(count int) int { return min(max(2, count/8), count-1) }

// search tries usual first, then every place where entry 1 or the last entry may lie. Such places are 20 bytes apart, since
// what follows the slots is a whole number of entries. A shape with which all entries agree ends the search; else the one with the
// fewest wrong entries is taken, if they are few and no other shape has as few.
func (p *prober) search(usual Shape) (Shape, bool) {
	n := p.header.Keys()
	most := tolerated(int(min(n, samples)))
	p.wrong = most + 1
	if usual.Slots != 0 {
		p.try(usual)
		if p.wrong <= most {
			return p.best, p.err == nil
		}
	}
	window := make([]byte, min(probeWindow, p.size/EntrySize*EntrySize))
	for at := HeaderSize + smallestSlots(p.size)*SlotSize + EntrySize; at < p.size && p.err == nil; {
		b := window[:min(int64(len(window)), p.size-at)]
		p.err = readFull(p.r, b, at)
		for ; len(b) >= EntrySize && p.err == nil; at, b = at+EntrySize, b[EntrySize:] {
			e := decodeEntry(b)
			if e.KeyHash == 0 {
				continue // a run of zeros would match too
			}
			if e.PhysicalOffset == p.header.BeginOffset && e.TimeDiff >= 0 && e.Previous == 0 {
				p.tryAt(at)
			}
			if e.PhysicalOffset == p.header.EndOffset {
				p.tryAt(at - int64(n-1)*EntrySize)
			}
			if p.wrong == 0 || p.probes > maxProbes {
				return p.best, p.wrong <= most && !p.tied && p.err == nil
			}
		}
	}
	return p.best, p.wrong <= most && !p.tied && p.err == nil
}

// tryAt tries the shape whose entry 1 lies at a position.
func (p *prober) tryAt(first int64) {
	if first-EntrySize < HeaderSize {
		return
	}
	if s, possible := shapeOf((first-EntrySize-HeaderSize)/SlotSize, p.size); possible {
		p.try(s)
	}
}

// try keeps a shape if fewer entries are wrong with it than with the best one so far.
func (p *prober) try(s Shape) {
	p.probes++
	if p.header.Check(s) != nil {
		return
	}
	n := p.header.Keys()
	count := min(n, samples)
	wrong := 0
	for i := range count {
		// Check the last entry first, because most wrong shapes put it in unwritten space.
		if !p.agrees(s, n-int32(int64(i)*int64(n)/int64(count))) {
			wrong++
			if wrong > p.wrong {
				return
			}
		}
	}
	switch {
	case p.err != nil || s == p.best:
	case wrong == p.wrong:
		p.tied = true
	default:
		p.best, p.wrong, p.tied = s, wrong, false
	}
}

// agrees reports whether an entry of shape s agrees with the header, with its slot and with the entry before it in its chain. One
// whose hash is 0 does not: it is nearly always a place where nothing was written.
func (p *prober) agrees(s Shape, number int32) bool {
	n, e := p.header.Keys(), p.entry(s, number)
	if e.KeyHash == 0 || e.Check(number) != nil || e.PhysicalOffset < p.header.BeginOffset || e.PhysicalOffset > p.header.EndOffset {
		return false
	}
	wrongFirst := number == 1 && e.PhysicalOffset != p.header.BeginOffset
	wrongLast := number == n && e.PhysicalOffset != p.header.EndOffset
	if wrongFirst || wrongLast {
		return false
	}
	if newest := p.slot(s, e.KeyHash); newest < number || newest > n {
		return false
	}
	return e.Previous == 0 || Slot(p.entry(s, e.Previous).KeyHash, s.Slots) == Slot(e.KeyHash, s.Slots)
}

// entry reads an entry of a file of shape s, slot the value of the slot of a hash.
func (p *prober) entry(s Shape, number int32) Entry {
	var b [EntrySize]byte
	p.read(b[:], s.entryPos(number))
	return decodeEntry(b[:])
}

func (p *prober) slot(s Shape, hash int32) int32 {
	var b [SlotSize]byte
	p.read(b[:], s.slotPos(Slot(hash, s.Slots)))
	return int32(binary.BigEndian.Uint32(b[:]))
}

func (p *prober) read(b []byte, off int64) {
	if p.err == nil {
		p.err = readFull(p.r, b, off)
	}
}

// readFull reads len(b) bytes from off on.
func readFull(r io.ReaderAt, b []byte, off int64) error {
	n, err := r.ReadAt(b, off)
	switch {
	case n == len(b):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	}
	return err
}
