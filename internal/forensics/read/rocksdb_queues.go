package read

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// rocksQueues is the database of queues. Numbers are big-endian, and the byte 01 separates the fields of a key.
//
//	family   key                                              value
//	default  topic length (4), topic, id (4), offset (8)      a queue unit (20), store time (8)
//	offset   topic length (4), topic, "max" or "min", id (4)  physical offset (8), queue offset (8) of that unit
type rocksQueues struct {
	dir        *Dir
	db         atomic.Pointer[rocksdb.DB] // replaced after a running broker has compacted it
	queues     map[names.Queue]rocksQueue
	newest     QueueUnit // the unit with the highest physical offset, without size and tags code
	dispatched int64     // physical offset up to which the database has all units
	onlyLight  bool      // the other queues are in files
}

// checkpointTopic is the pseudo topic whose "max" holds the end of the last dispatched record.
const checkpointTopic = "CHECKPOINT_TOPIC"

// rocksQueue reads one queue as a single segment of units.
type rocksQueue struct {
	names.Queue
	all        *rocksQueues
	first, end int64  // queue offsets of the units in the database
	later      []byte // the units from end on
}

// queuesInRocksDB reports whether consumequeue shows the contents of a database.
func (d *Dir) queuesInRocksDB() bool {
	view, ok := d.FS.(*plainView)
	if !ok {
		return false
	}
	node, _ := view.flushed()
	return node != nil && !node.partial
}

// loadRocksQueues returns nil if the queue files count. In double-write mode both forms exist and the broker reads the
// files. After a switch to RocksDB, which also moves the settings there, the files stay but fall behind.
func (d *Dir) loadRocksQueues(settingsInRocksDB bool) (*rocksQueues, error) {
	entries, err := d.List(derive.QueueDir)
	hasFiles := HasFolder(entries)
	if err != nil || !IsRocksDB(entries) && !d.hasDatabase(d.queueDatabase()) {
		return nil, err
	}
	r, err := d.readRocksQueues()
	switch {
	case err != nil && hasFiles && !settingsInRocksDB:
		return nil, nil //nolint:nilerr // the files count
	case err != nil || !hasFiles:
		return r, err
	case settingsInRocksDB && r.newest.Topic != "":
		if u, _, err := d.UnitAt(r.newest.Topic, r.newest.QueueID, r.newest.Index); err != nil {
			return nil, err
		} else if !u.Valid() {
			return r, nil
		}
	}
	return r.keepLight(entries), nil
}

// readRocksQueues reads the bounds of the queues in the database.
func (d *Dir) readRocksQueues() (*rocksQueues, error) {
	db, err := d.OpenDatabase(d.queueDatabase())
	if err != nil {
		return nil, err
	}
	r := &rocksQueues{dir: d, queues: make(map[names.Queue]rocksQueue)}
	r.db.Store(db)
	for p, err := range db.Scan("offset", nil, nil) {
		if err == nil {
			err = r.addBound(p)
		}
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}

func badPair(dir string, p rocksdb.Pair) error {
	return &mappedfile.CorruptError{File: dir, Err: fmt.Errorf("unexpected RocksDB key %.80q with a value of %d bytes", p.Key, len(p.Value))}
}

// addBound adds the queue that a "max" pair describes. Units after that bound are left over from a cut log.
func (r *rocksQueues) addBound(p rocksdb.Pair) error {
	const before, after = 5, 9 // bytes around the topic
	be, end := binary.BigEndian, len(p.Key)-after
	if end <= before || be.Uint32(p.Key) != uint32(end-before) {
		return badPair(r.dir.queueDatabase(), p)
	}
	q := rocksQueue{Topic: string(p.Key[before:end]), ID: int32(be.Uint32(p.Key[end+5:])), all: r}
	switch {
	case string(p.Key[end+1:end+4]) != "max":
		return nil
	case q.Topic == checkpointTopic && len(p.Value) == 8:
		r.dispatched = int64(be.Uint64(p.Value))
		return nil
	case len(p.Value) != 16 || !q.isValid():
		return badPair(r.dir.queueDatabase(), p)
	}
	physical, last := int64(be.Uint64(p.Value)), int64(be.Uint64(p.Value[8:]))
	if last == -1 { // the queue was cut back to nothing
		return nil
	}
	if !derive.InRange(last) {
		return badPair(r.dir.queueDatabase(), p)
	}
	if physical >= r.newest.PhysicalOffset && !names.IsLight(q.Topic) {
		r.newest = QueueUnit{Topic: q.Topic, QueueID: q.ID, Index: last, PhysicalOffset: physical}
	}
	q.first, q.end, q.later = last, last, consumequeue.Filler().AppendTo(nil) // keeps the end if all units have expired
	err := q.scan(0, last+1, func(index int64, _ []byte) bool {
		q.first, q.end, q.later = index, last+1, nil
		return false
	})
	r.queues[q.Queue] = q
	return err
}

// withUnflushed returns the queues including the units that a running or killed broker had only in memory. RocketMQ
// writes units without the write-ahead log, and dispatches them again when it starts.
func (r *rocksQueues) withUnflushed(d *Dir) (*viewNode, error) {
	deriver, release, err := d.Deriver("", finding.Ignore)
	if err != nil {
		return nil, err
	}
	defer release()
	queues := maps.Clone(r.queues)
	add := func(p derive.Placement) error {
		if r.onlyLight && !names.IsLight(string(p.Topic)) {
			return nil
		}
		q, known := queues[names.Queue{Topic: string(p.Topic), ID: p.QueueID}]
		if !known || p.QueueOffset == 0 { // a deleted topic that is created again starts at 0
			q = rocksQueue{names.Queue{Topic: string(p.Topic), ID: p.QueueID}, r, p.QueueOffset, p.QueueOffset, nil}
		}
		missing := p.QueueOffset - q.end - int64(len(q.later)/consumequeue.UnitSize)
		isFree := q.isValid() && derive.InRange(p.QueueOffset) && missing >= 0
		if isFree && derive.FillerRunFits(missing, r.dispatched, p.Unit.PhysicalOffset) {
			for range missing {
				q.later = consumequeue.Filler().AppendTo(q.later)
			}
			q.later = p.Unit.AppendTo(q.later)
			queues[q.Queue] = q
		}
		return nil
	}
	for record, err := range d.Log(context.Background(), LogRange{From: max(r.dispatched, r.newest.PhysicalOffset)}, finding.Ignore) {
		if err == nil && record.Damaged == "" {
			err = deriver.Units(&record.Record, add)
		}
		if err != nil {
			return nil, err
		}
	}
	return r.nodes(queues), nil
}

func (r *rocksQueues) nodes(queues map[names.Queue]rocksQueue) *viewNode {
	root := &viewNode{name: derive.QueueDir, partial: r.onlyLight}
	for _, q := range queues {
		file := root.child(q.Topic).child(strconv.Itoa(int(q.ID))).child(mappedfile.SegmentName(q.first * consumequeue.UnitSize))
		file.content, file.size = q, (q.end-q.first)*consumequeue.UnitSize+int64(len(q.later))
	}
	return root
}

// isValid reports whether the queue can have a folder.
func (q rocksQueue) isValid() bool {
	return q.ID >= 0 && q.Topic != "." && fs.ValidPath(q.Topic) && path.Base(q.Topic) == q.Topic
}

func (q rocksQueue) key(index int64) []byte {
	be := binary.BigEndian
	b := append(be.AppendUint32(nil, uint32(len(q.Topic))), "\x01"+q.Topic+"\x01"...)
	return be.AppendUint64(append(be.AppendUint32(b, uint32(q.ID)), 1), uint64(index))
}

// scan visits the stored units with queue offsets in [from, to) until visit returns false.
func (q rocksQueue) scan(from, to int64, visit func(index int64, unit []byte) bool) error {
	first := q.key(from)
	for p, err := range q.all.db.Load().Scan(rocksdb.DefaultFamily, first, q.key(to)) {
		if err != nil {
			return err
		}
		if len(p.Key) != len(first) || len(p.Value) < consumequeue.UnitSize {
			return badPair(q.all.dir.queueDatabase(), p)
		}
		if !visit(int64(binary.BigEndian.Uint64(p.Key[len(p.Key)-8:])), p.Value[:consumequeue.UnitSize]) {
			break
		}
	}
	return nil
}

// ReadAt implements [io.ReaderAt] within the segment's size. Missing units read as zeros.
func (q rocksQueue) ReadAt(b []byte, offset int64) (int, error) {
	const size = consumequeue.UnitSize
	offset += q.first * size
	put := func(index int64, units []byte) bool {
		if at := index*size - offset; at < int64(len(b)) && -at < int64(len(units)) {
			copy(b[max(at, 0):], units[max(-at, 0):])
		}
		return true
	}
	clear(b)
	put(q.end, q.later)
	from, to := offset/size, min((offset+int64(len(b))+size-1)/size, q.end)
	err := q.scan(from, to, put)
	if errors.Is(err, fs.ErrNotExist) {
		var db *rocksdb.DB
		if db, err = q.all.dir.OpenDatabase(q.all.dir.queueDatabase()); err == nil {
			q.all.db.Store(db)
			err = q.scan(from, to, put)
		}
	}
	if err != nil {
		return 0, databaseError(err)
	}
	return len(b), nil
}

// databaseError hides the class of err. A missing or damaged table must not pass for a missing file or a bad unit.
func databaseError(err error) error { return errors.New("RocksDB: " + err.Error()) }

// withoutDatabase removes the files of a database from the entries of a queue tree. It reports a database that should
// have been shown as queues but could not be read.
func (d *Dir) withoutDatabase(entries []storefs.Entry, report func(finding.Finding)) []storefs.Entry {
	var err error
	if view, ok := d.FS.(*plainView); ok {
		_, err = view.queues()
	}
	if err == nil && IsRocksDB(entries) && !HasFolder(entries) {
		err = errors.New("the file CURRENT is missing")
	}
	if err != nil {
		report(finding.Finding{Kind: finding.NotRead, Severity: finding.Error, File: d.queueDatabase(), Text: fmt.Sprintf(
			"the queues in RocksDB cannot be read: %v; storectl convert rebuilds them from the log", err)})
	}
	return slices.DeleteFunc(entries, func(e storefs.Entry) bool { return !e.Info.IsDir() && rocksdb.Owns(e.Name) })
}

// IsRocksDB reports whether the entries of a folder include a RocksDB database.
func IsRocksDB(entries []storefs.Entry) bool {
	return slices.ContainsFunc(entries, func(e storefs.Entry) bool { return !e.Info.IsDir() && rocksdb.Marks(e.Name) })
}

// HasFolder reports whether the entries include a folder other than lost+found.
func HasFolder(entries []storefs.Entry) bool {
	return slices.ContainsFunc(entries, func(e storefs.Entry) bool { return e.Info.IsDir() && e.Name != "lost+found" })
}
