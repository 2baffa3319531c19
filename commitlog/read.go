package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/pagecache"
	"github.com/rocketstore/rocketstore/internal/sys/prefetch"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Read returns the record at a physical offset and the view that backs its slices. The caller must release the view. A
// wrong magic, length, offset or CRC is a [*mappedfile.CorruptError]. An offset outside the log returns
// [mappedfile.ErrOutOfRange]. Touch the slices only inside [mappedfile.Guard], or use [Log.ReadCopy].
func (l *Log) Read(offset int64) (Record, mappedfile.View, error) {
	v, err := l.queue.ViewFrom(offset)
	if err != nil {
		return Record{}, mappedfile.View{}, err
	}
	r, err := l.decode(v, offset)
	if err != nil {
		v.Release()
		return Record{}, mappedfile.View{}, err
	}
	return r, v, nil
}

// Place is a record's location according to a consume queue.
type Place struct {
	Offset int64
	Size   int32 // bytes; it may be wrong
}

// Trust selects which checks a read skips.
type Trust int

// The trust levels.
const (
	// TrustNothing checks the lengths, the physical offset, the seal and the body's CRC.
	TrustNothing Trust = iota
	// TrustBodies skips the body's CRC, so a damaged body is served.
	TrustBodies
	// TrustAll checks nothing, like the Java store. Only PhysicalOffset and Size are set, from the [Place].
	TrustAll
)

// ReadMany appends the records at places to records, and their views to views. It stops before the first unreadable
// record; [Log.Read] returns the reason. A view may depend on an earlier one, so releasing a view invalidates all later
// views of the same call.
func (l *Log) ReadMany(places []Place, trust Trust, records []Record, views []mappedfile.View) ([]Record, []mappedfile.View) {
	first, before := len(views), len(records)
	views = l.viewMany(places, views)
	if l.pinned {
		views = views[:first+copyMany(places, views[first:])]
	}
	n := len(views) - first
	records = slices.Grow(records, n)[:before+n]
	good := 0
	if trust == TrustAll {
		good = fillUnchecked(places[:n], records[before:], views[first:])
	} else {
		seals := sealChains.Get().(*sealChain)
		good = l.verifyMany(places[:n], trust, seals, records[before:], views[first:])
		if !seals.isSound() {
			good = l.verifyMany(places[:n], trust, nil, records[before:], views[first:])
		}
		seals.release()
	}
	for _, v := range views[first+good:] {
		v.Release()
	}
	clear(views[first+good:])
	clear(records[before+good:])
	return records[:before+good], views[:first+good]
}

// viewMany appends a loaded view for each place and stops at the first failure. Places in one segment share a reference.
func (l *Log) viewMany(places []Place, views []mappedfile.View) []mappedfile.View {
	var run mappedfile.View
	start := int64(0)  // offset of run
	var from, to int64 // loaded bytes of run
	announce := func() { l.announce(places) }
	for _, p := range places {
		if at := p.Offset - start; at >= 0 && at < int64(len(run.Bytes())) {
			views = append(views, run.From(int(at)))
		} else if v, err := l.queue.ViewFrom(p.Offset); err == nil {
			views = append(views, v)
			run, start, to = v, p.Offset, 0
		} else {
			break
		}
		if p.Offset < from || p.Offset+int64(p.Size) > to {
			from, to = p.Offset, p.Offset+int64(run.Load(int(p.Offset-start), int(min(p.Size, pagecache.MaxRecord)), announce))
		}
	}
	return views
}

// fillUnchecked fills records from their places alone and returns how many fit in the log.
func fillUnchecked(places []Place, records []Record, views []mappedfile.View) int {
	for i, p := range places {
		if p.Size < MinRecordSize || int(p.Size) > len(views[i].Bytes()) {
			return i
		}
		records[i] = Record{Size: p.Size, PhysicalOffset: p.Offset}
	}
	return len(places)
}

// fetchAhead is the number of bytes of upcoming records to prefetch, and the limit per record. The processor prefetches
// the rest of a long record by itself.
const fetchAhead = 4 << 10

// pagesAhead is how many records in advance one byte is loaded. That fills the TLB; the processor drops prefetches that
// miss it.
const pagesAhead = 8

// verifyMany decodes records up to the first invalid one, and returns their number. It leaves the sums of their seals to the chain,
// unless that is nil.
func (l *Log) verifyMany(places []Place, trust Trust, seals *sealChain, records []Record, views []mappedfile.View) (good int) {
	_ = mappedfile.Guard("", func() error {
		l.verifyEach(places, trust, seals, records, views, &good)
		return nil
	})
	return good
}

// verifyEach is verifyMany inside its guard. It prefetches, because the records of one queue are usually some KiB apart.
func (l *Log) verifyEach(places []Place, trust Trust, seals *sealChain, records []Record, views []mappedfile.View, good *int) {
	check := trust == TrustNothing
	var loaded byte
	for _, v := range views[:min(pagesAhead, len(views))] {
		loaded |= first(v.Bytes())
	}
	asked, ahead := 0, 0 // records prefetched; bytes prefetched but not yet checked
	for i := range views {
		if next := i + pagesAhead; next < len(views) {
			loaded |= first(views[next].Bytes())
		}
		for ; asked < len(views); asked++ {
			if farEnough := asked > i && ahead >= fetchAhead; farEnough {
				break
			}
			ahead += fetch(views[asked].Bytes(), places[asked].Size, check)
		}
		r, b := &records[i], views[i].Bytes()
		wrongBody, err := r.decodeChecked(b, check, seals != nil)
		if err != nil || l.verifyDecoded(r, b, places[i].Offset, check, wrongBody) != nil {
			break
		}
		if seals != nil && r.Seal == Sealed {
			seals.add(r, b[:r.Size])
		}
		*good++
		ahead -= fetchedOf(views[i].Bytes(), places[i].Size)
	}
	runtime.KeepAlive(loaded)
}

func first(b []byte) byte {
	if len(b) == 0 {
		return 0
	}
	return b[0]
}

// fetchedOf returns how many bytes to prefetch for the record at the start of b. The size may be wrong.
func fetchedOf(b []byte, size int32) int { return max(0, min(len(b), int(size), fetchAhead)) }

// fetch prefetches a record, or only the parts around its body, and returns the number of bytes.
func fetch(b []byte, size int32, body bool) int {
	const ends = 128
	n := fetchedOf(b, size)
	if !body && n > 2*ends {
		prefetch.Bytes(b[:ends])
		if whole := int(size); whole <= len(b) {
			prefetch.Bytes(b[whole-ends : whole])
		}
		return n
	}
	prefetch.Bytes(b[:n])
	return n
}

func (l *Log) decode(v mappedfile.View, offset int64) (r Record, err error) {
	err = mappedfile.Guard(v.File(), func() error {
		load(v, 0)
		wrongBody, err := r.decodeChecked(v.Bytes(), true, false)
		if err != nil {
			return err
		}
		return l.verifyDecoded(&r, v.Bytes(), offset, true, wrongBody)
	})
	if err != nil {
		return Record{}, l.readError(v, offset, err)
	}
	return r, nil
}

// verifyDecoded checks that r, decoded from the start of b, belongs at offset. Unless check is set, the seal is the only checksum that
// it tests.
func (l *Log) verifyDecoded(r *Record, b []byte, offset int64, check bool, wrongBody error) error {
	if r.PhysicalOffset != offset {
		return fmt.Errorf("%w: says %d, lies at %d", ErrPlace, r.PhysicalOffset, offset)
	}
	if r.MayBeCut() {
		if err := l.checkLastZero(r); err != nil {
			return err
		}
	}
	if r.Seal == SealBroken {
		return ErrSeal
	}
	if wrongBody == nil && check && l.propertyCRC {
		return VerifyPropertyCRC(b[:r.Size])
	}
	return wrongBody
}

// Header holds the fixed fields that [Log.Peek] reads.
type Header struct {
	Size           int32
	QueueID        int32
	QueueOffset    int64
	SysFlag        message.SysFlag
	StoreTimestamp int64
	// PreparedTransactionOffset is 0 in a record that is too short to have it.
	PreparedTransactionOffset int64
}

// storeTimeToPrepared is the distance between those two fields: the time, an IPv4 host with port, and the reconsume count.
const storeTimeToPrepared = 8 + 8 + 4

// Peek reads the fixed fields of the record at offset. It checks the record's physical offset, but no CRC.
func (l *Log) Peek(offset int64) (Header, error) {
	v, err := l.queue.ViewFrom(offset)
	if err != nil {
		return Header{}, err
	}
	defer v.Release()
	v.Load(0, longestHeader, nil)
	var h Header
	var bad bool
	err = mappedfile.Guard(v.File(), func() error {
		b := v.Bytes()
		if len(b) < MinRecordSize {
			bad = true
			return nil
		}
		magic := binary.BigEndian.Uint32(b[posMagic:])
		bad = !isRecordMagic(magic) || int64(binary.BigEndian.Uint64(b[posPhysicalOffset:])) != offset
		h.Size = int32(binary.BigEndian.Uint32(b))
		h.QueueID = int32(binary.BigEndian.Uint32(b[12:]))
		h.QueueOffset = int64(binary.BigEndian.Uint64(b[posQueueOffset:]))
		h.SysFlag = message.SysFlag(binary.BigEndian.Uint32(b[posSysFlag:]))
		at := storeTimePosition(b)
		h.StoreTimestamp = int64(binary.BigEndian.Uint64(b[at:]))
		at += storeTimeToPrepared
		if h.SysFlag.Has(message.FlagStoreHostIPv6) {
			at += ipv6Extra
		}
		if len(b) >= at+8 {
			h.PreparedTransactionOffset = int64(binary.BigEndian.Uint64(b[at:]))
		}
		return nil
	})
	if err == nil && bad {
		err = &mappedfile.CorruptError{File: v.File(), Offset: offset % l.opts.SegmentSize, Err: ErrPlace}
	}
	return h, err
}

// Reader reads a log forward across segments, while appends continue. It is not safe for concurrent use. Call Close when
// done.
type Reader struct {
	log   *Log
	scan  Scanner
	view  mappedfile.View
	at    int64 // where the next record starts
	end   int64 // end of the bytes in view
	held  bool
	loads bool      // Next waits for the disk outside of page faults; dispatch and recovery have no need
	one   [1]Record // buffer for Next
	// TrustCRC skips the checksums, for records that were checked before.
	TrustCRC bool
	// TrustOwn skips them for records that this process appended, unless [Log.AppendRaw] was ever called.
	TrustOwn bool
	// Gap, if not nil, is called when the reader skips a gap between segments.
	Gap func(from, to int64)
}

// NewReader returns a reader that starts at offset.
func (l *Log) NewReader(offset int64) *Reader {
	return &Reader{log: l, at: offset}
}

// Offset returns the start of the next record, or the end of the log.
func (r *Reader) Offset() int64 { return r.at }

// SeekTo moves the reader to offset, which must be the start of a record.
func (r *Reader) SeekTo(offset int64) {
	r.drop()
	r.at = offset
}

// Next returns the next record, which is valid until the next call. At the end of the log it returns nil; call it again
// after the log has grown. At invalid bytes it returns a [*mappedfile.CorruptError] and does not advance.
func (r *Reader) Next() (*Record, error) {
	n, err := r.Read(r.one[:])
	if n == 0 {
		return nil, err
	}
	return &r.one[0], nil
}

// Read is like [Reader.Next] for up to len(dst) records. It returns their number, which is 0 at the end of the log and on
// error. The records are valid until the next call. Access their slices inside [Reader.Guard].
func (r *Reader) Read(dst []Record) (n int, err error) {
	for {
		if !r.held || r.at >= r.end {
			if more, err := r.fill(); err != nil || !more {
				return 0, err
			}
		}
		fault := r.Guard(func() error {
			if r.loads {
				load(r.view, int(r.scan.next-r.scan.winAt))
			}
			for n < len(dst) && r.scan.nextInto(&dst[n]) {
				n++
			}
			return nil
		})
		if n > 0 {
			r.at = dst[n-1].PhysicalOffset + int64(dst[n-1].Size)
		}
		r.scan.next = r.at - r.scan.base // rewind, because the scanner advances past a wrong CRC
		if n > 0 {
			return n, nil // the next call handles the reason for the stop
		}
		if fault != nil {
			return 0, fault
		}
		more, err := r.handleStop()
		if err != nil || !more {
			return 0, err
		}
	}
}

// Guard runs f, which may access the slices of the current records. A fault in the mapping becomes [mappedfile.ErrFault].
func (r *Reader) Guard(f func() error) error { return mappedfile.Guard(r.view.File(), f) }

// handleStop handles a scan that stopped at a blank, at the end of the view or at damage. It reports whether to continue.
func (r *Reader) handleStop() (bool, error) {
	size := r.log.opts.SegmentSize
	segmentEnd := r.at - r.at%size + size
	_, logEnd := r.log.Bounds()
	switch r.scan.Ending() {
	case EndBlank:
		r.at = segmentEnd
		return r.at < logEnd, nil
	case EndOfSegment:
		if r.end == segmentEnd {
			r.at = segmentEnd
			return r.at < logEnd, nil
		}
		if viewed := r.end; viewed < logEnd { // the rest of the header has arrived since
			more, err := r.fill()
			return more && r.end > viewed, err
		}
	case EndDamage:
		damage, viewed := r.scan.Err(), r.end
		if viewed == segmentEnd || !errors.Is(damage, ErrSize) {
			return false, damage
		}
		if viewed < logEnd { // the rest of the record may have arrived since
			if more, err := r.fill(); err != nil || r.end > viewed {
				return more, err
			}
			return false, damage
		}
	case EndZeros:
		return false, &mappedfile.CorruptError{File: r.view.File(), Offset: r.at % size, Err: fmt.Errorf("%w: zeros", ErrMagic)}
	}
	// A replica's feed was cut inside a record; the rest comes later.
	r.drop()
	return false, nil
}

// fill views the bytes from the reader's position to the end of the segment or the log.
func (r *Reader) fill() (bool, error) {
	r.drop()
	start, end := r.log.Bounds()
	r.at = max(r.at, r.log.began.Load())
	if r.at >= end {
		return false, nil
	}
	v, err := r.log.queue.ViewFrom(r.at)
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		if len(r.log.queue.Segments()) == 0 || r.log.began.Load() > r.at { // the log was empty, and is moving its start
			return false, nil
		}
		next, ok := r.nextSegment()
		if !ok || r.at < start {
			return false, err
		}
		if r.Gap != nil {
			r.Gap(r.at, next)
		}
		if r.at = next; r.at >= end {
			return false, nil // the log continues after the gap
		}
		v, err = r.log.queue.ViewFrom(r.at)
	}
	if err != nil {
		return false, err
	}
	r.view, r.held = v, true
	b := v.Bytes()
	r.end = r.at + int64(len(b))
	segment := r.at - r.at%r.log.opts.SegmentSize
	r.scan.reset(v.File(), segment, r.at-segment, b)
	trustsAsOwn := r.TrustOwn && !r.log.foreign.Load()
	r.scan.CheckCRC, r.scan.trustsSeals = !r.TrustCRC && !trustsAsOwn, trustsAsOwn
	return true, nil
}

func (r *Reader) nextSegment() (int64, bool) {
	for _, s := range r.log.queue.Segments() {
		if s.Start >= r.at {
			return s.Start, true
		}
	}
	return 0, false
}

func (r *Reader) drop() {
	if r.held {
		r.view.Release()
		r.view, r.held = mappedfile.View{}, false
	}
}

// Close releases the reader's view.
func (r *Reader) Close() { r.drop() }

// Records yields copies of the records from offset until it catches up with the end of the log. At invalid bytes it yields
// an error and stops. Use a [Reader] to avoid the copies.
func (l *Log) Records(offset int64) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		r := &Reader{log: l, at: offset, loads: true}
		defer r.Close()
		for {
			rec, err := r.Next()
			if rec == nil && err == nil {
				return
			}
			if err == nil {
				var own Record
				err = r.Guard(func() error { own = rec.Clone(); return nil })
				rec = &own
			}
			if err == nil && rec.MayBeCut() {
				err = l.checkLastZero(rec)
			}
			if err == nil && l.propertyCRC {
				_, err = l.decode(r.view.From(int(rec.PhysicalOffset-r.scan.base-r.scan.winAt)), rec.PhysicalOffset)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if l.pinned { // the caller may take its time
				r.drop()
			}
			if !yield(rec, nil) {
				return
			}
		}
	}
}
