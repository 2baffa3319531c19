package raftdir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Position names an entry of raft's log.
type Position struct{ Term, Index uint64 }

// Before orders positions as raft does in an election.
func (p Position) Before(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// Later returns the later of two positions.
func Later(p, q Position) Position {
	if p.Before(q) {
		return q
	}
	return p
}

// Testimony is the content of the witness file: a CRC-32C, and then these fields, big-endian.
type Testimony struct {
	Last   Position // the newest entry that the member has acknowledged
	LogEnd int64    // end of the commit log after that entry; 0 if unknown
	Term   uint64   // raft's current term
	Votes  uint32   // checksum of the term and the last vote
	Boot   uint32   // checksum of the kernel's boot id; 0 if unknown
	Doubt  bool     // raft's log may lack entries that the member has acknowledged
}

// Encode returns the bytes of the witness file.
func (t *Testimony) Encode() []byte {
	b, _ := binary.Append(make([]byte, 4), binary.BigEndian, t) // all fields have a fixed size
	binary.BigEndian.PutUint32(b, checksum(b[4:]))
	return b
}

// decodeTestimony returns the zero value and false unless b is intact.
func decodeTestimony(b []byte) (t Testimony, ok bool) {
	if _, err := binary.Decode(b[min(4, len(b)):], binary.BigEndian, &t); err != nil || !bytes.Equal(b, t.Encode()) {
		return Testimony{}, false
	}
	return t, true
}

const witnessFile = layout.Witness

// witness keeps a second record of what raft's files must hold, because raft-wal takes a damaged log for a shorter one.
//
// It is written before each acknowledgement, but synced in the background: a second sync would halve the group's speed.
// So it is exact after a kill, and may lag a little after a power cut.
type witness struct {
	file     mappedfile.File
	boot     uint32
	now      atomic.Pointer[Testimony]
	unsynced atomic.Bool
	writing  sync.Mutex
}

// openWitness creates the file if it is missing, as in the directory of an older release.
func openWitness(fsys mappedfile.FS) (*witness, error) {
	file, err := fsys.OpenFile(witnessFile, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, err
	}
	b := new(Testimony).Encode()
	n, err := file.ReadAt(b, 0)
	if errors.Is(err, io.EOF) {
		err = fsys.SyncDir(Name)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	t, intact := decodeTestimony(b[:n])
	damaged := n > 0 && !intact
	t.Doubt = t.Doubt || damaged
	w := &witness{file: file, boot: checksum([]byte(mappedfile.BootID(fsys)))}
	w.now.Store(&t)
	return w, nil
}

// says returns the testimony. It never waits for the disk.
func (w *witness) says() Testimony { return *w.now.Load() }

// vouchesFor reports whether the member has surely acknowledged no entry after index.
func (w *witness) vouchesFor(index uint64) bool {
	t := w.says()
	return t.Boot != 0 && t.Boot == w.boot && t.Last.Index == index
}

// update changes the testimony.
func (w *witness) update(change func(*Testimony)) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	t := w.says()
	change(&t)
	t.Boot = w.boot
	if _, err := w.file.WriteAt(t.Encode(), 0); err != nil {
		return fmt.Errorf("write %s: %w", witnessFile, err)
	}
	w.now.Store(&t)
	w.unsynced.Store(true)
	return nil
}

// updateDurably is update with a sync.
func (w *witness) updateDurably(change func(*Testimony)) error {
	if err := w.update(change); err != nil {
		return err
	}
	return w.file.Sync()
}

// doubt records that entries may be lost. The member is known to have had those up to a position, which may be zero.
func (w *witness) doubt(had Position) error {
	return w.updateDurably(func(t *Testimony) { t.Doubt, t.Last = true, Later(t.Last, had) })
}

func (w *witness) sync() error {
	if w.unsynced.Swap(false) {
		return w.file.Sync()
	}
	return nil
}

func (w *witness) close() error { return errors.Join(w.sync(), w.file.Close()) }
