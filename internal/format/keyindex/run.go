package keyindex

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// A run's file has three parts, all big-endian:
//
//	entries  hash (16 bytes), and twice the queue offset, plus 1 for a deletion (8)
//	fences   for each page of 128 entries: its first hash (16) and its CRC-32 (4)
//	trailer  the number of entries, From, To, Witness (8 each), and a CRC-32 of these and the fences (4)
const (
	entrySize   = 24
	pageEntries = 128
	fenceSize   = 20
	trailerSize = 36
)

// ErrDamaged reports a run that must be built again.
var ErrDamaged = errors.New("damaged index of keys")

type entry struct {
	Hash
	value int64
}

func decodeEntry(b []byte) entry { return entry{decodeHash(b), int64(binary.BigEndian.Uint64(b[16:]))} }

// newestFirst sorts by hash, and then by falling offset.
func newestFirst(a, b entry) int {
	if order := a.compare(b.Hash); order != 0 {
		return order
	}
	return cmp.Compare(b.value, a.value)
}

// Run is one open file of an index.
type Run struct {
	Span
	Keys int64

	name   string
	file   mappedfile.File
	fences []byte
}

func openRun(fsys mappedfile.FS, name string) (*Run, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	r := &Run{name: name, file: f}
	if err := r.readTrailer(); err != nil {
		r.close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

func (r *Run) readTrailer() error {
	size, err := r.file.Size()
	if err != nil || size < trailerSize {
		return cmp.Or(err, ErrDamaged)
	}
	b := make([]byte, trailerSize)
	if _, err := r.file.ReadAt(b, size-trailerSize); err != nil {
		return err
	}
	for i, n := range r.numbers() {
		*n = int64(binary.BigEndian.Uint64(b[8*i:]))
	}
	if r.Keys < 0 || r.Keys > size || size != r.Keys*entrySize+r.pages()*fenceSize+trailerSize {
		return ErrDamaged
	}
	b = make([]byte, size-r.Keys*entrySize)
	if _, err := r.file.ReadAt(b, r.Keys*entrySize); err != nil {
		return err
	}
	r.fences = b[:len(b)-trailerSize]
	if _, ok := codec.CutCRC(b); !ok {
		return ErrDamaged
	}
	return nil
}

func (r *Run) numbers() []*int64 { return []*int64{&r.Keys, &r.From, &r.To, &r.Witness} }
func (r *Run) pages() int64      { return (r.Keys + pageEntries - 1) / pageEntries }

func (r *Run) close() {
	if r.file != nil {
		_ = r.file.Close() // only read
		r.file = nil
	}
}

// readPage reads a page into *b.
func (r *Run) readPage(page int64, b *[]byte) error {
	n := int(min(pageEntries, r.Keys-page*pageEntries)) * entrySize
	*b = slices.Grow((*b)[:0], n)[:n]
	_, err := r.file.ReadAt(*b, page*pageEntries*entrySize)
	wrongCRC := err == nil && crc32.ChecksumIEEE(*b) != binary.BigEndian.Uint32(r.fences[page*fenceSize+16:])
	if wrongCRC || errors.Is(err, io.EOF) {
		return fmt.Errorf("%s, page %d: %w", r.name, page, ErrDamaged)
	}
	return err
}

func (r *Run) find(h Hash, b *[]byte) (int64, error) {
	page := lastUpTo(r.fences, fenceSize, h)
	if page < 0 {
		return -1, nil
	}
	if err := r.readPage(int64(page), b); err != nil {
		return -1, err
	}
	if e := decodeEntry((*b)[max(0, lastUpTo(*b, entrySize, h))*entrySize:]); e.Hash == h {
		return e.value >> 1, nil
	}
	return -1, nil
}

// lastUpTo returns the last row whose hash is at most h, or -1.
func lastUpTo(rows []byte, size int, h Hash) int {
	return sort.Search(len(rows)/size, func(i int) bool { return decodeHash(rows[i*size:]).compare(h) > 0 }) - 1
}

// cursor reads a run in order.
type cursor struct {
	entry
	run  *Run
	read int64 // entries
	page []byte
	err  error
}

func (c *cursor) next() bool {
	if c.read == c.run.Keys {
		return false
	}
	if c.read%pageEntries == 0 {
		c.err = c.run.readPage(c.read/pageEntries, &c.page)
	}
	c.entry = decodeEntry(c.page[c.read%pageEntries*entrySize:])
	c.read++
	return c.err == nil
}

// writer writes a run. It receives entries in the order of newestFirst, and keeps the first of each hash.
type writer struct {
	Run
	out      *bufio.Writer // keeps the first error
	page     []byte
	last     Hash
	begun    bool
	keepFrom int64 // queue offset of the first deletion that is written
}

func (w *writer) add(e entry) {
	older := w.begun && e.Hash == w.last
	w.last, w.begun = e.Hash, true
	expiredDeletion := e.value&1 != 0 && e.value>>1 < w.keepFrom
	if older || expiredDeletion {
		return
	}
	w.page = binary.BigEndian.AppendUint64(e.appendTo(w.page), uint64(e.value))
	w.Keys++
	if w.Keys%pageEntries == 0 {
		w.endPage()
	}
}

func (w *writer) endPage() {
	if len(w.page) > 0 {
		w.fences = binary.BigEndian.AppendUint32(append(w.fences, w.page[:16]...), crc32.ChecksumIEEE(w.page))
		_, _ = w.out.Write(w.page)
		w.page = w.page[:0]
	}
}

// end does not sync: checksums show what a power cut has torn.
func (w *writer) end() error {
	w.endPage()
	b := w.fences
	for _, n := range w.numbers() {
		b = binary.BigEndian.AppendUint64(b, uint64(*n))
	}
	_, _ = w.out.Write(codec.AppendCRC(b, 0))
	return w.out.Flush()
}
