package replicated

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/owner"
	"github.com/rocketstore/rocketstore/internal/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// raftFiles holds raft's log, votes and snapshots. It stops the member when they fail, where raft would retry or panic.
type raftFiles struct {
	*writeAheadLog
	snapshots snapshotFiles
	cache     *raft.LogCache // the log as raft uses it
	witness   *witness
	dir       string
	fail      func(error)
}

// createRaftFiles replaces the raft folder by an empty one.
func (m *Member) createRaftFiles(layout *Layout) (*raftFiles, error) {
	dir := filepath.Join(m.opts.Dir, raftDir)
	if err := errors.Join(volume.RemoveAll(dir), owner.OfStore(m.opts.Dir).MkdirAll(dir, dirPerm)); err != nil {
		return nil, err
	}
	f := &raftFiles{dir: dir, fail: m.fail}
	return f, f.open(layout, m)
}

// openRaftFiles opens the existing raft folder.
func (m *Member) openRaftFiles() (*raftFiles, error) {
	f := &raftFiles{dir: filepath.Join(m.opts.Dir, raftDir), fail: m.fail}
	err := checkDatabase(filepath.Join(f.dir, metadb.FileName))
	if err == nil {
		err = f.open(&m.identity.Layout, m)
	}
	if err != nil {
		return nil, f.explain(err)
	}
	return f, nil
}

// checkDatabase refuses a missing or cut database. raft-wal would start without its votes, or crash.
func checkDatabase(name string) error {
	const leastSize = 32 << 10
	info, err := os.Stat(name)
	if err == nil && info.Size() < leastSize {
		return fmt.Errorf("%s is cut short", metadb.FileName)
	}
	return err
}

// checkPresent fails if raft's folder was removed under the member, which would forget what it acknowledges from then on.
func (f *raftFiles) checkPresent() error {
	if _, err := os.Stat(filepath.Join(f.dir, metadb.FileName)); errors.Is(err, os.ErrNotExist) {
		return f.explain(fmt.Errorf("removed while the member runs: %w", err))
	}
	return nil
}

func (f *raftFiles) open(layout *Layout, m *Member) (err error) {
	logger := newRaftLogger(m.opts.Logger)
	f.cache, _ = raft.NewLogCache(cachedEntries, f) // the size is valid
	f.snapshots.dir = f.dir
	if f.snapshots.FileSnapshotStore, err = raft.NewFileSnapshotStoreWithLogger(f.dir, 1, logger); err != nil {
		return err
	}
	if err := m.withFiles(func(fsys mappedfile.FS) error { f.witness, err = openWitness(fsys); return err }); err != nil {
		return err
	}
	if f.writeAheadLog, err = openWAL(f.dir, layout.raftSegmentSize(), f.witness, logger); err != nil {
		return errors.Join(err, f.witness.close())
	}
	if err := catchPanic(f.examine); err != nil {
		return errors.Join(err, f.Close())
	}
	return nil
}

// Close closes the log and the witness.
func (f *raftFiles) Close() error { return errors.Join(f.writeAheadLog.Close(), f.witness.close()) }

func (f *raftFiles) explain(err error) error {
	if errors.Is(err, rocketstore.ErrDiskFull) || errors.Is(err, errNewer) {
		return fmt.Errorf("%s: %w", f.dir, err)
	}
	return fmt.Errorf("%s: %w; %s", f.dir, err, rejoinAdvice)
}

// lastSnapshot describes the newest snapshot. Its index is 0 if there is none.
func (f *raftFiles) lastSnapshot() (*raft.SnapshotMeta, error) {
	list, err := f.snapshots.List()
	if err != nil || len(list) == 0 {
		return &raft.SnapshotMeta{}, err
	}
	return list[0], nil
}

// lastState returns the state in the newest snapshot, or an empty one.
func (f *raftFiles) lastState() (*state, error) {
	meta, err := f.lastSnapshot()
	if err != nil || meta.Index == 0 {
		return newState(), err
	}
	_, r, err := f.snapshots.Open(meta.ID)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", meta.ID, err)
	}
	s, err := readState(r)
	return s, errors.Join(err, r.Close())
}

// IsMonotonic keeps raft from deleting the whole log after it has installed a snapshot. alignLog deletes it if necessary.
func (f *raftFiles) IsMonotonic() bool { return false }

// alignLog replaces a log that does not hold the last snapshot's entry, and returns the index of that entry.
//
// The new log begins with a stand-in for it, because a follower looks for a call's previous entry only in its log. A leader
// never sends the stand-in, because it lacks the entry before that.
func (f *raftFiles) alignLog() (uint64, error) {
	snap, err := f.lastSnapshot()
	if err != nil || snap.Index == 0 {
		return 0, err
	}
	if first, err := f.FirstIndex(); err != nil || first > snap.Index {
		return snap.Index, err // scan finds a gap
	}
	var l raft.Log
	if err := f.read(snap.Index, &l); !errors.Is(err, raft.ErrLogNotFound) && (err != nil || l.Term == snap.Term) {
		return snap.Index, err
	}
	last, err := f.LastIndex()
	if err == nil {
		err = f.cache.DeleteRange(0, last)
	}
	if err != nil {
		return 0, err
	}
	return snap.Index, f.StoreLogs([]*raft.Log{{Index: snap.Index, Term: snap.Term, Type: raft.LogNoop}})
}

// scan calls use with each entry after the last snapshot.
func (f *raftFiles) scan(use func(*raft.Log) error) error {
	covered, err := f.alignLog()
	if err != nil {
		return err
	}
	last, err := f.LastIndex()
	if err != nil {
		return err
	}
	var l raft.Log
	for i := covered + 1; i <= last; i++ {
		if err = f.read(i, &l); err == nil {
			err = use(&l)
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}
	return nil
}

// read reads and checks an entry. raft-wal itself checks only its last write.
func (f *raftFiles) read(index uint64, l *raft.Log) error {
	if err := catchPanic(func() error { return f.WAL.GetLog(index, l) }); err != nil {
		return err
	}
	return checkLog(l, index)
}

// GetLog implements raft.LogStore. For a damaged entry it stops the member, which then sends and applies nothing more.
func (f *raftFiles) GetLog(index uint64, l *raft.Log) error {
	err := f.read(index, l)
	if err == nil {
		return nil
	}
	if first, _ := f.FirstIndex(); errors.Is(err, raft.ErrLogNotFound) || index < first {
		return raft.ErrLogNotFound
	}
	f.fail(f.explain(fmt.Errorf("entry %d: %w", index, err)))
	*l = raft.Log{Index: index, Type: raft.LogNoop}
	return nil
}

// StoreLogs implements raft.LogStore.
func (f *raftFiles) StoreLogs(logs []*raft.Log) error {
	var last position
	var end int64
	for _, l := range logs {
		l.Extensions = headerSum(l)
		last, end = position{l.Term, l.Index}, max(end, logEndAfter(l))
	}
	err := catchPanic(func() error { return f.writeAheadLog.StoreLogs(logs) })
	if err == nil {
		err = f.witness.note(func(t *testimony) {
			if t.Last.before(last) {
				t.Last, t.LogEnd = last, cmp.Or(end, t.LogEnd)
			}
		})
	}
	if err != nil {
		f.fail(fmt.Errorf("write raft's log: %w", err))
	}
	return err
}

// DeleteRange implements raft.LogStore. If it deletes the newest entries it tells the witness first, because that is no loss.
func (f *raftFiles) DeleteRange(from, to uint64) error {
	last, err := f.LastIndex()
	if err == nil && to >= last && !f.witness.says().Doubt {
		err = f.witness.noteDurably(func(t *testimony) { t.Last, t.LogEnd = f.positionOf(max(from, 1)-1), 0 })
	}
	if err != nil {
		return err
	}
	return catchPanic(func() error { return f.writeAheadLog.DeleteRange(from, to) })
}

// Set implements raft.StableStore. It hides a failure, on which raft would panic. That is safe, because a stopped
// member sends nothing more.
func (f *raftFiles) Set(key, value []byte) error {
	if err := catchPanic(func() error { return errors.Join(f.WAL.Set(key, value), f.noteVotes()) }); err != nil {
		f.fail(f.explain(fmt.Errorf("write raft's term and vote: %w", err)))
	}
	return nil
}

// SetUint64 implements raft.StableStore, with the encoding of raft-wal.
func (f *raftFiles) SetUint64(key []byte, value uint64) error {
	return f.Set(key, binary.LittleEndian.AppendUint64(nil, value))
}
