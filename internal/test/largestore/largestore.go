// Package largestore generates stores with many queues and a long log, for tests and benchmarks.
//
// It writes the files directly, as RocketMQ 4.9 leaves them after a clean stop. Large bodies are holes in the segments,
// so 2 TB of log take about 2 GB of disk.
package largestore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Spec describes a store. Record n has the key "key-n" and goes to queue n modulo Queues.
type Spec struct {
	// Queues is the number of queues; see [Queue] for their names.
	Queues int
	// SparseBytes is how much of the log, from its start, holds records with bodies of up to 4 MB of zeros.
	SparseBytes int64
	// DenseBytes is how much log follows with bodies of 1 KiB. Each queue gets at least one such record.
	DenseBytes int64
	// SegmentSize and QueueSegmentSize are the lengths of the files in bytes. Default: those of RocketMQ.
	SegmentSize, QueueSegmentSize int64
	// IndexSlots and IndexEntries are the shape of the index files. Default: that of RocketMQ.
	IndexSlots, IndexEntries int32
}

// Queue returns the topic and id of the i-th queue. Each topic has eight queues.
func Queue(i int) (topic string, id int32) { return "Topic" + strconv.Itoa(i/8), int32(i % 8) }

const (
	sparseBody = 4_000_000         // bytes; below RocketMQ's limit for a message
	firstTime  = 1_700_000_000_000 // ms
	recordGap  = 20                // ms between records
	writeSize  = 1 << 20           // bytes of the log that are written at once
	filePerm   = 0o640
	dirPerm    = 0o750
)

// Generate writes a store into an empty or missing directory, without syncing it. It needs 20 bytes of memory for each
// record.
func Generate(dir string, spec Spec) (err error) {
	if spec.Queues <= 0 {
		return fmt.Errorf("generate %s: %d queues, want at least 1", dir, spec.Queues)
	}
	spec.SegmentSize = cmp.Or(spec.SegmentSize, 1<<30)
	spec.QueueSegmentSize = cmp.Or(spec.QueueSegmentSize, consumequeue.DefaultSegmentSize)
	g := &generator{Spec: spec, units: make([][]byte, spec.Queues)}
	if g.fsys, err = mappedfile.OpenDir(dir, nil); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.fsys.(io.Closer).Close()) }()
	g.index, err = index.Open(g.fsys, recovery.IndexDir, &index.Options{Slots: spec.IndexSlots, Entries: spec.IndexEntries, Dialect: dialect.V49()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.index.Close()) }()
	if err := errors.Join(g.writeLog(), g.closeSegment()); err != nil {
		return err
	}
	if err := g.writeQueues(); err != nil {
		return err
	}
	last := storeTime(g.records - 1)
	return recovery.WriteCheckpoint(g.fsys, recovery.Checkpoint{Physic: last, Logics: last, Index: g.index.FullThrough()}, filePerm)
}

func storeTime(record int) int64 { return firstTime + int64(record)*recordGap }

type generator struct {
	Spec
	fsys    mappedfile.FS
	index   *index.Index
	units   [][]byte // of each queue
	records int

	segment mappedfile.File // the last one, or nil
	pending []byte          // unwritten bytes before end
	end     int64           // of the log
}

func (g *generator) writeLog() error {
	zeros := make([]byte, min(sparseBody, g.SegmentSize/4))
	for crc := message.CRC(zeros); g.end < g.SparseBytes; {
		if err := g.add(zeros, crc, true); err != nil {
			return err
		}
	}
	body := bytes.Repeat([]byte("payload "), 128)
	crc, end, records := message.CRC(body), g.end+g.DenseBytes, g.records+g.Queues
	for g.end < end || g.records < records {
		if err := g.add(body, crc, false); err != nil {
			return err
		}
	}
	return nil
}

// add appends the next record, with its unit and its index entry.
func (g *generator) add(body []byte, crc uint32, sparse bool) error {
	units := &g.units[g.records%g.Queues]
	topic, id := Queue(g.records % g.Queues)
	key, now := "key-"+strconv.Itoa(g.records), storeTime(g.records)
	r := commitlog.Record{
		Magic: commitlog.MagicV1, BodyCRC: crc, QueueID: id, QueueOffset: int64(len(*units) / consumequeue.UnitSize),
		BornTimestamp: now, StoreTimestamp: now, Body: body, Topic: []byte(topic), Properties: []byte("KEYS\x01" + key + "\x02"),
	}
	size := r.EncodedSize()
	if err := g.makeRoom(int64(size)); err != nil {
		return err
	}
	r.PhysicalOffset = g.end
	if !sparse {
		g.pending, g.end = r.AppendTo(g.pending), g.end+int64(size)
	} else if err := g.addAroundHole(r); err != nil {
		return err
	}
	g.records++
	*units = consumequeue.Unit{PhysicalOffset: r.PhysicalOffset, Size: int32(size)}.AppendTo(*units)
	return g.index.Put(index.Keys{Topic: r.Topic, Keys: []byte(key), PhysicalOffset: r.PhysicalOffset, StoreTimestamp: now})
}

// addAroundHole appends a record without touching its body of zeros.
func (g *generator) addAroundHole(r commitlog.Record) error {
	const bodyLengthAt, bodyAt = 84, 88 // see commitlog.Record
	size, hole := r.EncodedSize(), len(r.Body)
	r.Body = nil
	b := r.AppendTo(nil)
	binary.BigEndian.PutUint32(b, uint32(size))
	binary.BigEndian.PutUint32(b[bodyLengthAt:], uint32(hole))
	g.pending, g.end = append(g.pending, b[:bodyAt]...), g.end+bodyAt
	err := g.flush()
	g.pending, g.end = append(g.pending, b[bodyAt:]...), r.PhysicalOffset+int64(size)
	return err
}

// makeRoom starts a new segment if a record does not fit the last one.
func (g *generator) makeRoom(size int64) (err error) {
	if left := g.SegmentSize - g.end%g.SegmentSize; size+commitlog.BlankSize > left {
		g.pending, g.end = commitlog.AppendBlank(g.pending, int(left)), g.end+commitlog.BlankSize
		if err := g.closeSegment(); err != nil {
			return err
		}
		g.end += left - commitlog.BlankSize
	}
	switch {
	case g.segment == nil:
		g.segment, err = g.create(derive.CommitLogDir, g.end, g.SegmentSize)
	case len(g.pending) >= writeSize:
		err = g.flush()
	}
	return err
}

func (g *generator) flush() error {
	_, err := g.segment.WriteAt(g.pending, (g.end-int64(len(g.pending)))%g.SegmentSize)
	g.pending = g.pending[:0]
	return err
}

func (g *generator) closeSegment() error {
	if g.segment == nil {
		return nil
	}
	err := errors.Join(g.flush(), g.segment.Close())
	g.segment = nil
	return err
}

func (g *generator) writeQueues() error {
	for i, units := range g.units {
		topic, id := Queue(i)
		start := int64(0)
		for b := range slices.Chunk(units, int(g.QueueSegmentSize)) {
			f, err := g.create(path.Join(recovery.QueueDir, topic, strconv.Itoa(int(id))), start, g.QueueSegmentSize)
			if err != nil {
				return err
			}
			_, err = f.WriteAt(b, 0)
			if err = errors.Join(err, f.Close()); err != nil {
				return err
			}
			start += g.QueueSegmentSize
		}
	}
	return nil
}

// create creates a sparse segment.
func (g *generator) create(dir string, start, size int64) (mappedfile.File, error) {
	if err := g.fsys.MkdirAll(dir, dirPerm); err != nil {
		return nil, err
	}
	f, err := g.fsys.OpenFile(path.Join(dir, mappedfile.SegmentName(start)), os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
