package raftdir

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Name is the folder's name in the store directory.
const Name = layout.Raft

// Dir holds raft's log, votes and snapshots. It stops the member when they fail, where raft would retry or panic.
// It implements raft.LogStore and raft.StableStore.
type Dir struct {
	*writeAheadLog
	Snapshots Snapshots
	Cache     *raft.LogCache // the log as raft uses it

	opts    Options
	witness *witness
}

// Open opens the existing folder of the store fsys. It removes damaged entries, and records a doubt if any are lost.
// The caller may close fsys afterwards.
func Open(fsys mappedfile.FS, o Options) (*Dir, error) {
	if err := checkDatabase(filepath.Join(o.Path, metadb.FileName)); err != nil {
		return nil, err
	}
	return open(fsys, o)
}

// Create is like [Open], but first replaces the folder by an empty one.
func Create(fsys mappedfile.FS, o Options) (*Dir, error) {
	if err := volume.RemoveAll(o.Path); err != nil {
		return nil, err
	}
	if err := volume.OwnerOfStore(filepath.Dir(o.Path)).MkdirAll(o.Path, 0o750); err != nil {
		return nil, err
	}
	return open(fsys, o)
}

func open(fsys mappedfile.FS, o Options) (d *Dir, err error) {
	d = &Dir{opts: o}
	if d.Cache, err = raft.NewLogCache(o.CachedEntries, d); err != nil {
		return nil, err
	}
	if d.Snapshots, err = OpenSnapshots(o.Path, o.Logger); err != nil {
		return nil, err
	}
	if d.witness, err = openWitness(fsys); err != nil {
		return nil, err
	}
	if d.writeAheadLog, err = openWAL(o.Path, o.SegmentSize, d.witness, o.Logger); err != nil {
		return nil, errors.Join(err, d.witness.close())
	}
	if err := catchPanic(d.examine); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// checkDatabase refuses a missing or cut database. The member would start without its votes, or crash.
func checkDatabase(name string) error {
	const leastSize = 32 << 10
	info, err := os.Stat(name)
	if err == nil && info.Size() < leastSize {
		return fmt.Errorf("%s is cut short", metadb.FileName)
	}
	return err
}

// CheckPresent fails if raft's folder was removed under the member, which would forget what it acknowledges from then on.
func (d *Dir) CheckPresent() error {
	if _, err := os.Stat(filepath.Join(d.opts.Path, metadb.FileName)); errors.Is(err, os.ErrNotExist) {
		return d.opts.Explain(fmt.Errorf("removed while the member runs: %w", err))
	}
	return nil
}

// Close closes the log and the witness.
func (d *Dir) Close() error { return errors.Join(d.writeAheadLog.Close(), d.witness.close()) }

// Testimony returns what the member has acknowledged. It never waits for the disk.
func (d *Dir) Testimony() Testimony { return d.witness.says() }

// SetDoubt durably records whether the log may lack entries that the member has acknowledged.
func (d *Dir) SetDoubt(doubt bool) error {
	return d.witness.updateDurably(func(t *Testimony) { t.Doubt = doubt })
}

// SyncWitness makes the testimony durable. Call it regularly: StoreLogs and Set do not.
func (d *Dir) SyncWitness() error { return d.witness.sync() }

// IsMonotonic keeps raft from deleting the whole log after it has installed a snapshot. AlignLog deletes it if necessary.
func (d *Dir) IsMonotonic() bool { return false }

// AlignLog replaces a log that does not hold the last snapshot's entry, and returns the index of that entry.
//
// The new log begins with a stand-in for it, because a follower looks for a call's previous entry only in its log. A leader
// never sends the stand-in, because it lacks the entry before that.
func (d *Dir) AlignLog() (uint64, error) {
	snap, err := d.Snapshots.Last()
	if err != nil || snap.Index == 0 {
		return 0, err
	}
	if first, err := d.FirstIndex(); err != nil || first > snap.Index {
		return snap.Index, err // Scan finds a gap
	}
	var l raft.Log
	err = d.read(snap.Index, &l)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return snap.Index, err
	}
	aligned := err == nil && l.Term == snap.Term
	if aligned {
		return snap.Index, nil
	}
	last, err := d.LastIndex()
	if err == nil {
		err = d.Cache.DeleteRange(0, last)
	}
	if err != nil {
		return 0, err
	}
	return snap.Index, d.StoreLogs([]*raft.Log{{Index: snap.Index, Term: snap.Term, Type: raft.LogNoop}})
}

// Scan calls use with each entry after the last snapshot.
func (d *Dir) Scan(use func(*raft.Log) error) error {
	covered, err := d.AlignLog()
	if err != nil {
		return err
	}
	last, err := d.LastIndex()
	if err != nil {
		return err
	}
	var l raft.Log
	for i := covered + 1; i <= last; i++ {
		if err = d.read(i, &l); err == nil {
			err = use(&l)
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}
	return nil
}

// read reads and checks an entry. raft-wal itself checks only its last write.
func (d *Dir) read(index uint64, l *raft.Log) error {
	if err := catchPanic(func() error { return d.writeAheadLog.GetLog(index, l) }); err != nil {
		return err
	}
	return d.checkLog(l, index)
}

// GetLog implements raft.LogStore. For a damaged entry it stops the member, which then sends and applies nothing more.
func (d *Dir) GetLog(index uint64, l *raft.Log) error {
	err := d.read(index, l)
	if err == nil {
		return nil
	}
	if first, _ := d.FirstIndex(); errors.Is(err, raft.ErrLogNotFound) || index < first {
		return raft.ErrLogNotFound
	}
	d.opts.Fail(d.opts.Explain(fmt.Errorf("entry %d: %w", index, err)))
	*l = raft.Log{Index: index, Type: raft.LogNoop}
	return nil
}

// StoreLog implements raft.LogStore.
func (d *Dir) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (d *Dir) StoreLogs(logs []*raft.Log) error {
	var last Position
	var end int64
	for _, l := range logs {
		l.Extensions = d.headerSum(l)
		last, end = Position{l.Term, l.Index}, max(end, d.opts.Commands.LogEnd(l))
	}
	err := d.writeAheadLog.StoreLogs(logs)
	if err == nil {
		err = d.witness.update(func(t *Testimony) {
			if t.Last.Before(last) {
				t.Last, t.LogEnd = last, cmp.Or(end, t.LogEnd)
			}
		})
	}
	if err != nil {
		d.opts.Fail(fmt.Errorf("write raft's log: %w", err))
	}
	return err
}

// DeleteRange implements raft.LogStore. If it deletes the newest entries it tells the witness first, because that is no loss.
func (d *Dir) DeleteRange(from, to uint64) error {
	last, err := d.LastIndex()
	if err == nil && to >= last && !d.witness.says().Doubt {
		err = d.witness.updateDurably(func(t *Testimony) { t.Last, t.LogEnd = d.positionOf(max(from, 1)-1), 0 })
	}
	if err == nil {
		err = d.writeAheadLog.DeleteRange(from, to)
	}
	if err != nil {
		d.opts.Fail(fmt.Errorf("shorten raft's log: %w", err))
	}
	return err
}

// Set implements raft.StableStore. It hides a failure, on which raft would panic. That is safe, because a stopped
// member sends nothing more.
func (d *Dir) Set(key, value []byte) error {
	err := catchPanic(func() error {
		if err := d.meta.SetStable(key, value); err != nil {
			return err // the database may be damaged, so the witness must not copy its votes
		}
		return d.trackVotes()
	})
	if err != nil {
		d.opts.Fail(d.opts.Explain(fmt.Errorf("write raft's term and vote: %w", err)))
	}
	return nil
}

// SetUint64 implements raft.StableStore.
func (d *Dir) SetUint64(key []byte, value uint64) error {
	return d.Set(key, binary.LittleEndian.AppendUint64(nil, value))
}

// Get implements raft.StableStore. A missing key has an empty value.
func (d *Dir) Get(key []byte) ([]byte, error) { return d.meta.GetStable(key) }

// GetUint64 implements raft.StableStore. A missing key has the value 0.
func (d *Dir) GetUint64(key []byte) (uint64, error) {
	value, err := d.Get(key)
	if err != nil || len(value) == 0 {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%s has %d bytes in %s, want 8", key, len(value), metadb.FileName)
	}
	return binary.LittleEndian.Uint64(value), nil
}
