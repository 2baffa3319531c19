// Package keyindex finds the newest queue offset of a key in a compacted queue, with little memory. It can also find all records
// that have a [Word].
//
// An index is a few runs. A run is an immutable file that covers a range of queue offsets, sorted by the hash of the key.
// It holds no positions, so it stays true when a round rewrites the log. All runs derive from the log and may be deleted.
package keyindex

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"
	"path"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Hash stands for a key. It is half of a SHA-256, because a collision would delete a message and producers choose the keys.
type Hash struct{ high, low uint64 }

// HashOf returns the hash of a key.
func HashOf(key []byte) Hash {
	sum := sha256.Sum256(key)
	return decodeHash(sum[:])
}

func decodeHash(b []byte) Hash {
	return Hash{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

func (h Hash) appendTo(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, h.high), h.low)
}

func (h Hash) compare(other Hash) int {
	if h.high != other.high {
		return cmp.Compare(h.high, other.high)
	}
	return cmp.Compare(h.low, other.low)
}

// Span says which records a run covers.
type Span struct {
	From, To int64 // queue offsets
	Witness  int64 // tells the last record from another one at that offset
}

// Index is the runs in one folder. Find, WithAny and End may be called at any time, the other methods by one goroutine at a time.
type Index struct {
	fsys     mappedfile.FS
	dir      string
	readOnly bool

	mu   sync.Mutex
	runs []*Run // by To; each begins at or before the end of the one before
	page []byte
}

// New returns an empty index.
func New(fsys mappedfile.FS, dir string, readOnly bool) *Index {
	return &Index{fsys: fsys, dir: dir, readOnly: readOnly}
}

// Load opens the sound runs that still describe the log, and removes the others.
func (x *Index) Load(describes func(Span) bool) error {
	entries, _ := x.fsys.ReadDir(x.dir) // the index is then built again
	var runs []*Run
	end := int64(0)
	for _, e := range entries {
		if _, ok := mappedfile.ParseSegmentName(e.Name()); !ok || !e.Type().IsRegular() {
			continue
		}
		r, err := openRun(x.fsys, path.Join(x.dir, e.Name()))
		if err == nil && r.From <= end && r.To > end && describes(r.Span) {
			runs, end = append(runs, r), r.To
		} else if err == nil {
			r.close()
		}
	}
	return x.replace(runs)
}

// End returns the queue offset below which the index knows all records.
func (x *Index) End() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.runs) == 0 {
		return 0
	}
	return x.runs[len(x.runs)-1].To
}

// Find returns the last queue offset of a key, or -1. A round or a trim may have removed that record since.
func (x *Index) Find(h Hash) (int64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range slices.Backward(x.runs) {
		if at, err := r.find(h, &x.page); at >= 0 || err != nil || r.From == 0 { // such a run leaves deleted keys out
			return at, err
		}
	}
	return -1, nil
}

// Add takes a result of [Builder.Finish], and drops the runs that it covers.
func (x *Index) Add(r *Run) error {
	name := path.Join(x.dir, mappedfile.SegmentName(r.To))
	r.close()
	x.mu.Lock()
	runs := slices.DeleteFunc(slices.Clone(x.runs), func(old *Run) bool { return old.To > r.From && old.To <= r.To })
	x.setRuns(runs) // one of the dropped runs may have the name, and Windows replaces no open file
	err := x.fsys.Rename(r.name, name)
	if err == nil {
		r, err = openRun(x.fsys, name)
	}
	if err == nil {
		x.runs = append(x.runs, r)
		slices.SortFunc(x.runs, func(a, b *Run) int { return cmp.Compare(a.To, b.To) })
	} else {
		x.setRuns(nil)
	}
	x.mu.Unlock()
	return errors.Join(err, x.replace(x.runs)) // after a failure there are no runs, and all files go
}

// Truncate durably drops the runs that reach past a queue offset.
func (x *Index) Truncate(at int64) error {
	return x.replace(slices.DeleteFunc(slices.Clone(x.runs), func(r *Run) bool { return r.To > at }))
}

// Close closes the files.
func (x *Index) Close() {
	x.readOnly = true
	_ = x.replace(nil) // it removes nothing
}

// setRuns closes the runs that go. The caller holds mu.
func (x *Index) setRuns(runs []*Run) {
	for _, r := range x.runs {
		if !slices.Contains(runs, r) {
			r.close()
		}
	}
	x.runs = runs
}

// replace sets the runs, and removes all other files.
func (x *Index) replace(runs []*Run) error {
	x.mu.Lock()
	x.setRuns(runs)
	x.mu.Unlock()
	if x.readOnly {
		return nil
	}
	entries, err := x.fsys.ReadDir(x.dir)
	entries = slices.DeleteFunc(entries, fs.DirEntry.IsDir)
	onlyRuns := err == nil && len(entries) == len(runs)
	if onlyRuns || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if name := path.Join(x.dir, e.Name()); !slices.ContainsFunc(runs, func(r *Run) bool { return r.name == name }) {
			err = errors.Join(err, x.fsys.Remove(name))
		}
	}
	return errors.Join(err, x.fsys.SyncDir(x.dir)) // also for the removals that have succeeded
}
