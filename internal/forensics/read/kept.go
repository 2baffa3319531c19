package read

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file joins the kept files to the log and the queues, by the rules of an open store. A record before the log's start exists
// only if the list names it. From that start on the log wins, because an interrupted pass leaves records in both places.
//
// Retention lists a record before it deletes the segment. So each reader looks at the segments first, and at the list afterwards.

// keptCache holds the list that was read last. Decoding it for each lookup would take too long.
type keptCache struct {
	sync.Mutex
	stamp  keptStamp
	stored *kept.List // nil until it is read, and after an error
	list   *kept.List // stored, without the records that the log has too
	start  int64      // of the log, when list was made
}

// keptStamp tells the versions of a list apart. It is zero without one.
type keptStamp struct {
	size     int64
	checksum [4]byte
}

// Kept returns the present list of the kept files, without the records that the log has too. After an error the list is empty.
// A damaged or missing list is a [*mappedfile.CorruptError].
func (d *Dir) Kept() (*kept.List, error) {
	c := d.keptCache
	c.Lock()
	defer c.Unlock()
	if err := c.refresh(d); err != nil {
		c.stored = nil
		return kept.NewList(0, nil, nil), err
	}
	return c.list, nil
}

func (c *keptCache) refresh(d *Dir) (err error) {
	var stamp keptStamp
	if f, err := d.Open(layout.KeptList); err == nil { // ReadList returns the errors
		stamp.size = f.Size
		_, _ = f.ReadAt(stamp.checksum[:], max(0, f.Size-int64(len(stamp.checksum))))
		f.Close()
	}
	if c.stored == nil || c.stamp != stamp {
		if _, err := d.List(layout.CommitLog); err != nil { // other readers name the same error, so it is shown once
			return err
		}
		c.stored, err = kept.ReadList(d.Mapped())
		c.stamp, c.list, c.start = stamp, c.stored, -1
	}
	if err != nil || c.stored.IsEmpty() || c.start >= c.stored.Boundary { // the log's start never goes back
		return err
	}
	if d.HasPushdown() { // the kept records also stand in for the gaps in a backup's log
		return nil
	}
	segs, err := d.LogSegments(finding.Ignore)
	if err != nil || KeptEnd(segs) == c.start {
		return err
	}
	c.start = KeptEnd(segs)
	shelf := kept.NewShelf(d.Mapped(), c.stored)
	defer shelf.Close()
	c.list, err = shelf.Before(c.start)
	return err
}

// KeptOf returns what is kept of a queue. That is nothing if the list cannot be read; a read of the records reports why.
func (d *Dir) KeptOf(topic string, id int32) kept.Queue {
	list, _ := d.Kept()
	return list.Queues[names.Queue{Topic: topic, ID: id}]
}

// IsKept reports whether a record comes from a kept file.
func IsKept(r *LogRecord) bool { return strings.HasPrefix(r.File, layout.KeptPrefix) }

// WithoutKept returns a copy of d whose [Dir.Log] yields only the records of the segments.
func (d *Dir) WithoutKept() *Dir {
	other := *d
	other.skipsKept = true
	return &other
}

// KeptEnd returns the physical offset from which the kept records do not count, given the segments of the log.
func KeptEnd(segs []derive.Segment) int64 {
	if len(segs) == 0 {
		return math.MaxInt64
	}
	return segs[0].Start
}

// keptReader reads kept records. It opens their files when it needs them.
type keptReader struct {
	dir   *Dir
	shelf *kept.Shelf // nil until the first read
	chunk kept.Chunk
}

// open returns the files of the present list. It returns the same ones until close.
func (k *keptReader) open() (*kept.Shelf, error) {
	if k.shelf != nil {
		return k.shelf, nil
	}
	list, err := k.dir.Kept()
	if err != nil {
		return nil, err
	}
	k.shelf = kept.NewShelf(k.dir.Mapped(), list)
	k.shelf.Follows = !list.IsEmpty() && !k.dir.Clean()
	return k.shelf, nil
}

func (k *keptReader) close() {
	if k.shelf != nil {
		k.shelf.Close()
		k.shelf = nil
	}
}

// at is [RecordReader.Read] for a physical offset before the log.
func (k *keptReader) at(physical int64, report func(finding.Finding)) (LogRecord, bool, error) {
	if list, _ := k.dir.Kept(); k.shelf != nil && k.shelf.List() != list { // a pass has run, or open returns the error
		k.close()
	}
	shelf, err := k.open()
	if err == nil {
		err = shelf.Find(physical, &k.chunk)
	}
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		return LogRecord{}, false, nil
	}
	return k.decode(err, report)
}

// message is at for a queue offset.
func (k *keptReader) message(q names.Queue, at int64, report func(finding.Finding)) (LogRecord, bool, error) {
	shelf, err := k.open()
	if err == nil {
		err = shelf.Read(q, kept.Span{From: at, To: at + 1}, 1, &k.chunk)
	}
	return k.decode(err, report)
}

// decode returns the record that a read has put into the chunk, or the error of that read.
func (k *keptReader) decode(err error, report func(finding.Finding)) (LogRecord, bool, error) {
	if err != nil || len(k.chunk.Rows) == 0 {
		return LogRecord{}, false, err
	}
	row := k.chunk.Rows[0]
	raw, damage := k.chunk.Record(0)
	r := LogRecord{File: k.chunk.File().Name(), FileOffset: row.Position}
	r.Record, err = commitlog.Decode(raw)
	if damage != nil || err != nil || r.Seal == commitlog.SealBroken {
		r.Damaged, r.PhysicalOffset, r.Size = DamagedCRC, row.PhysicalOffset, row.Size
		report(r.Finding(finding.BadKeptFile, finding.Error, "the record from physical offset %d is damaged", row.PhysicalOffset))
	}
	return r, true, nil
}

// keptUnit returns the unit of a queue offset that the kept files serve. Its place is that of the record.
func (d *Dir) keptUnit(q names.Queue, at int64) (_ QueueUnit, ok bool, _ error) {
	if _, named := d.KeptOf(q.Topic, q.ID).At(at); !named {
		return QueueUnit{}, false, nil
	}
	k := keptReader{dir: d}
	defer k.close()
	r, ok, err := k.message(q, at, finding.Ignore)
	if !ok {
		return QueueUnit{}, false, err
	}
	return QueueUnit{q.Topic, q.ID, at, k.chunk.Rows[0].Unit, nil, r.File, r.FileOffset}, true, nil
}

// KeptHits returns the physical offsets that the kept files have for a key in some topics. Some may be those of dead records.
func (d *Dir) KeptHits(topics []string, key string) (all []int64, _ error) {
	k := keptReader{dir: d}
	defer k.close()
	shelf, err := k.open()
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		hash := kept.KeyHash([]byte(topic), []byte(key))
		for before := int64(math.MaxInt64); before > 0; {
			hits, next, failure := shelf.Hits(hash, before)
			if failure != nil && err == nil {
				err = fmt.Errorf("search the kept files: %w", failure)
			}
			all, before = append(all, hits...), next
		}
	}
	return all, err
}
