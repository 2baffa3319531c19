package read

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Source is the state.Source of a directory. It has the records that the store has after its next opening, and reports the
// same ones as damaged. Only an opening adds fillers to the end of a queue, for the records that the log has lost.
//
// After a clean stop it reads only the queues. Otherwise it scans the log from the last checkpoint on, once.
type Source struct {
	// Log reads the records.
	Log RecordReader
	// ScanEnd is the physical offset where a scan has found the end of the log, or 0 without a scan.
	ScanEnd int64

	dir      *Dir
	queues   map[names.Queue]*sourceQueue
	files    unitfile.Pool
	prepared bool
	logOnly  bool               // the queue files do not count
	tail     *tailScan          // nil without a scan
	start    int64              // of the log
	dataEnd  int64              // see isPastEnd; 0 until it is needed
	ends     func() *ends.Table // the saved ends, loaded at the first call
	record   LogRecord
	err      error // the first failure to scan the log or to open a queue
}

type sourceQueue struct {
	name       names.Queue
	first, end int64 // in the log
	kept       kept.Queue
	units      unitfile.Reader
	scanned    *scannedQueue // nil if the scan has found no record of the queue
	err        error         // of opening it
}

// Source returns a new source. It sees each queue as it is at its first use. Close it when done.
func (d *Dir) Source() *Source {
	return &Source{dir: d, Log: d.RecordReader(), ends: sync.OnceValue(d.Ends), queues: map[names.Queue]*sourceQueue{}}
}

// Prepare scans the part of the log that the queues may lack. The first read does that too, but cannot be cancelled.
func (s *Source) Prepare(ctx context.Context) error {
	if s.prepared {
		return s.err
	}
	s.prepared = true
	segs, err := s.dir.LogSegments(finding.Ignore)
	s.err = err
	if len(segs) == 0 {
		return err
	}
	s.start = segs[0].Start
	if s.dir.HasPushdown() { // see scanTopicOnce
		s.tail = &tailScan{from: s.start, queues: map[string]map[int32]*scannedQueue{}}
		_, s.ScanEnd = s.dir.pushdown.Bounds()
		return nil
	}
	from, unsure := s.dir.unqueuedFrom(&s.Log, segs)
	if !unsure {
		return nil
	}
	ofStore := func(topic []byte) bool { return names.OfStore(string(topic)) }
	if s.err = s.scan(ctx, &tailScan{from: from, remembers: ofStore}); s.err == nil && from > s.start && s.lacksEarlierUnits() {
		s.err = s.scan(ctx, &tailScan{from: s.start, remembers: ofStore})
	}
	return s.err
}

// Scan makes the source use only the log from a physical offset on, so that damaged queues do not matter. It then has
// only the topics that want accepts, and keeps 16 bytes for each of their records. Call it before the first read.
func (s *Source) Scan(ctx context.Context, from int64, want func(topic []byte) bool) error {
	s.prepared, s.logOnly = true, true
	return s.scan(ctx, &tailScan{from: from, remembers: want, onlyThose: true})
}

func (s *Source) scan(ctx context.Context, t *tailScan) error {
	err := t.run(ctx, s.dir)
	s.tail, s.ScanEnd = t, t.end
	for name, q := range s.queues {
		q.scanned = t.queue(name)
	}
	return err
}

// rememberAll repeats the scan for the places of all records, because some of their units are missing.
func (s *Source) rememberAll() error {
	return s.scan(context.Background(), &tailScan{from: s.tail.from, to: s.ScanEnd, remembers: func([]byte) bool { return true }})
}

// lacksEarlierUnits reports whether a queue has lost units from before the scan, for example with its folder.
func (s *Source) lacksEarlierUnits() bool {
	for topic, queues := range s.tail.queues {
		for id, q := range queues {
			if q.first == 0 {
				continue
			}
			if u, _, err := s.dir.UnitAt(topic, id, q.first-1); err == nil && !u.Valid() && s.ends().Next(topic, id) != q.first {
				return true
			}
		}
	}
	return false
}

// Bounds implements state.Source. A queue that cannot be opened is empty, and [Source.Err] reports why.
func (s *Source) Bounds(topic string, id int32) (first, end int64) {
	return s.Queue(topic, id).Bounds()
}

// SkipGap implements state.Gapped.
func (s *Source) SkipGap(topic string, id int32, at int64) int64 {
	q := s.queue(topic, id)
	if at >= q.first || len(q.kept.Runs) == 0 {
		return at
	}
	if run, ok := q.kept.From(at); ok {
		return min(run.From, q.first)
	}
	return q.first
}

// Record implements state.Source.
func (s *Source) Record(topic string, id int32, at int64) (*commitlog.Record, error) {
	q := s.queue(topic, id)
	if _, named := q.kept.At(at); named && at < q.first {
		return s.keptRecord(q, at)
	}
	if at < q.first || at >= q.end {
		return nil, s.err
	}
	if q.scanned.covers(at) && q.scanned.places == nil {
		if r, _ := s.throughUnit(q, at); r != nil && r.QueueOffset == at && r.QueueID == id {
			return r, nil
		}
		if err := s.rememberAll(); err != nil {
			return nil, err
		}
	}
	physical, found := q.scanned.find(at)
	if !found && s.logOnly {
		return nil, nil
	}
	var r *commitlog.Record
	var err error
	if found {
		r, err = s.recordAt(physical)
	} else if r, err = s.throughUnit(q, at); errors.Is(err, errNoUnit) && q.scanned.covers(at) {
		return nil, nil // an opening writes a filler
	}
	if err != nil {
		return nil, fmt.Errorf("topic %s, queue offset %d: %w", topic, at, err)
	}
	return r, nil
}

// TagsCode returns the third field of a unit, or 0 if the queue files lack it.
func (s *Source) TagsCode(topic string, id int32, at int64) int64 {
	if q := s.queue(topic, id); at >= q.first {
		u, _, _ := q.units.Unit(at)
		return u.TagsCode
	}
	u, _, _ := s.dir.UnitAt(topic, id, at)
	return u.TagsCode
}

func (s *Source) keptRecord(q *sourceQueue, at int64) (_ *commitlog.Record, err error) {
	var ok bool
	s.record, ok, err = s.Log.kept.message(q.name, at, finding.Ignore)
	if s.record.Damaged != "" {
		err = &mappedfile.CorruptError{File: s.record.File, Offset: s.record.FileOffset, Err: commitlog.ErrCRC}
	}
	if err != nil {
		return nil, fmt.Errorf("topic %s, queue offset %d: %w", q.name.Topic, at, err)
	}
	if !ok { // a running store has deleted it
		return nil, nil
	}
	return &s.record.Record, nil
}

var errNoUnit = errors.New("invalid physical offset or size")

// throughUnit reads the record that a unit points to, and checks that the two belong together.
func (s *Source) throughUnit(q *sourceQueue, at int64) (*commitlog.Record, error) {
	u, ok, err := q.units.Unit(at)
	if !ok || u.IsFiller() {
		return nil, err
	}
	if !u.Valid() {
		return nil, q.wrongUnit(at, errNoUnit)
	}
	if s.tail != nil && u.PhysicalOffset >= s.ScanEnd {
		return nil, nil
	}
	r, err := s.recordAt(u.PhysicalOffset)
	if r == nil || strings.HasPrefix(q.name.Topic, names.LightQueuePrefix) && r.Size == u.Size { // those hold records of other topics
		return r, err
	}
	if r.Size != u.Size || string(r.Topic) != q.name.Topic {
		return nil, q.wrongUnit(at, fmt.Errorf("the record at %d has topic %q and %d bytes, want %q and %d", u.PhysicalOffset, r.Topic, r.Size, q.name.Topic, u.Size))
	}
	if r.QueueOffset != at && r.QueueID == q.name.ID { // recovery may have moved the unit; only a duplicate is wrong
		if own, ok, _ := q.units.Unit(r.QueueOffset); ok && own.PhysicalOffset == u.PhysicalOffset && !own.IsFiller() {
			return nil, q.wrongUnit(at, fmt.Errorf("the record at %d belongs to queue offset %d", u.PhysicalOffset, r.QueueOffset))
		}
	}
	return r, nil
}

func (q *sourceQueue) wrongUnit(at int64, err error) error {
	file, offset := storefs.PlaceIn(q.units.Segments, unitfile.Pos(at))
	return &mappedfile.CorruptError{File: file, Offset: offset, Err: fmt.Errorf("unit %d: %w", at, err)}
}

// recordAt returns the record at a physical offset, or nil if the offset lies outside the log.
func (s *Source) recordAt(physical int64) (_ *commitlog.Record, err error) {
	var ok bool
	if s.record, ok, err = s.Log.Read(physical, finding.Ignore); err != nil {
		return nil, err
	}
	cause := commitlog.ErrCRC
	switch {
	case ok && s.record.Damaged == "":
		return &s.record.Record, nil
	case ok:
	case physical < s.start:
		return nil, nil
	default:
		s.Log.Refresh()
		if physical < s.Log.Start() || s.isPastEnd(physical) {
			return nil, nil
		}
		cause = commitlog.ErrMagic
	}
	damage := &mappedfile.CorruptError{File: path.Join(derive.CommitLogDir, mappedfile.SegmentName(physical)), Err: cause}
	if n, listed := storefs.SegmentOf(s.Log.segs, physical); listed {
		damage.File, damage.Offset = s.Log.segs[n].File, physical-s.Log.segs[n].Start
	}
	return nil, damage
}

// isPastEnd reports whether the log ends at or before a physical offset. A cut by RocketMQ leaves units that point there.
func (s *Source) isPastEnd(physical int64) bool {
	if s.dataEnd == 0 {
		s.dataEnd = s.ScanEnd
		if s.tail == nil && len(s.Log.segs) > 0 {
			s.dataEnd, _ = s.dir.DataEnd(context.Background(), s.Log.segs) // only a context ends it
		}
	}
	return physical >= s.dataEnd
}

// LastRead returns the record that was read last, even if it is damaged.
func (s *Source) LastRead() *LogRecord { return &s.record }

// Err returns the first failure to scan the log or to open a queue.
func (s *Source) Err() error { return s.err }

// Close closes the open files.
func (s *Source) Close() {
	s.Log.Close()
	for _, q := range s.queues {
		q.units.Close()
	}
}

func (s *Source) queue(topic string, id int32) *sourceQueue {
	name := names.Queue{Topic: topic, ID: id}
	q := s.queues[name]
	if q != nil {
		return q
	}
	_ = s.Prepare(context.Background()) // Err returns it
	name.Topic = strings.Clone(topic)   // a caller may borrow it from a record
	s.scanTopicOnce(name.Topic)
	q = &sourceQueue{name: name, scanned: s.tail.queue(name)}
	s.queues[name] = q
	if !s.logOnly {
		q.err = s.open(q)
		s.err = cmp.Or(s.err, q.err)
	}
	switch t := q.scanned; {
	case t != nil && q.first == q.end:
		q.first, q.end = t.first, t.end
	case t != nil:
		q.first, q.end = min(q.first, t.first), max(q.end, t.end)
	case q.end == 0 && !s.logOnly:
		q.first = s.ends().Next(topic, id)
		q.end = q.first
	}
	s.addKept(q)
	return q
}

// addKept puts the kept messages before those of the log. The queue continues after them, even if it has lost its files.
func (s *Source) addKept(q *sourceQueue) {
	if s.logOnly && !s.tail.remembers([]byte(q.name.Topic)) {
		return
	}
	list, err := s.dir.Kept()
	q.kept, s.err = list.Queues[q.name], cmp.Or(s.err, err)
	if q.first == q.end && q.end < q.kept.End() {
		q.first, q.end = q.kept.End(), q.kept.End()
	}
}

// open sets the bounds of a queue by its files. It leaves out the units of expired records, and of those that a crash has taken.
func (s *Source) open(q *sourceQueue) (err error) {
	q.units, q.first, q.end, err = s.dir.OpenQueue(q.name.Topic, q.name.ID)
	q.units.Pool = &s.files
	var room int64 // a misnamed file must not make a walk endless
	for _, seg := range q.units.Segments {
		room += seg.Length / consumequeue.UnitSize
	}
	q.end = min(q.end, q.first+room+derive.MaxFillerRun)
	if err == nil && s.tail != nil {
		err = s.dropLostUnits(q)
	}
	if err == nil && s.start > 0 {
		q.first, err = s.minFor(q, s.start)
	}
	return err
}

// dropLostUnits lowers the end of a queue to its last record. A power cut can tear a unit, so that it points anywhere.
func (s *Source) dropLostUnits(q *sourceQueue) error {
	if q.scanned != nil && !strings.HasPrefix(q.name.Topic, names.LightQueuePrefix) {
		q.end = min(q.end, q.scanned.end)
		q.first = min(q.first, q.end)
		return nil
	}
	end, err := q.units.Search(q.first, q.end, s.ScanEnd)
	for ; err == nil && end > q.first; end-- {
		u, _, _ := q.units.Unit(end - 1)
		r, failure := s.throughUnit(q, end-1)
		hasRecord := r != nil || errors.Is(failure, commitlog.ErrCRC)
		expired := u.Valid() && u.PhysicalOffset < s.start
		if hasRecord || expired {
			break
		}
	}
	for ; end < q.end; end++ {
		if u, _, _ := q.units.Unit(end); !u.IsFiller() {
			break
		}
	}
	q.end = end
	return err
}

// minFor returns the queue offset of the first message at or after a physical offset, or the end of the queue.
func (s *Source) minFor(q *sourceQueue, physical int64) (int64, error) {
	end := q.end
	if q.scanned != nil {
		end = max(q.first, min(end, q.scanned.first)) // later units may be torn or missing
	}
	at, err := q.units.Search(q.first, end, physical)
	for ; at < end; at++ {
		if u, _, _ := q.units.Unit(at); !u.IsFiller() {
			return at, err
		}
	}
	if q.scanned == nil || physical <= s.tail.from || err != nil {
		return at, err
	}
	if q.scanned.places == nil {
		if err := s.rememberAll(); err != nil {
			return 0, err
		}
	}
	return q.scanned.minFor(physical, q.end), nil
}

// Queue is one queue of a [Source]. It implements catalog.Queue.
type Queue struct {
	source *Source
	queue  *sourceQueue
}

// Queue returns a queue, which is empty if it does not exist.
func (s *Source) Queue(topic string, id int32) Queue { return Queue{s, s.queue(topic, id)} }

// Topic returns the queue's topic.
func (q Queue) Topic() string { return q.queue.name.Topic }

// ID returns the queue's id.
func (q Queue) ID() int32 { return q.queue.name.ID }

// Bounds is [Source.Bounds].
func (q Queue) Bounds() (first, end int64) {
	if runs := q.queue.kept.Runs; len(runs) > 0 {
		return min(runs[0].From, q.queue.first), q.queue.end
	}
	return q.queue.first, q.queue.end
}

// Fillers yields the queue offsets of the fillers in a range. It leaves out what it cannot read.
func (q Queue) Fillers(from, to int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for at := max(from, q.queue.first); at < min(to, q.queue.end); at++ {
			u, ok, err := q.queue.units.Unit(at)
			if err != nil {
				return
			}
			if ok && u.IsFiller() && !yield(at) {
				return
			}
		}
	}
}

// HasExpired reports whether a queue offset has lost its message to retention, as far as a unit or a later kept message shows that.
func (q Queue) HasExpired(at int64) bool {
	if _, named := q.queue.kept.At(at); named || at >= q.queue.first {
		return false
	}
	if first, _ := q.Bounds(); at >= first { // in a gap
		return true
	}
	u, ok, _ := q.queue.units.Unit(at) // an unreadable unit shows nothing
	return ok && u.Valid() && !u.IsFiller()
}

// MinFor is consumequeue.Queue.MinFor with the kept messages. It also returns a failure to open the queue.
func (q Queue) MinFor(physical int64) (int64, error) {
	at, err := q.source.minFor(q.queue, physical)
	err = cmp.Or(q.queue.err, err)
	if err != nil || len(q.queue.kept.Runs) == 0 {
		return at, err
	}
	shelf, err := q.source.Log.kept.open()
	if err != nil {
		return at, err
	}
	found, err := shelf.Seek(q.queue.name, physical)
	return min(at, found), err
}

// Close closes the queue's file. A later read opens it again.
func (q Queue) Close() { q.queue.units.Close() }
