package timerindex

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// CacheFile holds a copy of the index, which spares a start reading all timers. It is safe to delete.
//
// It holds a cacheHeader, the rolled runs, each block as a cacheBlock and its entries, and the xxhash of all that. Numbers
// have 8 bytes and are big-endian.
const CacheFile = layout.TimerCache

const cacheMagic = 0x52_53_54_49_4d_45_52_31 // RSTIMER1

type cacheHeader struct {
	Magic           uint64
	Timer, DoneList cacheMark
	Runs, Blocks    int64
}

func (h *cacheHeader) matches(src state.Source, logStart int64) bool {
	return h.Magic == cacheMagic && h.Timer.matches(src, names.TimerTopic, logStart) && h.DoneList.matches(src, names.TimerDoneTopic, logStart)
}

// cacheMark ties the cache to the log by the last record that it covers in one queue.
type cacheMark struct {
	Next, Physical, StoreTime int64
	Sum                       uint64
}

type cacheBlock struct {
	First, Entries int64
	Revive         bitmap
}

func markOf(src state.Source, topic string, next int64) cacheMark {
	r, _ := src.Record(topic, 0, next-1) // a mark without a record matches only if retention has deleted that record
	if r == nil {
		return cacheMark{Next: next, Physical: -1}
	}
	return cacheMark{next, r.PhysicalOffset, r.StoreTimestamp, xxhash.Sum64(r.Properties) ^ uint64(r.BodyCRC)}
}

func (m cacheMark) matches(src state.Source, topic string, logStart int64) bool {
	first, _ := src.Bounds(topic, 0)
	if m.Next < 0 {
		return false
	}
	isGone := m.Next <= first || state.SkipGap(src, topic, 0, m.Next-1) >= m.Next
	if isGone && m.Physical < logStart {
		return true
	}
	return m.Physical >= 0 && m == markOf(src, topic, m.Next)
}

// WriteCache writes the content of [CacheFile]. The index must have read the done lists of all timers that it has ended.
func (x *Index) WriteCache(to io.Writer, src state.Source) error {
	x.PutBack()
	sum := xxhash.New()
	w := bufio.NewWriterSize(io.MultiWriter(to, sum), 64<<10)
	write := func(v any) { _ = binary.Write(w, binary.BigEndian, v) } // Flush returns the error
	write(cacheHeader{
		cacheMagic, markOf(src, names.TimerTopic, x.nextTimer), markOf(src, names.TimerDoneTopic, x.nextDoneList),
		int64(len(x.rolled)), int64(len(x.agenda)),
	})
	write(x.rolled)
	var entries []byte
	for _, b := range x.agenda {
		entries = entries[:0]
		for _, e := range b.entries {
			if b.waiting.has(e.place()) {
				entries = binary.BigEndian.AppendUint64(entries, uint64(e))
			}
		}
		write(&cacheBlock{b.first, int64(len(entries) / 8), b.revive})
		_, _ = w.Write(entries)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return binary.Write(to, binary.BigEndian, sum.Sum64())
}

// ReadCache returns the index in the content of [CacheFile]. It fails if that is damaged or belongs to another log.
func ReadCache(from io.Reader, src state.Source, logStart int64) (*Index, error) {
	sum := xxhash.New()
	r := io.TeeReader(bufio.NewReaderSize(from, 64<<10), sum)
	var head cacheHeader
	err := binary.Read(r, binary.BigEndian, &head)
	if err == nil && !head.matches(src, logStart) {
		err = errors.New("it does not belong to this log")
	}
	x := New()
	x.nextTimer, x.nextDoneList = head.Timer.Next, head.DoneList.Next
	for i := int64(0); err == nil && i < head.Runs; i++ {
		x.rolled = append(x.rolled, rolledRun{})
		err = binary.Read(r, binary.BigEndian, &x.rolled[i])
	}
	scratch := make([]byte, 8*blockSize)
	for i := int64(0); err == nil && i < head.Blocks; i++ {
		err = x.readBlock(r, scratch)
	}
	if err == nil {
		err = checkSum(r, sum.Sum64())
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", CacheFile, err)
	}
	return x, nil
}

// checkSum reads the checksum at the end of a cache, and compares it.
func checkSum(r io.Reader, want uint64) error {
	var stored uint64
	if err := binary.Read(r, binary.BigEndian, &stored); err != nil || stored != want {
		return errors.New("wrong checksum")
	}
	return nil
}

func (x *Index) readBlock(r io.Reader, scratch []byte) error {
	var head cacheBlock
	if err := binary.Read(r, binary.BigEndian, &head); err != nil {
		return err
	}
	aligned := head.First >= 0 && head.First%blockSize == 0
	fits := head.Entries >= 1 && head.Entries <= blockSize
	repeated := x.blocks[head.First/blockSize] != nil
	if !aligned || !fits || repeated {
		return fmt.Errorf("invalid block of %d timers at queue offset %d", head.Entries, head.First)
	}
	if _, err := io.ReadFull(r, scratch[:8*head.Entries]); err != nil {
		return err
	}
	b := &block{first: head.First, revive: head.Revive, entries: make([]entry, 0, head.Entries)}
	for i := range head.Entries {
		e := entry(binary.BigEndian.Uint64(scratch[8*i:]))
		b.waiting.set(e.place())
		b.push(e)
	}
	b.count = b.waiting.count()
	x.addBlock(b)
	return nil
}
