package replicated

import (
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// writeAheadLog is raft-wal with workarounds for four faults of its version 0.4.0. The methods in this file name them.
type writeAheadLog struct {
	*wal.WAL
	meta    *walMeta
	writing sync.Mutex
}

func openWAL(dir string, segmentSize int64, logger hclog.Logger) (*writeAheadLog, error) {
	meta := &walMeta{files: walFiles{segment.NewFiler(dir, walfs.New()), dir}}
	w, err := wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentFiler(meta.files), wal.WithSegmentSize(int(segmentSize)), wal.WithLogger(logger))
	if err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	return &writeAheadLog{WAL: w, meta: meta}, nil
}

// Close also closes the database, which raft-wal leaves open and locked.
func (w *writeAheadLog) Close() error { return errors.Join(w.WAL.Close(), w.meta.Close()) }

func (w *writeAheadLog) StoreLogs(logs []*raft.Log) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	return w.WAL.StoreLogs(logs)
}

// DeleteRange waits for a pending change of segment, which would otherwise seal the wrong file. Only an append can wait
// for that, so DeleteRange makes one that is refused.
func (w *writeAheadLog) DeleteRange(from, to uint64) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	last, err := w.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	_ = w.WAL.StoreLogs([]*raft.Log{{Index: last}})
	return w.WAL.DeleteRange(from, to)
}

type walFiles struct {
	*segment.Filer
	dir string
}

// Open scans a sealed segment that has no index. raft-wal leaves one when it cuts its tail, and cannot read it again.
func (f walFiles) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 {
		return f.RecoverTail(info)
	}
	return f.Filer.Open(info)
}

type walMeta struct {
	metadb.BoltMetaDB
	files walFiles
}

// Load completes a change of segment that a stop has interrupted. raft-wal would refuse all further appends.
func (m *walMeta) Load(dir string) (types.PersistentState, error) {
	s, err := m.BoltMetaDB.Load(dir)
	err = errors.Join(err, giveRaftFiles(dir))
	if err != nil || len(s.Segments) == 0 {
		return s, err
	}
	tail := &s.Segments[len(s.Segments)-1]
	w, err := m.files.RecoverTail(*tail)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil // raft-wal creates it
	} else if err != nil {
		return s, err
	}
	last := w.LastIndex()
	sealed, _, err := w.Sealed()
	if err := errors.Join(err, w.Close()); err != nil || !sealed {
		return s, err
	}
	if last == 0 { // its only write is torn
		return s, m.files.Delete(tail.BaseIndex, tail.ID)
	}
	next := *tail
	next.ID, next.BaseIndex, next.MinIndex = s.NextSegmentID, last+1, last+1
	tail.SealTime, tail.MaxIndex = time.Now(), last
	s.Segments, s.NextSegmentID = append(s.Segments, next), s.NextSegmentID+1
	return s, m.CommitState(s)
}
