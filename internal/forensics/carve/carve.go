// Package carve finds records in any file, such as a damaged segment or a disk image. It needs no store.
package carve

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/message"
)

// Carved is a record that [Records] found.
type Carved struct {
	File   string
	Offset int64 // of the record's first byte in File
	// Record's slices are valid until the next step of the iteration.
	commitlog.Record
	// Damaged is as in [read.LogRecord]. It is set only with [Options.Damaged].
	Damaged string
}

// Options configure [Records].
type Options struct {
	// Damaged includes records whose body does not match its CRC.
	Damaged bool
	// MaxRecord limits the size of a record in bytes. Default 16 MiB, four times a broker's default limit.
	MaxRecord int64
	// Progress, if not nil, is called periodically with the number of bytes searched.
	Progress func(done int64)
	// Stats, if not nil, is updated during the search.
	Stats *Stats
}

// Stats counts what [Records] found.
type Stats struct {
	Bytes   int64 `json:"bytes"`   // searched
	Records int64 `json:"records"` // yielded
	Damaged int64 `json:"damaged"` // whole records whose body does not match its CRC
	Nearly  int64 `json:"nearly"`  // candidates with a valid magic number but inconsistent lengths
}

const defaultMaxRecord = 16 << 20

// carveWindow is the size of one read in bytes.
const carveWindow = 1 << 20

// Records searches size bytes of any file for records, such as a damaged segment or a disk image. It accepts a record
// at any position if its magic number, lengths and CRC are valid. PhysicalOffset holds the record's original
// position. Records reads at most about four times the file's size for candidates that fail, so its time is linear for
// any input.
//
// It needs memory for a 1 MiB window and one record.
func Records(ctx context.Context, name string, r io.ReaderAt, size int64, o Options) iter.Seq2[Carved, error] {
	return func(yield func(Carved, error) bool) {
		if o.MaxRecord <= 0 {
			o.MaxRecord = defaultMaxRecord
		}
		if o.Stats == nil {
			o.Stats = &Stats{}
		}
		c := &carver{name: name, r: r, size: size, o: o, s: o.Stats, yield: yield, budget: 4*size + 4*o.MaxRecord}
		if err := c.run(ctx); err != nil && !errors.Is(err, finding.ErrStop) {
			yield(Carved{}, err)
		}
	}
}

// carver is the state of one call of Records.
type carver struct {
	name   string
	r      io.ReaderAt
	size   int64
	o      Options
	s      *Stats
	yield  func(Carved, error) bool
	budget int64 // bytes that may still be read for failing candidates
	win    []byte
	body   []byte
}

func (c *carver) run(ctx context.Context) error {
	c.win = make([]byte, min(carveWindow, c.size))
	for pos := int64(0); pos+commitlog.MinRecordSize <= c.size; {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := c.read(c.win, pos)
		if err != nil {
			return err
		}
		b := c.win[:n]
		next, err := c.searchWindow(pos, b)
		if err != nil {
			return err
		}
		// Overlap the windows, because a magic number may span two.
		pos = max(next, pos+max(int64(n)-7, 1))
		c.s.Bytes = min(pos, c.size)
		if c.o.Progress != nil {
			c.o.Progress(c.s.Bytes)
		}
		if n < len(c.win) {
			break // the file became shorter
		}
	}
	c.s.Bytes = c.size
	return nil
}

// read fills b from pos on, or up to the end of the file.
func (c *carver) read(b []byte, pos int64) (int, error) {
	n, err := c.r.ReadAt(b[:min(int64(len(b)), c.size-pos)], pos)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("%s: offset %d: %w", c.name, pos, err)
	}
	return n, err
}

// searchWindow yields the records that start in a window and returns the end of the last one.
func (c *carver) searchWindow(pos int64, b []byte) (next int64, err error) {
	const posMagic = 4
	for at := 0; at < len(b); at++ {
		k := bytes.Index(b[at:], []byte{0xDA, 0xA3, 0x20})
		if k < 0 {
			return next, nil
		}
		at += k
		endsAfter, startsBefore := at+3 >= len(b), at < posMagic
		if endsAfter || startsBefore && pos > 0 {
			continue // a neighbouring window covers this position
		}
		isMagic := b[at+3] == byte(commitlog.MagicV1&0xFF) || b[at+3] == byte(commitlog.MagicV2&0xFF)
		if startsBefore || !isMagic {
			continue
		}
		start := pos + int64(at) - posMagic
		if start < next {
			continue // inside the last record
		}
		end, err := c.tryRecord(start)
		if err != nil {
			return next, err
		}
		if end > 0 {
			next = end
			if end-pos >= int64(len(b)) {
				return next, nil
			}
			at = max(at, int(end-pos)+posMagic-1)
		}
	}
	return next, nil
}

// tryRecord yields the record at a position, if any. It returns the end of an intact record, or 0.
func (c *carver) tryRecord(start int64) (end int64, err error) {
	size, err := c.recordSize(start)
	if err != nil || size == 0 {
		return 0, err
	}
	if c.budget < size {
		c.s.Nearly++
		return 0, nil
	}
	if int64(cap(c.body)) < size {
		c.body = make([]byte, size)
	}
	b := c.body[:size]
	n, err := c.read(b, start)
	if err != nil || int64(n) < size {
		return 0, err
	}
	r, err := commitlog.Decode(b)
	if err != nil {
		c.budget -= size
		c.s.Nearly++
		return 0, nil //nolint:nilerr // not a record
	}
	found := Carved{File: c.name, Offset: start, Record: r}
	if r.Check() != nil || commitlog.VerifyPropertyCRC(b) != nil {
		c.budget -= size
		c.s.Damaged++
		found.Damaged = read.DamagedCRC
		if !c.o.Damaged {
			return 0, nil
		}
	} else {
		end = start + size // a damaged record is not skipped, because it may contain an intact one
	}
	c.s.Records++
	if !c.yield(found, nil) {
		return 0, finding.ErrStop
	}
	return end, nil
}

// recordSize returns the size of the record at a position, or 0 if its lengths are inconsistent. It does not read
// the body.
func (c *carver) recordSize(start int64) (int64, error) {
	var head [commitlog.MinRecordSize + 2*12]byte
	n, err := c.read(head[:], start)
	if err != nil || n < commitlog.MinRecordSize {
		return 0, err
	}
	size := int64(int32(binary.BigEndian.Uint32(head[:])))
	flags := message.SysFlag(binary.BigEndian.Uint32(head[36:]))
	at := int64(84) // position of the body length
	for _, f := range []message.SysFlag{message.FlagBornHostIPv6, message.FlagStoreHostIPv6} {
		if flags.Has(f) {
			at += 12
		}
	}
	if size < commitlog.MinRecordSize || size > c.o.MaxRecord || size > c.size-start || at+4 > int64(n) {
		c.s.Nearly++
		return 0, nil
	}
	body := int64(int32(binary.BigEndian.Uint32(head[at:])))
	at += 4 + body
	width := int64(1)
	if binary.BigEndian.Uint32(head[4:]) == commitlog.MagicV2 {
		width = 2
	}
	if body < 0 || at+width+2 > size {
		c.s.Nearly++
		return 0, nil
	}
	var tail [2]byte
	if n, err = c.read(tail[:width], start+at); err != nil || int64(n) < width {
		return 0, err
	}
	topic := int64(tail[0])
	if width == 2 {
		topic = int64(binary.BigEndian.Uint16(tail[:]))
	}
	at += width + topic
	if at+2 > size {
		c.s.Nearly++
		return 0, nil
	}
	if n, err = c.read(tail[:], start+at); err != nil || n < 2 {
		return 0, err
	}
	if at+2+int64(binary.BigEndian.Uint16(tail[:])) != size {
		c.s.Nearly++
		return 0, nil
	}
	return size, nil
}
