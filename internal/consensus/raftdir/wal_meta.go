package raftdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// walFiles opens, creates and deletes segments.
type walFiles struct {
	*segment.Filer
	dir string
}

// Open scans a sealed segment that has no index, such as one whose newest entries were deleted.
func (f walFiles) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 {
		return f.RecoverTail(info)
	}
	return f.Filer.Open(info)
}

// walMeta is the database with the list of segments, the term and the last vote.
type walMeta struct {
	metadb.BoltMetaDB
	files   walFiles
	witness *witness

	mu    sync.Mutex
	fault error // the database may still hold its locks after it
}

// use runs f, which uses the mapped database, and fails instead of panicking.
func (m *walMeta) use(f func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fault != nil {
		return m.fault
	}
	// A fault in the first two pages would keep the file locked for as long as the process lives.
	name := filepath.Join(m.files.dir, metadb.FileName)
	if info, err := os.Stat(name); err == nil && info.Size() < 2*int64(os.Getpagesize()) {
		return fmt.Errorf("damaged file: %s was cut to %d bytes", name, info.Size())
	}
	err := catchPanic(func() error { return mappedfile.Guard(name, f) })
	if errors.Is(err, mappedfile.ErrFault) {
		m.fault = err
	}
	return err
}

func (m *walMeta) CommitState(s types.PersistentState) error {
	return m.use(func() error { return m.BoltMetaDB.CommitState(s) })
}

func (m *walMeta) SetStable(key, value []byte) error {
	return m.use(func() error { return m.BoltMetaDB.SetStable(key, value) })
}

func (m *walMeta) GetStable(key []byte) (value []byte, err error) {
	err = m.use(func() (err error) { value, err = m.BoltMetaDB.GetStable(key); return err })
	return value, err
}

// Close does not wait for a database that has faulted.
func (m *walMeta) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fault == nil {
		return m.BoltMetaDB.Close()
	}
	db := m.BoltMetaDB
	m.BoltMetaDB = metadb.BoltMetaDB{}
	go func() { _ = db.Close() }()
	return nil
}

// Load begins a new segment if the last one cannot be continued.
//
// The segment may be full. Or it is torn or damaged:
// raft-wal would end the log there in silence, and might later take the old bytes for new entries.
func (m *walMeta) Load(dir string) (types.PersistentState, error) {
	s, err := m.BoltMetaDB.Load(dir)
	if e, ok := errors.AsType[*fs.PathError](err); ok && runtime.GOOS == "windows" && e.Op == "sync" && e.Path == dir {
		s, err = m.BoltMetaDB.Load(dir) // the new database is complete; Windows cannot sync its directory
	}
	err = errors.Join(err, giveToOwner(dir)) // a failed Load may have created the database too
	if err != nil || len(s.Segments) == 0 {
		return s, err
	}
	tail := &s.Segments[len(s.Segments)-1]
	w, err := m.files.RecoverTail(*tail)
	if errors.Is(err, fs.ErrNotExist) {
		return s, m.suspectLoss(tail.BaseIndex - 1) // openWAL creates it
	} else if err != nil {
		return s, err
	}
	last := max(w.LastIndex(), tail.BaseIndex-1)
	sealed, _, err := w.Sealed()
	b, readErr := os.ReadFile(filepath.Join(dir, segment.FileName(*tail)))
	if err := errors.Join(err, readErr, w.Close()); err != nil {
		return s, err
	}
	clean := len(b) >= int(tail.SizeLimit) && endsAfter(b, last+1-tail.BaseIndex)
	if !clean {
		err = m.suspectLoss(last)
	}
	canContinue := clean && !sealed
	if err != nil || canContinue {
		return s, err
	}
	next := *tail
	next.ID, next.BaseIndex, next.MinIndex = s.NextSegmentID, last+1, last+1
	tail.SealTime, tail.MaxIndex = time.Now(), last
	if last < tail.MinIndex {
		s.Segments = s.Segments[:len(s.Segments)-1] // openWAL deletes the file
	}
	s.Segments, s.NextSegmentID = append(s.Segments, next), s.NextSegmentID+1
	return s, m.CommitState(s)
}

// suspectLoss records a doubt, unless what followed the entry last was never acknowledged.
func (m *walMeta) suspectLoss(last uint64) error {
	if m.witness.vouchesFor(last) {
		return nil
	}
	return m.witness.doubt(Position{})
}

// endsAfter reports whether a segment holds only zeros after the write that completes a number of entries.
//
// Frames follow the file's header. Each has a type, three spare bytes and a length, and then a body that is padded to 8
// bytes. A write ends with a commit frame, which has no body.
func endsAfter(b []byte, entries uint64) bool {
	const fileHeader, frameHeader = 32, 8
	if entries == 0 {
		return mappedfile.AllZero(b)
	}
	for at := int64(fileHeader); at+frameHeader <= int64(len(b)); at += frameHeader {
		switch b[at] {
		case segment.FrameCommit:
			if entries == 0 {
				return mappedfile.AllZero(b[at+frameHeader:])
			}
			continue
		case segment.FrameEntry:
			entries--
		}
		at += (int64(binary.LittleEndian.Uint32(b[at+4:])) + 7) &^ 7
	}
	return false
}
