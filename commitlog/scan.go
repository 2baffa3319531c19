package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/rocketstore/rocketstore/internal/sys/prefetch"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Ending is the reason why a [Scanner] stopped.
type Ending int

// The endings.
const (
	// EndOfSegment means that fewer than [BlankSize] bytes are left.
	EndOfSegment Ending = iota
	// EndBlank means that a blank fills the rest. The log continues in the next segment.
	EndBlank
	// EndZeros means zeros instead of a record: nothing was written there, or it was lost.
	EndZeros
	// EndDamage means invalid bytes. [Scanner.Err] has the details.
	EndDamage
)

// windowSize is the number of bytes that a Scanner reads from a file at a time.
const windowSize = 256 << 10

// Scanner walks the records of one segment in order. It is the only parser of commit log bytes: recovery, reading and
// forensics all use it. It never writes and allocates only its window.
//
//	for s.Next() {
//		use(s.Record())
//	}
//	if s.Ending() == commitlog.EndDamage { report(s.Err()) }
type Scanner struct {
	// CheckCRC treats a wrong body CRC or a broken seal as damage. Record still returns such a record, and Resume continues after it.
	CheckCRC bool
	// CheckTorn treats a zeroed 512-byte sector in the topic or properties as damage. A power cut can leave one, and the
	// body's CRC does not cover those fields. A seal or a matching CRC property proves the zeros legal. Use it only after an
	// unclean stop, because the properties of other records may hold zeros too.
	CheckTorn bool

	trustsSeals bool // see Reader.TrustOwn

	file string
	base int64 // physical offset of the segment's first byte
	src  io.ReaderAt
	size int64 // bytes to scan
	step int64 // bytes to read from src at a time

	win    []byte // bytes of the segment, starting at winAt
	winAt  int64
	pos    int64 // where the current record starts, in the segment
	next   int64 // where the next record starts
	rec    Record
	ending Ending
	err    error
}

// NewScanner scans size bytes of r, a segment whose first byte has physical offset base. File names it in errors.
func NewScanner(file string, base int64, r io.ReaderAt, size int64) *Scanner {
	return &Scanner{CheckCRC: true, file: file, base: base, src: r, size: size, step: windowSize}
}

// NewBytesScanner scans a segment that is in memory.
func NewBytesScanner(file string, base int64, b []byte) *Scanner {
	return &Scanner{CheckCRC: true, file: file, base: base, size: int64(len(b)), win: b}
}

// reset restarts the scanner on b, which begins at position at of its segment.
func (s *Scanner) reset(file string, base, at int64, b []byte) {
	*s = Scanner{file: file, base: base, size: at + int64(len(b)), win: b, winAt: at, next: at, pos: at}
}

// SeekTo sets the physical offset of the next record.
func (s *Scanner) SeekTo(physicalOffset int64) { s.next, s.err = physicalOffset-s.base, nil }

// Record returns the current record. Its slices are valid until the next call of Next or Resume.
func (s *Scanner) Record() *Record { return &s.rec }

// Offset returns the physical offset of the current record, or where the scan stopped.
func (s *Scanner) Offset() int64 { return s.base + s.pos }

// Ending returns the reason why Next returned false.
func (s *Scanner) Ending() Ending { return s.ending }

// Err returns the [*mappedfile.CorruptError] or read error that stopped the scan, or nil.
func (s *Scanner) Err() error { return s.err }

// Next advances to the next record and reports whether it is valid.
func (s *Scanner) Next() bool { return s.nextInto(&s.rec) }

// nextInto is like Next, but decodes into rec. It zeroes rec if decoding fails.
func (s *Scanner) nextInto(rec *Record) bool {
	s.pos = s.next
	s.err = nil
	if s.size-s.pos < BlankSize {
		s.ending = EndOfSegment
		return false
	}
	b, err := s.bytes(s.pos, BlankSize)
	if err != nil {
		return s.stop(err)
	}
	switch size, magic := binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[posMagic:]); {
	case magic == MagicBlank:
		s.ending = EndBlank
		return false
	case magic == 0 && size == 0:
		s.ending = EndZeros
		return false
	}
	var wrongBody error
	if b, err = s.record(); err == nil {
		if s.src == nil && !s.CheckCRC && len(b) >= longRecord {
			s.fetchAhead(len(b))
		}
		wrongBody, err = rec.decodeChecked(b, s.CheckCRC, s.trustsSeals)
	}
	if err != nil {
		*rec = Record{}
		return s.stop(err)
	}
	if rec.PhysicalOffset != s.Offset() {
		return s.stop(fmt.Errorf("%w: says %d, lies at %d", ErrPlace, rec.PhysicalOffset, s.Offset()))
	}
	s.next = s.pos + int64(rec.Size)
	if wrongBody != nil {
		return s.stop(wrongBody)
	}
	if s.CheckCRC && rec.Seal == SealBroken {
		return s.stop(ErrSeal)
	}
	if s.CheckTorn && rec.Seal != Sealed {
		if err := rec.checkTorn(b[:rec.Size], s.pos); err != nil {
			return s.stop(err)
		}
	}
	return true
}

// longRecord is the size in bytes from which Scanner.fetchAhead saves time.
const longRecord = 512

// fetchAhead prefetches where a later record ends and the next begins, if all have the given size. A scan that skips the
// bodies jumps too far for the processor's own prefetch.
func (s *Scanner) fetchAhead(size int) {
	const records, before, after = 6, 64, MinRecordSize
	if at := s.pos - s.winAt + records*int64(size); at >= before && at+after <= int64(len(s.win)) {
		prefetch.Bytes(s.win[at-before : at+after])
	}
}

// stop records damage at the current position.
func (s *Scanner) stop(err error) bool {
	s.ending = EndDamage
	s.err = err
	if onlyReadError(err) == nil {
		s.err = &mappedfile.CorruptError{File: s.file, Offset: s.pos, Err: err}
	}
	return false
}

// Resume skips damage or zeros and reports whether to call Next again. After a wrong CRC or a torn sector it skips one
// record. Otherwise it searches for the next record whose physical offset matches its position. After a read error it
// returns false and sets Err.
func (s *Scanner) Resume() bool { return s.ResumeBefore(s.base + s.size) }

// ResumeBefore is Resume that searches only up to a physical offset, where the data ends. A hole of a mapped file
// takes memory when it is read, and on tmpfs also room.
func (s *Scanner) ResumeBefore(end int64) bool {
	if errors.Is(s.err, ErrCRC) || errors.Is(s.err, ErrTorn) {
		return true
	}
	for from := s.searchStart(); ; {
		at, ok, err := s.findMagic(from, end-s.base)
		if ok && err == nil {
			if ok, err = s.plausible(at); ok {
				s.next = at
				return true
			}
			from, ok = at+1, true
		}
		if err != nil {
			s.ending, s.err = EndDamage, err
			return false
		}
		if !ok {
			return false
		}
	}
}

// searchStart returns where the search for the next record begins. It passes over the body of a damaged record whose
// header is sound, because a body may hold anything, even a record that fits its place.
func (s *Scanner) searchStart() int64 {
	if b, err := s.record(); err == nil {
		var r Record
		if bodyEnd, err := r.decodeThroughBody(b); err == nil && r.PhysicalOffset == s.Offset() {
			return s.pos + int64(bodyEnd)
		}
	}
	return s.pos + 1
}

// plausible reports whether a complete record with the matching physical offset starts at pos.
func (s *Scanner) plausible(pos int64) (bool, error) {
	b, err := s.bytes(pos, min(posSysFlag, s.size-pos))
	if err != nil || len(b) < posSysFlag || int64(binary.BigEndian.Uint64(b[posPhysicalOffset:])) != s.base+pos {
		return false, onlyReadError(err)
	}
	keep := s.pos
	s.pos = pos
	b, err = s.record()
	if err == nil {
		_, err = Decode(b)
	}
	s.pos = keep
	return err == nil, onlyReadError(err)
}

// onlyReadError returns err if it is an I/O error, and nil if it describes invalid content.
func onlyReadError(err error) error {
	for _, wrong := range []error{ErrMagic, ErrSize, ErrPlace, ErrCRC, ErrTorn} {
		if errors.Is(err, wrong) {
			return nil
		}
	}
	return err
}

// findMagic returns the first possible record start in [from, to), judging only by the magic.
func (s *Scanner) findMagic(from, to int64) (int64, bool, error) {
	for at := from; at+MinRecordSize <= s.size && at+BlankSize <= to; {
		b, err := s.rest(at)
		if err != nil {
			return 0, false, onlyReadError(err)
		}
		b = b[:min(int64(len(b)), to-at)]
		for i := posMagic; ; i++ {
			k := bytes.Index(b[i:], []byte{0xDA, 0xA3, 0x20})
			if k < 0 {
				break
			}
			i += k
			if i+4 <= len(b) && isRecordMagic(binary.BigEndian.Uint32(b[i:])) {
				return at + int64(i) - posMagic, true, nil
			}
		}
		at += int64(len(b)) - (BlankSize - 1)
	}
	return 0, false, nil
}

// record returns the bytes of the current record. It compares the size with the body length first, so that a damaged size
// cannot cause a huge allocation.
func (s *Scanner) record() ([]byte, error) {
	left := s.size - s.pos
	if at := s.pos - s.winAt; at >= 0 && at+MinRecordSize <= int64(len(s.win)) { // usually the record is in the window
		b := s.win[at:]
		if n := int64(int32(binary.BigEndian.Uint32(b))); n >= MinRecordSize && n <= int64(len(b)) {
			return b[:n], nil
		}
	}
	if left < MinRecordSize {
		return s.bytes(s.pos, left)
	}
	const headSize = MinRecordSize - 3 + 2*ipv6Extra
	b, err := s.bytes(s.pos, min(headSize, left))
	if err != nil {
		return nil, err
	}
	size, magic := int64(int32(binary.BigEndian.Uint32(b))), binary.BigEndian.Uint32(b[posMagic:])
	if size < MinRecordSize || size > left || !isRecordMagic(magic) {
		return b, nil // Decode reports the error
	}
	if s.src != nil {
		if err := checkBodyLength(b, size); err != nil {
			return nil, err
		}
	}
	return s.bytes(s.pos, size)
}

func checkBodyLength(head []byte, size int64) error {
	at := MinRecordSize - 7
	flags := binary.BigEndian.Uint32(head[posSysFlag:])
	for bit := uint32(16); bit <= 32; bit <<= 1 {
		if flags&bit != 0 {
			at += ipv6Extra
		}
	}
	if at+4 > len(head) {
		return fmt.Errorf("%w: size %d", ErrSize, size)
	}
	body := int64(int32(binary.BigEndian.Uint32(head[at:])))
	const most = 2 + 2 + 2*(1<<15) // two lengths, topic and properties
	if rest := size - int64(at) - 4 - body; body < 0 || rest < 3 || rest > most {
		return fmt.Errorf("%w: size %d, body length %d", ErrSize, size, body)
	}
	return nil
}

// rest returns the window from pos to its end, at least eight bytes. It lets a search read each byte of a segment only
// once.
func (s *Scanner) rest(pos int64) ([]byte, error) {
	if at := pos - s.winAt; at >= 0 && at+BlankSize <= int64(len(s.win)) {
		return s.win[at:], nil
	}
	return s.bytes(pos, min(max(s.step, BlankSize), s.size-pos))
}

// bytes returns n bytes at position pos of the segment, moving the window if needed.
func (s *Scanner) bytes(pos, n int64) ([]byte, error) {
	if at := pos - s.winAt; at >= 0 && at+n <= int64(len(s.win)) {
		return s.win[at : at+n], nil
	}
	if s.src == nil {
		return nil, io.ErrUnexpectedEOF
	}
	want := min(max(n, s.step), s.size-pos)
	if int64(cap(s.win)) < want {
		s.win = make([]byte, want)
	}
	s.win, s.winAt = s.win[:want], pos
	got, err := s.src.ReadAt(s.win, pos)
	s.win = s.win[:got]
	if int64(got) >= n {
		return s.win[:n], nil
	}
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: the file ends %d bytes too early", ErrSize, n-int64(got))
	}
	return nil, err
}

// Scan yields the records in size bytes of r, a segment that starts at physical offset base. At invalid bytes it yields a
// [*mappedfile.CorruptError] and stops. A blank or zeros end the scan without an error. A record's slices are valid until
// the next iteration.
func Scan(file string, base int64, r io.ReaderAt, size int64) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		s := NewScanner(file, base, r, size)
		for s.Next() {
			if !yield(s.rec, nil) {
				return
			}
		}
		if s.err != nil {
			yield(s.rec, s.err)
		}
	}
}
