package reserve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Use says how much of the reserve some work may take. Each kind leaves enough for the next.
type Use uint8

// The uses.
const (
	None       Use = iota
	Completing     // deliveries, acknowledgements and ends of transactions: half
	Freeing        // the same for a record of the oldest segment, and kept files: three quarters
	Removal        // trims and deletions of topics: seven eighths
	Unblocking     // the same for a compacted topic, whose copies can hold back all other deletions: all but one piece
	State          // derived files and saved state: all
)

// pieces is the number of parts in which the reserve is given up.
const pieces = 16

// leaves returns the pieces that a use must not take.
func (u Use) leaves() int64 { return [...]int64{pieces, pieces / 2, pieces / 4, pieces / 8, 1, 0}[u] }

// Reserve is the reserve of one store. The nil value has no space, and admits all puts.
type Reserve struct {
	fsys   mappedfile.FS
	log    *mappedfile.Queue
	most   int64 // see SizeFor
	logger *slog.Logger

	whole   atomic.Bool             // the file has all its blocks
	short   atomic.Bool             // it lacks some because the disk is full
	refusal atomic.Pointer[refusal] // of the last put that found the disk full
	size    atomic.Int64            // of the whole reserve; stored under mu
	grownAt atomic.Int64            // the end of the log when Grow last looked, in its steps
	retryAt atomic.Int64            // after a failure other than a full disk: the end of the log for the next try; otherwise 0
	filled  chan struct{}           // capacity 1

	mu     sync.Mutex
	have   int64         // bytes of the file
	users  int           // calls of Do that have begun to take pieces
	unused chan struct{} // closed when the last of them ends
	wanted bool          // Admit was called, or the file was there
}

// refusal is the error of a put, with the end of the log at that time.
type refusal struct {
	err error
	end int64
}

// Open finds the reserve of a store. [Reserve.Admit] creates it. On a small disk, or for a short log, it is less than size.
func Open(fsys mappedfile.FS, log *mappedfile.Queue, size int64, logger *slog.Logger) *Reserve {
	if u, err := mappedfile.DiskUsage(fsys); err == nil {
		size = min(size, max(1, u.Total/16/least)*least)
	}
	r := &Reserve{fsys: fsys, log: log, most: size, logger: logger, filled: make(chan struct{}, 1)}
	entries, _ := fsys.ReadDir(".") // Admit allocates what is not found
	for _, e := range entries {
		if e.Name() != layout.Reserve {
			continue
		}
		if info, err := e.Info(); err == nil {
			r.have, r.wanted = min(info.Size(), size), true
			if fileinfo.EntryBlocks(e) < r.have { // a copy has left holes
				r.have = 0
			}
		}
	}
	r.size.Store(max(r.suitableSize(), (r.have+least-1)/least*least))
	r.whole.Store(r.have == r.Size())
	return r
}

// Filled is signalled when the disk turns out to be full.
func (r *Reserve) Filled() <-chan struct{} { return r.filled }

var errShort = fmt.Errorf("puts are refused, because the disk has no room for the store's reserve: %w", syscall.ENOSPC)

// Admit returns nil if an ordinary put may go ahead. It first makes the reserve whole.
func (r *Reserve) Admit() error {
	if r == nil {
		return nil
	}
	if r.whole.Load() && !r.retryDue() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wanted = true
	r.awaitUsers()
	r.makeWhole()
	if r.short.Load() {
		return errShort
	}
	return nil
}

// retryDue reports whether the log has grown since the file failed. Puts may fill the disk before the next Check.
func (r *Reserve) retryDue() bool {
	at := r.retryAt.Load()
	return at > 0 && r.log.Written() >= at
}

// longestWait limits how long a put waits for those who use the reserve, because the disk may hang.
const longestWait = 100 * time.Millisecond

// awaitUsers lets running work finish, so that a put is not refused although there is room again. It releases mu meanwhile.
func (r *Reserve) awaitUsers() {
	if r.users == 0 {
		return
	}
	unused := r.unused
	r.mu.Unlock()
	defer r.mu.Lock()
	wait.Until(context.Background(), unused, longestWait)
}

// Allow returns nil if a write that may use the reserve may go ahead. Room that has become free goes to the reserve first.
//
// A record that fits into the log still needs room in derived files. So [Completing] work stops once its share is gone.
func (r *Reserve) Allow(u Use) error {
	if r == nil || r.whole.Load() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.wanted || r.users > 0 {
		return nil
	}
	whole := r.makeWhole()
	if !whole && u == Completing && r.leftFor(u) < 0 {
		return errSpent
	}
	return nil
}

var errSpent = fmt.Errorf("the disk is full, and the rest of the store's reserve is kept for making room: %w", syscall.ENOSPC)

// makeWhole is refill that also gives up the log's next segment.
func (r *Reserve) makeWhole() bool {
	if whole := r.refill(); whole || r.users > 0 {
		return whole
	}
	return r.dropAhead() && r.refill()
}

// Err returns why puts find no room, or nil. It never waits for the disk.
func (r *Reserve) Err() error {
	if r == nil {
		return nil
	}
	if r.short.Load() {
		return errShort
	}
	return r.Refusal()
}

// Refusal returns the error of the last write, if that has found the disk full.
func (r *Reserve) Refusal() error {
	if r == nil {
		return nil
	}
	if last := r.refusal.Load(); last != nil && last.end == r.log.Written() {
		return last.err
	}
	return nil
}

// Refused records the error of a write, if that shows a full disk. It returns the error.
func (r *Reserve) Refused(err error) error {
	if r != nil && errors.Is(err, syscall.ENOSPC) {
		known := r.Err() != nil
		r.refusal.Store(&refusal{err, r.log.Written()})
		if !known { // in this order, so that retention sees it
			wait.Signal(r.filled)
		}
	}
	return err
}

// Do calls f. While that finds the disk full, Do gives up a piece of the reserve and calls it again. Afterwards it takes back what
// f has not used. If f calls Do itself, the share of that call binds.
func (r *Reserve) Do(u Use, f func() error) error { return r.Retry(u, f(), f) }

// Retry is Do after a first call that has returned err.
func (r *Reserve) Retry(u Use, err error, f func() error) error {
	if r == nil || u == None || !needsRoom(err) {
		return err
	}
	r.mu.Lock()
	r.users++
	if r.users == 1 {
		r.unused = make(chan struct{})
	}
	r.log.SetScarce(true)
	r.mu.Unlock()
	for err = f(); needsRoom(err) && r.release(u); {
		err = f()
	}
	if needsRoom(err) {
		err = spentError{err}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.users--
	if r.users > 0 {
		return err
	}
	close(r.unused)
	if r.wanted {
		r.refill()
	} else {
		r.log.SetScarce(false)
	}
	return err
}

// spentError is the error of work that has had its share.
type spentError struct{ error }

func (e spentError) Unwrap() error { return e.error }

func needsRoom(err error) bool {
	if !errors.Is(err, syscall.ENOSPC) {
		return false
	}
	_, spent := errors.AsType[spentError](err)
	return !spent
}

// GiveUp frees the whole reserve, for an opening that has failed without it.
func (r *Reserve) GiveUp() {
	r.log.SetScarce(true)
	for r.release(State) {
	}
}

// release frees one piece, or else the log's next segment. It reports whether there is more room now.
func (r *Reserve) release(u Use) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	piece := r.Size() / pieces
	left := max(r.have-piece, u.leaves()*piece)
	if left >= r.have {
		return r.dropAhead()
	}
	r.whole.Store(false)
	r.setShort(true)
	err := r.withFile(0, func(f mappedfile.File) error { return f.Truncate(left) })
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		r.have = left
	}
	return r.have == left
}

func (r *Reserve) dropAhead() bool {
	dropped, err := r.log.DropAhead()
	if dropped {
		r.logger.Info("the disk is full; removing the preallocated segment", "err", err)
	}
	return dropped
}

// refill allocates as much as it can, unless the pieces are in use. It reports whether the reserve is whole.
func (r *Reserve) refill() bool {
	if r.users > 0 {
		return r.whole.Load()
	}
	var err error
	if r.have < r.Size() {
		err = r.withFile(os.O_CREATE, r.allocate)
	}
	short := errors.Is(err, syscall.ENOSPC)
	if err == nil || short {
		r.retryAt.Store(0)
	} else if r.retryAt.Swap(r.log.Written()+r.Size()/pieces) == 0 { // no reason to refuse puts
		r.logger.Warn("the reserve for a full disk is not complete", "file", layout.Reserve, "err", err)
	}
	r.log.SetScarce(short)
	r.setShort(short)
	r.whole.Store(!short)
	return !short
}

func (r *Reserve) allocate(f mappedfile.File) (err error) {
	if f.Allocate(r.have, r.Size()-r.have) == nil {
		r.have = r.Size()
	}
	for err == nil && r.have < r.Size() {
		n := min(r.Size()/pieces, r.Size()-r.have)
		if err = f.Allocate(r.have, n); err == nil {
			r.have += n
		}
	}
	return err
}

func (r *Reserve) setShort(short bool) {
	if r.short.Swap(short) != short && short {
		wait.Signal(r.filled)
	}
}

func (r *Reserve) withFile(flag int, use func(mappedfile.File) error) error {
	f, err := r.fsys.OpenFile(layout.Reserve, os.O_RDWR|flag, 0o640)
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}

// Check tests whether a full disk has room again, so that Err recovers without a put.
func (r *Reserve) Check() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.wanted || r.users > 0 || !r.refill() {
		return
	}
	last := r.refusal.Load()
	if last == nil {
		return
	}
	logHasGrown := last.end != r.log.Written()
	if logHasGrown || r.logHasRoom() {
		r.refusal.CompareAndSwap(last, nil)
	}
}

// logHasRoom reports whether the disk has room for the log's next step.
func (r *Reserve) logHasRoom() bool {
	need := min(r.Size()/2, r.log.SegmentSize())
	if r.log.Remaining() == r.log.SegmentSize() {
		need = max(need, r.log.FirstBlocks())
	}
	if u, err := mappedfile.FolderUsage(r.fsys, layout.CommitLog); err == nil {
		return u.Total-u.Used >= need
	}
	probe := func(f mappedfile.File) error {
		err := f.Allocate(r.have, need)
		return errors.Join(err, f.Truncate(r.have)) // a failed allocation may have taken some blocks too
	}
	return r.withFile(0, probe) == nil
}
