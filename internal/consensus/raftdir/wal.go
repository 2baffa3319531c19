package raftdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// writeAheadLog keeps raft's entries in raft-wal's segments, and the list of segments in raft-wal's database.
//
// It replaces raft-wal's root package, and writes the same files. Never import that package or raft-wal/fs: they import
// capnslog, whose init redirects the standard logger of the whole program.
//
// Invariants:
//
//   - The last segment, the tail, takes the appends. The others are sealed, and the list says where they end.
//   - A change of the list is durable before a file is created or deleted. Opening completes what a stop has interrupted.
//   - No byte is written twice. Deleting the newest entries seals the segment before them and begins a new one.
//   - Readers take no lock, so they never wait for a write.
//   - A failed write is final, because the files may differ from the list in memory.
type writeAheadLog struct {
	meta        *walMeta
	disk        *walDisk
	segmentSize uint32
	logger      hclog.Logger
	list        atomic.Pointer[segmentList] // nil after Close

	writing sync.Mutex
	failure error
	encoded []byte // reused by each append
}

// segmentList is one version of the list of segments. It never changes after readers can see it.
type segmentList struct {
	segments []walSegment // oldest first, and never empty
	tail     types.SegmentWriter
	nextID   uint64
}

type walSegment struct {
	types.SegmentInfo
	file types.SegmentReader
}

// bounds returns the indexes of the oldest and the newest entry, or zeros if there is none.
func (s *segmentList) bounds() (first, last uint64) {
	last = s.tail.LastIndex()
	if last == 0 && len(s.segments) == 1 {
		return 0, 0
	}
	return s.segments[0].MinIndex, cmp.Or(last, s.segments[len(s.segments)-1].BaseIndex-1)
}

func (s *segmentList) read(index uint64, l *raft.Log) error {
	first, last := s.bounds()
	i := slices.IndexFunc(s.segments, func(seg walSegment) bool { return seg.MaxIndex >= index })
	if i < 0 {
		i = len(s.segments) - 1
	}
	if index < max(first, s.segments[i].MinIndex) || index > last {
		return raft.ErrLogNotFound
	}
	b, err := s.segments[i].file.GetLog(index)
	if err != nil {
		return err
	}
	return errors.Join(decodeLog(b.Bs, l), b.Close())
}

func openWAL(dir string, segmentSize int64, witness *witness, logger hclog.Logger) (*writeAheadLog, error) {
	folder, err := mappedfile.OpenDir(dir, nil)
	if err != nil {
		return nil, err
	}
	disk := &walDisk{folder: folder}
	meta := &walMeta{files: walFiles{segment.NewFiler(dir, disk), dir}, witness: witness}
	w := &writeAheadLog{meta: meta, disk: disk, segmentSize: uint32(segmentSize), logger: logger}
	if err := catchPanic(w.load); err != nil {
		return nil, errors.Join(err, meta.Close(), disk.close())
	}
	return w, nil
}

// load opens the listed segments, and deletes the others.
func (w *writeAheadLog) load() error {
	files := w.meta.files
	saved, err := w.meta.Load(files.dir)
	if err != nil {
		return err
	}
	unlisted, err := files.List()
	if err != nil {
		return err
	}
	s := &segmentList{nextID: saved.NextSegmentID}
	for i, info := range saved.Segments {
		isTail := i == len(saved.Segments)-1
		seg := walSegment{SegmentInfo: info}
		switch {
		case info.Codec != codecID || info.SealTime.IsZero() != isTail:
			err = errors.New("its description is damaged")
		case isTail:
			s.tail, err = files.RecoverTail(info)
			if errors.Is(err, fs.ErrNotExist) {
				s.tail, err = files.Create(info)
			}
			seg.file = s.tail
		default:
			seg.file, err = files.Open(info)
		}
		if err != nil {
			return fmt.Errorf("segment %s: %w", segment.FileName(info), err)
		}
		s.segments = append(s.segments, seg)
		delete(unlisted, info.ID)
	}
	w.list.Store(s)
	if s.tail == nil {
		err = w.beginSegment(nil, 1)
	}
	if err != nil {
		return err
	}
	for id, base := range unlisted {
		w.deleteFile(base, id)
	}
	return nil
}

// Close waits for a running write. It is safe to call twice.
func (w *writeAheadLog) Close() error {
	w.writing.Lock()
	defer w.writing.Unlock()
	s := w.list.Swap(nil)
	if s == nil {
		return nil
	}
	w.failure = types.ErrClosed
	return errors.Join(w.meta.Close(), w.disk.close())
}

func (w *writeAheadLog) bounds() (first, last uint64, err error) {
	s := w.list.Load()
	if s == nil {
		return 0, 0, types.ErrClosed
	}
	first, last = s.bounds()
	return first, last, nil
}

// FirstIndex implements raft.LogStore.
func (w *writeAheadLog) FirstIndex() (uint64, error) {
	first, _, err := w.bounds()
	return first, err
}

// LastIndex implements raft.LogStore.
func (w *writeAheadLog) LastIndex() (uint64, error) {
	_, last, err := w.bounds()
	return last, err
}

// GetLog reads an entry. It tries again if the list has changed, because a deletion may have closed the file.
func (w *writeAheadLog) GetLog(index uint64, l *raft.Log) error {
	for {
		s := w.list.Load()
		if s == nil {
			return types.ErrClosed
		}
		err := s.read(index, l)
		if err == nil || s == w.list.Load() {
			return err
		}
	}
}

// write runs a change of the files, unless an earlier one has failed.
func (w *writeAheadLog) write(change func(*segmentList) error) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	if w.failure == nil {
		w.failure = catchPanic(func() error { return change(w.list.Load()) })
	}
	return w.failure
}

// StoreLogs appends entries durably. They must continue the log, but an empty log may begin at any index.
func (w *writeAheadLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	return w.write(func(s *segmentList) error {
		entries, err := w.encode(logs)
		if err != nil {
			return err
		}
		if err := w.prepareTail(s, logs[0].Index); err != nil {
			return err
		}
		return w.list.Load().tail.Append(entries)
	})
}

// encode returns entries that are valid until its next call.
func (w *writeAheadLog) encode(logs []*raft.Log) ([]types.LogEntry, error) {
	const maxKept = 4 << 20 // bytes of the buffer
	entries, b := make([]types.LogEntry, len(logs)), w.encoded[:0]
	for i, l := range logs {
		longer, err := appendLog(b, l)
		if err != nil {
			return nil, err
		}
		entries[i] = types.LogEntry{Index: l.Index, Data: longer[len(b):]}
		b = longer
	}
	if cap(b) <= maxKept {
		w.encoded = b
	}
	return entries, nil
}

// prepareTail begins a new segment if the tail cannot take the entry with an index.
//
// A full tail waits for the next append. By then the witness has its last entry, so a kill during the change raises no doubt.
func (w *writeAheadLog) prepareTail(s *segmentList, index uint64) error {
	_, last := s.bounds()
	if last == 0 && index != s.segments[0].BaseIndex {
		return w.beginSegment(nil, index)
	}
	if last > 0 && index != last+1 {
		return fmt.Errorf("entry %d does not follow entry %d", index, last)
	}
	full, _, err := s.tail.Sealed()
	if err != nil || !full {
		return err
	}
	return w.endAt(s, last)
}

// DeleteRange deletes the oldest or the newest entries, including from and to.
func (w *writeAheadLog) DeleteRange(from, to uint64) error {
	return w.write(func(s *segmentList) error {
		first, last := s.bounds()
		switch {
		case last == 0 || max(from, first) > min(to, last):
			return nil
		case from <= first && to >= last:
			return w.beginSegment(nil, last+1)
		case from <= first:
			return w.startAt(s, to+1)
		case to >= last:
			return w.endAt(s, from-1)
		}
		return fmt.Errorf("entries %d to %d are in the middle of the log", from, to)
	})
}

// startAt deletes the entries before first, which is in the log.
func (w *writeAheadLog) startAt(s *segmentList, first uint64) error {
	kept := slices.Clone(s.segments)
	for len(kept) > 1 && kept[0].MaxIndex < first {
		kept = kept[1:]
	}
	kept[0].MinIndex = first
	next := &segmentList{segments: kept, tail: s.tail, nextID: s.nextID}
	if err := w.save(next); err != nil {
		return err
	}
	w.publish(next)
	return nil
}

// endAt seals the log after the entry last, which is in it, and begins a new segment.
func (w *writeAheadLog) endAt(s *segmentList, last uint64) (err error) {
	kept := slices.DeleteFunc(slices.Clone(s.segments), func(seg walSegment) bool { return seg.BaseIndex > last })
	end := &kept[len(kept)-1]
	end.MaxIndex = last
	if end.SealTime.IsZero() {
		end.SealTime = time.Now()
		_, end.IndexStart, err = s.tail.Sealed() // 0 unless it is full
	}
	if err != nil {
		return err
	}
	return w.beginSegment(kept, last+1)
}

// beginSegment replaces the list by some sealed segments and an empty tail, whose first entry will have the index base.
func (w *writeAheadLog) beginSegment(sealed []walSegment, base uint64) error {
	id := w.list.Load().nextID
	info := types.SegmentInfo{ID: id, BaseIndex: base, MinIndex: base, Codec: codecID, SizeLimit: w.segmentSize, CreateTime: time.Now()}
	next := &segmentList{segments: append(sealed, walSegment{SegmentInfo: info}), nextID: id + 1}
	if err := w.save(next); err != nil {
		return err
	}
	tail, err := w.meta.files.Create(info)
	if err != nil {
		return err
	}
	next.tail, next.segments[len(sealed)].file = tail, tail
	w.publish(next)
	return nil
}

func (w *writeAheadLog) save(s *segmentList) error {
	saved := types.PersistentState{NextSegmentID: s.nextID}
	for _, seg := range s.segments {
		saved.Segments = append(saved.Segments, seg.SegmentInfo)
	}
	return w.meta.CommitState(saved)
}

// publish shows a saved list to the readers, and deletes the segments that it lacks.
func (w *writeAheadLog) publish(s *segmentList) {
	for _, old := range w.list.Swap(s).segments {
		if !slices.ContainsFunc(s.segments, func(seg walSegment) bool { return seg.ID == old.ID }) {
			_ = old.file.Close() // its content is no longer needed
			w.deleteFile(old.BaseIndex, old.ID)
		}
	}
}

// deleteFile only logs a failure, because the next start tries again.
func (w *writeAheadLog) deleteFile(base, id uint64) {
	if err := w.meta.files.Delete(base, id); err != nil {
		w.logger.Error("old segment of raft's log not deleted", "err", err)
	}
}
