package pack

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

// Sizes of a block before compression, in bytes. A longer record has a block of its own.
const (
	minBlock = 32 << 10 // from here on, the next queue starts a new block
	maxBlock = 128 << 10
	runHead  = 8 // position and length of a run of loose bytes
)

// Input is a range of the log inside one segment. It may hold any bytes, and begin and end anywhere.
type Input struct {
	Kind        Kind  // Full or Tail
	From        int64 // physical offset of Log[0]
	Log         []byte
	Before      Sum   // at From
	SegmentSize int64 // in bytes
	Time        int64 // for the name of a pack without records: the Time of the pack before it
	// BreaksBatch receives the records in order, and reports whether one interrupts an atomic batch. It may be nil.
	BreaksBatch func(*commitlog.Record) bool
	// Damaged receives the physical offset of each record with a wrong checksum. The pack keeps it as it is. It may be nil.
	Damaged func(physicalOffset int64)
}

// Encoder makes packs, and reuses its buffers. The zero value works. It is not safe for concurrent use.
type Encoder struct {
	Keys     *Keys
	Uploader uint64 // a random id, for [Directory.Uploader]

	builder
	records            []placed
	index              keyIndex
	rows               rowWriter
	block, packed, dir []byte
	left               int // bytes of the log that are in no part yet
}

// placed is a record of the input.
type placed struct {
	topic, queue, at int32
}

// Encode returns a pack and its name. The object is valid until the next call. The log must not change during the call.
func (e *Encoder) Encode(in Input) (Name, []byte, error) {
	n := Name{Kind: in.Kind, From: in.From, To: in.From + int64(len(in.Log)), Before: in.Before, After: in.Before.Extend(in.Log)}
	if !n.IsPack() || !n.valid() || !inOneSegment(n, in.SegmentSize) {
		return Name{}, nil, fmt.Errorf("cannot pack the log from %d to %d into %s/: a pack has 1 to %d bytes of one segment of %d bytes",
			n.From, n.To, n.Kind, MaxLog, in.SegmentSize)
	}
	e.reset(e.Keys)
	e.out, e.left = resize(e.out, len(in.Log)/3)[:0], len(in.Log)
	d := Directory{Name: n, Uploader: e.Uploader, SegmentSize: in.SegmentSize}
	e.scan(in, &d)
	d.loose = len(e.parts)
	e.addRecords(in.Log)
	d.blocks = len(e.parts) - d.loose
	e.reserve(e.index.size() + len(e.rows.out))
	for page := range e.index.pages() {
		e.add(page, len(page), false)
	}
	d.parts, d.rows = e.parts, e.rows.out
	e.dir = d.appendTo(e.dir[:0])
	n = e.finish(d.Name, e.dir)
	return n, e.out, nil
}

func inOneSegment(n Name, size int64) bool {
	return size > 0 && size <= maxSegment && n.From/size == (n.To-1)/size
}

// scan sorts the records by queue, and adds the parts for all other bytes. It sets the times and Irregular.
func (e *Encoder) scan(in Input, d *Directory) {
	e.records = e.records[:0]
	topics, end, oldest, newest := map[string]int32{}, 0, int64(math.MaxInt64), int64(0)
	s := commitlog.NewBytesScanner("", in.From, in.Log)
	for {
		sound := s.Next()
		if !sound && !errors.Is(s.Err(), commitlog.ErrCRC) {
			if s.Ending() == commitlog.EndBlank || s.Ending() == commitlog.EndOfSegment || !s.Resume() {
				break
			}
			continue
		}
		r, at := s.Record(), int(s.Offset()-in.From)
		sound = sound && commitlog.VerifyPropertyCRC(in.Log[at:at+int(r.Size)]) == nil
		if !sound && in.Damaged != nil {
			in.Damaged(r.PhysicalOffset)
		}
		damaged := !sound || r.StoreTimestamp < 0
		followsLooseBytes := at > end
		switch {
		case damaged, followsLooseBytes, r.SysFlag.Has(message.FlagInnerBatch):
			d.Irregular = true
		case in.BreaksBatch != nil && in.BreaksBatch(r):
			d.Irregular = true
		}
		e.addLoose(in.Log, end, at)
		topic, known := topics[string(r.Topic)]
		if !known {
			topic = int32(len(topics))
			topics[string(r.Topic)] = topic
		}
		e.records = append(doubled(e.records), placed{topic, r.QueueID, int32(at)})
		end, oldest, newest = at+int(r.Size), min(oldest, r.StoreTimestamp), max(newest, r.StoreTimestamp)
	}
	if rest := in.Log[end:]; len(rest) > 0 {
		isBlank := d.Name.To%in.SegmentSize == 0 && bytes.HasPrefix(rest, commitlog.AppendBlank(nil, len(rest)))
		if !isBlank {
			d.Irregular = true
		}
	}
	e.addLoose(in.Log, end, len(in.Log))
	e.endBlock(false)
	if len(e.records) == 0 {
		oldest, newest = in.Time, in.Time
	}
	d.Name.Oldest, d.Name.Time = max(oldest, 0), max(newest, 0)
	e.sortRecords(topics)
}

// doubled makes room for one more element. It leaves less garbage than append does with a long slice.
func doubled[T any](s []T) []T {
	if len(s) < cap(s) {
		return s
	}
	return append(make([]T, 0, max(64, 2*len(s))), s...)
}

func (e *Encoder) sortRecords(topics map[string]int32) {
	rank := make([]int32, len(topics))
	for i, topic := range slices.Sorted(maps.Keys(topics)) {
		rank[topics[topic]] = int32(i)
	}
	slices.SortFunc(e.records, func(a, b placed) int {
		switch {
		case a.topic != b.topic:
			return cmp.Compare(rank[a.topic], rank[b.topic])
		case a.queue != b.queue:
			return cmp.Compare(a.queue, b.queue)
		}
		return cmp.Compare(a.at, b.at)
	})
}

// addLoose stores bytes that are not records, as runs with their positions.
func (e *Encoder) addLoose(log []byte, from, to int) {
	for ; from < to; from += maxBlock {
		run := log[from:min(to, from+maxBlock)]
		e.block = binary.BigEndian.AppendUint32(e.block, uint32(from))
		e.block = append(binary.BigEndian.AppendUint32(e.block, uint32(len(run))), run...)
		if len(e.block) >= maxBlock {
			e.endBlock(false)
		}
	}
}

// addRecords adds the blocks of records, and collects their rows and keys.
func (e *Encoder) addRecords(log []byte) {
	e.index.reset()
	e.rows = rowWriter{out: e.rows.out[:0]}
	first := len(e.parts)
	for i, p := range e.records {
		raw := log[p.at:][:binary.BigEndian.Uint32(log[p.at:])]
		starts := i == 0 || p.topic != e.records[i-1].topic || p.queue != e.records[i-1].queue
		overflows := len(e.block)+len(raw) > maxBlock
		worthOwnBlock := starts && len(e.block) >= minBlock
		if overflows || worthOwnBlock {
			e.endBlock(true)
		}
		block := len(e.parts) - first
		if len(raw) > maxBlock {
			e.compress(raw, true)
		} else {
			e.block = append(e.block, raw...)
		}
		r, _ := commitlog.Decode(raw) // scan has decoded it
		e.rows.add(&r, block, starts)
		e.index.add(&r, block)
	}
	e.endBlock(true)
	e.rows.flush()
	e.left = 0
}

func (e *Encoder) endBlock(records bool) {
	if len(e.block) > 0 {
		e.compress(e.block, records)
		e.block = e.block[:0]
	}
}

func (e *Encoder) compress(content []byte, records bool) {
	e.packed = compressor().EncodeAll(content, resize(e.packed, compressor().MaxEncodedSize(len(content)))[:0])
	e.left = max(0, e.left-len(content))
	e.reserve(len(e.packed) + frameHead + tagSize)
	e.add(e.packed, len(content), records)
}

// reserve makes room for n bytes. If the object must move, it also gets room for the rest of the log, so that it moves once.
func (e *Encoder) reserve(n int) {
	if len(e.out)+n > cap(e.out) {
		e.out = append(resize(nil, len(e.out)+n+e.left)[:0], e.out...)
	}
}
