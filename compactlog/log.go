package compactlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Log is the compaction log of one queue. Its methods may be called from many goroutines, but Rewrite, Truncate, Remove and
// Discard must not overlap.
type Log struct {
	dir                      *Dir
	name                     Name
	logDir, unitDir, scratch string
	files                    openFiles

	writing    sync.Mutex // taken before mu
	pending    pending
	synced     int64 // queue offset
	hasFolders bool
	dropped    error // why appended records are gone, until the appender has heard of it

	mu       sync.RWMutex // a change of these fields also needs writing
	pairs    []*pair      // only the newest may be empty
	covered  int64
	limit    int64 // queue offset at which a read-only log was truncated
	rewrites int
	notices  []Notice
	stamp    string
	failure  error // the files must be loaded again, or the log is closed
}

// File describes a pair of files.
type File struct {
	Log, Units string // paths in the store
	Start      int64  // position of the first record
	Bytes      int64  // of all records
	Records    int
	First, End int64 // queue offsets of the first record and after the last
	Full       bool  // it has an end mark, unlike the newest pair and the last one that a round wrote
}

// Open opens the log of a queue, which may have no files yet. It reads all queue files.
func (d *Dir) Open(n Name) (*Log, error) {
	if n.QueueID < 0 || strings.Trim(n.Topic, ".") == "" || strings.ContainsAny(n.Topic, `/\`) {
		return nil, fmt.Errorf("%q cannot be the folder of a queue", n)
	}
	l := d.New(n)
	err := l.load()
	if err == nil && !d.readOnly {
		l.hasFolders = false
		err = safefile.RemoveAll(d.fsys, l.scratch)
	}
	if err := errors.Join(err, l.files.closeAll()); err != nil {
		return nil, err
	}
	return l, nil
}

// New is Open for a valid name that has no files. It does not touch the disk.
func (d *Dir) New(n Name) *Log {
	return d.newLog(n, path.Join(LogRoot, n.String()), path.Join(UnitRoot, n.String()), path.Join(OwnRoot, n.String(), "new"))
}

func (d *Dir) newLog(n Name, logDir, unitDir, scratch string) *Log {
	return &Log{
		dir: d, name: n, logDir: logDir, unitDir: unitDir, scratch: scratch, limit: math.MaxInt64,
		files: openFiles{dir: d, kept: map[string]mappedfile.File{}},
	}
}

func (l *Log) newPair(start int64) *pair {
	return &pair{Log: fileName(l.logDir, start), Units: fileName(l.unitDir, start), Start: start}
}

// exclusively calls f with both locks.
func (l *Log) exclusively(f func() error) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	return f()
}

// filled returns the pairs that have records.
func (l *Log) filled() []*pair {
	if p := l.newest(); p != nil && p.Records == 0 {
		return l.pairs[:len(l.pairs)-1]
	}
	return l.pairs
}

func (l *Log) newest() *pair {
	if len(l.pairs) == 0 {
		return nil
	}
	return l.pairs[len(l.pairs)-1]
}

func (l *Log) end() int64 {
	if pairs := l.filled(); len(pairs) > 0 {
		return min(l.limit, pairs[len(pairs)-1].End)
	}
	return 0
}

// Bounds returns the queue offsets of the first record and after the last one. Both are 0 in an empty log.
func (l *Log) Bounds() (first, end int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if end = l.end(); end == 0 || end <= l.pairs[0].First {
		return 0, 0
	}
	return l.pairs[0].First, end
}

// Covered returns the queue offset below which rounds have compacted the log.
func (l *Log) Covered() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.covered
}

// Files returns the pairs of files that have records, oldest first.
func (l *Log) Files() (files []File) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, p := range l.filled() {
		files = append(files, p.File)
	}
	return files
}

// Notices returns what opening has found.
func (l *Log) Notices() []Notice {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.notices
}

// Rewrites returns a number that rises when files are replaced. A copy of the log must then start again: it may have a
// value whose deletion is gone by now. A read-only log notices that when it reads such a file.
func (l *Log) Rewrites() int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.rewrites
}

// Rest closes the open files. The next use opens them again.
func (l *Log) Rest() error { return l.exclusively(l.files.closeAll) }

// Close ends the use of the log. It neither flushes nor syncs.
func (l *Log) Close() error {
	return l.exclusively(func() error {
		l.failure = mappedfile.ErrClosed
		return l.files.closeAll()
	})
}

// reload reads the files again after they have changed, or after a change has failed halfway. The caller holds writing.
func (l *Log) reload() error {
	if errors.Is(l.failure, mappedfile.ErrClosed) {
		return l.failure
	}
	if l.failure == nil {
		if err := l.flush(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rewrites++
	had, whole := l.records(), l.failure == nil && !l.dir.readOnly
	err := l.load()
	if lost := had - l.records(); err == nil && whole && lost > 0 {
		l.notice(l.logDir, true, "has lost %d records while it was open", lost)
	}
	return err
}

func (l *Log) records() (n int) {
	for _, p := range l.pairs {
		n += p.Records
	}
	return n
}

// change calls f with the lock of the writer.
func (l *Log) change(f func() error) (err error) {
	l.writing.Lock()
	defer l.writing.Unlock()
	if l.failure != nil {
		err = l.reload()
	}
	if err != nil || l.dir.readOnly {
		return cmp.Or(err, mappedfile.ErrReadOnly)
	}
	return f()
}
