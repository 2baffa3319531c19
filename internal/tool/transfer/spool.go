package transfer

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Spool holds the records of an export in a temporary file. The input consists of runs, in which the physical offsets
// ascend; the parts of an export are such runs. Memory grows with the number of runs and queues, not of records.
//
// In the file, each record follows a header: its Number (8 bytes) and its flags (1 byte).
type Spool struct {
	// Duplicates counts the repeated records that the last iteration skipped.
	Duplicates int64
	// Removed counts the messages that the last iteration skipped, because a later record trims them or deletes their topic.
	Removed int64
	// IgnoredRemovals counts the trims and deletions in an input from several stores, where their messages are unknown.
	IgnoredRemovals int

	file   *os.File
	runs   []run
	byTime bool                  // the records come from several stores, so their physical offsets are not comparable
	first  map[names.Queue]int64 // the lowest queue offset in each queue, ignoring moved records; for timers, see trackTimedID

	archived  map[names.Queue][]run // of records without a physical offset; their queue offsets ascend
	compacted map[string]bool       // the topics that the input marks as compacted

	hasTimers      bool           // that the export has not marked as finished
	finishedTimers map[int64]bool // by Number

	hasDelayed bool            // that the export has not marked as finished
	delivered  map[int64]bool  // by Number
	due        map[int64]int64 // by Number; see Marks.Due

	hasCatalog bool
	removals   *catalog.Table
	hidden     map[string]bool       // the topics and light queues from which a remaining record is removed
	removedTo  map[names.Queue]int64 // the queue offset after the last removed message

	state sourceState
}

const (
	headerSize   = 9
	flagMoved    = 1
	flagFinished = 2
)

func queueOf(r *Record) names.Queue { return names.Queue{Topic: string(r.Topic), ID: r.QueueID} }

// keepsOffset reports whether the record brings a usable queue offset.
func (r *Record) keepsOffset() bool {
	return r.SysFlag.Queued() && !r.moved && !renumbers(string(r.Topic)) && derive.InRange(r.QueueOffset)
}

// renumbers reports whether the records of a topic get new queue offsets. No consumer knows the old ones, and so they leave no gaps.
func renumbers(topic string) bool {
	if topic == names.JobsTopic { // an offset of the state says where the valid marks begin
		return false
	}
	return topic == names.TimerTopic || names.Added(topic)
}

// run is a range of the spool file, with the sort keys of its first record.
type run struct {
	from, to  int64
	order     int64 // the physical offset, or the queue offset of an archived record
	storeTime int64
	after     int64 // of archived records: the physical offset after an earlier record of their queue, or 0
}

// NewSpool reads a whole export into a temporary file in dir. An empty dir means the system's temporary directory.
func NewSpool(ctx context.Context, in io.Reader, dir string) (*Spool, error) {
	file, err := os.CreateTemp(dir, ".import-*")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(file.Name()) // so that a kill leaves nothing behind; on Windows, Close removes the file
	s := &Spool{file: file, first: make(map[names.Queue]int64), archived: map[names.Queue][]run{}, compacted: map[string]bool{}}
	s.due = map[int64]int64{}
	if err = s.fill(ctx, in); err == nil {
		err = s.adoptState()
	}
	if err == nil && len(s.runs) > 1 {
		s.byTime, err = s.mixesStores(ctx)
	}
	if err == nil && s.hasTimers {
		err = s.findFinishedTimers(ctx)
	}
	if err == nil && s.hasDelayed {
		err = s.findDelivered(ctx)
	}
	if err == nil && s.hasCatalog {
		err = s.findRemovals(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close removes the temporary file.
func (s *Spool) Close() error { return errors.Join(s.file.Close(), os.RemoveAll(s.file.Name())) }

func (s *Spool) fill(ctx context.Context, in io.Reader) error {
	w := bufio.NewWriterSize(s.file, bufferSize)
	var b []byte
	var end, physical, queueOffset int64
	logged := map[names.Queue]loggedPlace{} // of the last record that has a physical offset
	for r, err := range readWithState(in, s.state.add) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		default:
		}
		if err != nil {
			return err
		}
		b = append(binary.BigEndian.AppendUint64(b[:0], uint64(r.Number)), 0)
		if r.moved {
			b[headerSize-1] = flagMoved
		}
		if r.timer == TimerFinished {
			b[headerSize-1] |= flagFinished
		} else if string(r.Topic) == names.TimerTopic {
			s.hasTimers = true
		} else if string(r.Topic) == names.ScheduleTopic {
			s.hasDelayed = true
		}
		if r.due != 0 {
			s.due[r.Number] = r.due
		}
		b = r.AppendTo(b)
		if _, err := w.Write(b); err != nil {
			return err
		}
		to := end + int64(len(b))
		switch {
		case r.Archived():
			s.trackArchived(r, end, to, queueOffset, logged[queueOf(r)])
		case end == 0 || physical < 0 || r.PhysicalOffset <= physical:
			s.runs = append(s.runs, run{end, to, r.PhysicalOffset, r.StoreTimestamp, 0})
		default:
			s.runs[len(s.runs)-1].to = to
		}
		end, physical, queueOffset = to, r.PhysicalOffset, r.QueueOffset
		if !r.Archived() && r.keepsOffset() {
			logged[queueOf(r)] = loggedPlace{queueOffset, physical + 1}
		}
		if r.compacted && !s.compacted[string(r.Topic)] {
			s.compacted[string(r.Topic)] = true
		}
		s.hasCatalog = s.hasCatalog || catalog.Is(&r.Record)
		s.trackFirst(r)
	}
	if err := ctx.Err(); err != nil { // Ctrl-C also ends the writer of a pipe, which looks like the end of the input
		return err
	}
	return w.Flush()
}

// trackFirst records where the queues of a record begin.
func (s *Spool) trackFirst(r *Record) {
	s.lowerFirst(r)
	s.trackTimedID(r)
	if !r.Archived() {
		derive.LightClaims(&r.Record, func(queue []byte, offset int64) { s.lowerFirst(new(claimOf(r, queue, offset))) })
	}
}

func (s *Spool) lowerFirst(r *Record) {
	if !r.keepsOffset() {
		return
	}
	if first, ok := s.first[queueOf(r)]; !ok || r.QueueOffset < first {
		s.first[queueOf(r)] = r.QueueOffset
	}
}

// mixesStores reports whether the records cannot come from one log. In one log, no two records share a physical offset,
// and the offsets of each queue ascend.
func (s *Spool) mixesStores(ctx context.Context) (bool, error) {
	last := make(map[names.Queue]int64)
	physical := int64(-1)
	for r, err := range s.ofLog() {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return false, err
		}
		if !r.keepsOffset() {
			continue
		}
		key := queueOf(r)
		offset, ok := last[key]
		queueGoesBack := ok && r.QueueOffset <= offset
		if r.PhysicalOffset == physical || queueGoesBack {
			return true, nil
		}
		last[key], physical = r.QueueOffset, r.PhysicalOffset
	}
	return false, nil
}

// All yields the records in the order in which they were stored. A record that overlapping parts repeat is yielded once.
// Each record is valid until the next.
func (s *Spool) All() iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		s.Duplicates, s.Removed = 0, 0
		unlessRemoved := func(r *Record, err error) bool {
			if err == nil && r.isRemovedBy(s.removals) && !RollBack(&r.Record) {
				s.Removed++
				return true
			}
			return yield(r, err)
		}
		archived := s.newArchiveMerge(unlessRemoved)
		for r, err := range s.ofLog() {
			if err != nil {
				yield(nil, err)
				return
			}
			if !archived.upTo(r) || !unlessRemoved(r, nil) {
				return
			}
		}
		archived.upTo(nil)
	}
}

// Compacted returns the topics that were compacted in the source, sorted.
func (s *Spool) Compacted() []string { return slices.Sorted(maps.Keys(s.compacted)) }

// ofLog yields each record that has a physical offset once, in order.
func (s *Spool) ofLog() iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		runs := &runHeap{runs: slices.Clone(s.runs), byTime: s.byTime}
		heap.Init(runs)
		var r Record
		var b, previous []byte
		for runs.Len() > 0 {
			top := &runs.runs[0]
			var err error
			if b, err = s.readAt(top.from, b, &r); err != nil {
				yield(nil, fmt.Errorf("read the temporary file: %w", err))
				return
			}
			// A run's keys are updated only here, when its next record has been read. Another run may then come first.
			from := top.from
			top.order, top.storeTime = r.PhysicalOffset, r.StoreTimestamp
			heap.Fix(runs, 0)
			if top.from != from {
				continue
			}
			top.from += headerSize + int64(len(b))
			if top.from == top.to {
				heap.Pop(runs)
			}
			switch {
			case bytes.Equal(b, previous):
				s.Duplicates++
			case !yield(&r, nil):
				return
			}
			b, previous = previous, b
		}
	}
}

// readAt decodes the record at an offset of the file into r. It returns the record's bytes, reusing b.
func (s *Spool) readAt(offset int64, b []byte, r *Record) ([]byte, error) {
	var head [headerSize + 4]byte
	if _, err := s.file.ReadAt(head[:], offset); err != nil {
		return b, err
	}
	size := int(binary.BigEndian.Uint32(head[headerSize:]))
	b = slices.Grow(b[:0], size)[:size]
	_, err := s.file.ReadAt(b, offset+headerSize)
	if err == nil {
		r.Record, err = commitlog.Decode(b)
	}
	r.inFile = offset
	r.Number, r.moved = int64(binary.BigEndian.Uint64(head[:])), head[headerSize-1]&flagMoved != 0
	r.timer, r.due = TimerWaiting, s.due[r.Number]
	if head[headerSize-1]&flagFinished != 0 || s.finishedTimers[r.Number] || s.delivered[r.Number] {
		r.timer = TimerFinished
	}
	_, _, r.hasCRC = commitlog.PropertyCRC(b)
	return b, err
}

// runHeap implements heap.Interface. The run with the earliest record is on top.
type runHeap struct {
	runs   []run
	byTime bool
}

func (h *runHeap) Len() int      { return len(h.runs) }
func (h *runHeap) Swap(i, j int) { h.runs[i], h.runs[j] = h.runs[j], h.runs[i] }
func (h *runHeap) Push(x any)    { h.runs = append(h.runs, x.(run)) }

func (h *runHeap) Pop() any {
	last := h.runs[len(h.runs)-1]
	h.runs = h.runs[:len(h.runs)-1]
	return last
}

func (h *runHeap) Less(i, j int) bool {
	a, b := &h.runs[i], &h.runs[j]
	if h.byTime && a.storeTime != b.storeTime {
		return a.storeTime < b.storeTime
	}
	return cmp.Or(cmp.Compare(a.order, b.order), cmp.Compare(a.from, b.from)) < 0
}
