package recovery

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"syscall"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// LockFile is the name of the lock file in the root of a store.
const LockFile = layout.Lock

// CheckpointSize is the length of the checkpoint file in bytes.
const CheckpointSize = 4096

// The numbers of checkpoint bytes that RocketMQ 5.3 and 5.5 use.
const checkpointFields, checkpointFields55 = 40, 48

// Checkpoint is the content of the checkpoint file. Times are store times in milliseconds. The package comment has the layout.
type Checkpoint struct {
	Physic, Logics, Index        int64
	MasterFlushed, ConfirmOffset int64
	// Dispatched is the physical offset from which RocketMQ 5.5 fills the queues after a crash, or 0. It counts only with Logics.
	Dispatched int64
}

// AppendTo appends the 40 bytes of the fields before Dispatched to b.
func (c Checkpoint) AppendTo(b []byte) []byte {
	for _, v := range []int64{c.Physic, c.Logics, c.Index, c.MasterFlushed, c.ConfirmOffset} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

// Min returns the store time up to which log and queues are known to be durable, minus the dialect's margin.
func (c Checkpoint) Min(d *dialect.Dialect) int64 {
	return max(0, min(c.Physic, c.Logics)-d.CheckpointMargin)
}

// DecodeCheckpoint decodes the content of a checkpoint file.
func DecodeCheckpoint(b []byte) (Checkpoint, error) {
	if len(b) < checkpointFields {
		return Checkpoint{}, fmt.Errorf("checkpoint has %d bytes, want %d", len(b), CheckpointSize)
	}
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[i:])) }
	c := Checkpoint{Physic: at(0), Logics: at(8), Index: at(16), MasterFlushed: at(24), ConfirmOffset: at(32)}
	if len(b) >= checkpointFields55 {
		c.Dispatched = at(40)
	}
	return c, nil
}

// ReadCheckpoint reads the checkpoint of a store. A missing or short file yields the zero value; a short file also
// sets damaged.
func ReadCheckpoint(fsys mappedfile.FS) (c Checkpoint, damaged error, err error) {
	b, err := safefile.ReadPrefix(fsys, derive.CheckpointFile, checkpointFields55)
	if b == nil || err != nil {
		return Checkpoint{}, nil, err
	}
	c, damaged = DecodeCheckpoint(b)
	if damaged != nil {
		damaged = &mappedfile.CorruptError{File: derive.CheckpointFile, Err: damaged}
	}
	return c, damaged, nil
}

// WriteCheckpoint writes the checkpoint in place and syncs it. Bytes after the known fields are preserved.
func WriteCheckpoint(fsys mappedfile.FS, c Checkpoint, perm fs.FileMode) (err error) {
	f, err := fsys.OpenFile(derive.CheckpointFile, os.O_RDWR|os.O_CREATE, perm)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size < CheckpointSize {
		if err := f.Truncate(CheckpointSize); err != nil {
			return err
		}
	}
	if c.Logics == 0 {
		c.Dispatched = 0
	}
	if _, err := f.WriteAt(binary.BigEndian.AppendUint64(c.AppendTo(nil), uint64(c.Dispatched)), 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if size == 0 {
		return fsys.SyncDir(".")
	}
	return nil
}

// checkpointer returns what decides the checkpoints of the parts, which live feeds.
func (p *Parts) checkpointer(live *Dispatcher) *derive.Checkpointer {
	return &derive.Checkpointer{Log: p.Log, Index: p.Index, Tx: (*derive.Transactions)(p.Tx), Dialect: p.Derive.Dialect, Live: live}
}

// Aborted reports whether the abort file exists.
func Aborted(fsys mappedfile.FS) (bool, error) { return safefile.Exists(fsys, layout.Abort) }

// MarkOpen durably creates the abort file. It must precede every other change to the store.
func MarkOpen(fsys mappedfile.FS, d *dialect.Dialect, perm fs.FileMode) (err error) {
	f, err := fsys.OpenFile(layout.Abort, os.O_RDWR|os.O_CREATE, perm)
	if errors.Is(err, syscall.ENOSPC) {
		if !derive.ReuseBackup(fsys, layout.Abort) {
			return fmt.Errorf(`%w; not even an empty file fits: see "df -i", and first remove one other file from that disk`, err)
		}
		f, err = fsys.OpenFile(layout.Abort, os.O_RDWR, 0)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if d.AbortHoldsPID {
		pid := strconv.Itoa(os.Getpid())
		err := f.Truncate(int64(len(pid)))
		if err == nil {
			_, err = f.WriteAt([]byte(pid), 0)
		}
		if err != nil && !errors.Is(err, syscall.ENOSPC) { // only the existence of the file matters
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return fsys.SyncDir(".")
}

// MarkClosed durably removes the abort file. It is the last step of a clean stop.
func MarkClosed(fsys mappedfile.FS) error {
	if err := fsys.Remove(layout.Abort); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(".")
}

// Fingerprint hashes the first units of the queue files and the ends of queues, index and transactions. Equal
// fingerprints mean that nothing was added or removed. It is stored in the marker and is not part of RocketMQ's
// format.
func Fingerprint(queues *consumequeue.Table, x *index.Index, tx *Transactions) uint64 {
	h := xxhash.New()
	var b []byte
	for q := range queues.All() {
		files := q.Segments()
		if len(files) == 0 {
			continue // never written, or removed by retention
		}
		_, end := q.Bounds()
		b = b[:0]
		for _, f := range files {
			if f.Start < end { // not preallocated
				b = binary.BigEndian.AppendUint64(b, uint64(f.Start))
			}
		}
		b = append(b, q.Topic()...)
		b = append(b, 0)
		b = binary.BigEndian.AppendUint32(b, uint32(q.ID()))
		b = binary.BigEndian.AppendUint64(b, uint64(end))
		if u, err := q.Peek(end - 1); err == nil { // even if its record is gone: the minimum is not known yet
			b = u.AppendTo(b)
		}
		for _, f := range files { // detects swapped files
			if u, err := q.Peek(f.Start / consumequeue.UnitSize); err == nil {
				b = u.AppendTo(b)
			}
		}
		_, _ = h.Write(b)
	}
	if x != nil {
		for _, f := range x.Files() {
			b = append(b[:0], f.Name...)
			_, _ = h.Write(f.Header.AppendTo(b))
		}
	}
	if tx != nil {
		first, next := tx.States.Bounds()
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b[:0], uint64(first)), uint64(next))
		if last, err := tx.States.Get(next - 1); err == nil {
			b = last.AppendTo(b)
		}
		first, next = tx.Redo.Bounds()
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(first)), uint64(next))
		if last, ok := tx.Redo.Last(); ok {
			b = last.AppendTo(b)
		}
		_, _ = h.Write(b)
	}
	return h.Sum64()
}

// GapsFingerprint returns a hash of the gaps between the segments of a log, or 0 without gaps. It is stored in the
// marker.
func GapsFingerprint(log *commitlog.Log) uint64 {
	var b []byte
	for _, g := range gapsOf(log) {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(g.From)), uint64(g.To))
	}
	if b == nil {
		return 0
	}
	return xxhash.Sum64(b)
}
