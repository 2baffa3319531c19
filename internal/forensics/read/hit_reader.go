package read

import (
	"encoding/binary"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

const (
	hitGap    = 8 << 10   // hits this close share a read, because a system call costs more than the bytes between them
	hitWindow = 256 << 10 // the greatest distance between hits that share a read
	hitSlack  = 512       // a record may exceed the previous one by so many bytes and still need only one read
)

// HitReader reads records at ascending physical offsets, and little of the log between them.
type HitReader struct {
	RecordReader
	buf      []byte
	at       int64 // physical offset of buf
	lastSize int64 // of the previous record
}

// HitReader returns a new reader. Close it when done.
func (d *Dir) HitReader() HitReader { return HitReader{RecordReader: d.RecordReader()} }

// ReadFirst returns the record at offsets[0], like [RecordReader.Read]. The other offsets will be read next.
func (h *HitReader) ReadFirst(offsets []int64, report func(finding.Finding)) (LogRecord, bool, error) {
	off := offsets[0]
	l, err := h.logAt(off)
	if err != nil {
		return LogRecord{}, false, err
	}
	if l == nil { // it may be kept
		return h.Read(off, report)
	}
	l.f.ExpectAscending()
	b := h.recordBytes(l, offsets)
	if l.dledger == nil || off < l.end {
		if s := commitlog.NewBytesScanner(l.Segment.File, off, b); s.Next() && commitlog.VerifyPropertyCRC(b) == nil {
			h.lastSize = int64(len(b))
			return LogRecord{File: l.Segment.File, Record: *s.Record()}, true, nil
		}
	}
	return l.recordAt(off, report) // a large record, damage or a read error
}

// recordBytes returns as many bytes at offsets[0] as the size there states, or nil.
func (h *HitReader) recordBytes(l *LogFile, offsets []int64) []byte {
	b := h.bytes(l, offsets, commitlog.MinRecordSize)
	if b == nil {
		return nil
	}
	size := int64(binary.BigEndian.Uint32(b))
	if size < commitlog.MinRecordSize || size > hitWindow {
		return nil
	}
	return h.bytes(l, offsets, size)
}

// bytes returns n bytes at offsets[0], or nil. If it must read, it includes the hits that follow closely.
func (h *HitReader) bytes(l *LogFile, offsets []int64, n int64) []byte {
	off := offsets[0]
	if i := off - h.at; i >= 0 && i+n <= int64(len(h.buf)) {
		return h.buf[i : i+n]
	}
	last := off
	for _, next := range offsets[1:] {
		if next-last > hitGap || next-off > hitWindow {
			break
		}
		last = next
	}
	want := int(min(last-off+max(n, h.lastSize+hitSlack), l.Segment.End()-off))
	h.buf = slices.Grow(h.buf[:0], want)[:want]
	got, _ := l.f.ReadAt(h.buf, off-l.Segment.Start) // after a short read, the caller reads again and reports the error
	h.at, h.buf = off, h.buf[:got]
	if int64(got) < n {
		return nil
	}
	return h.buf[:n]
}
