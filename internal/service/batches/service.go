package batches

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const defaultWindow = 10 * time.Minute

// Options configure a [Service].
type Options struct {
	// Window is how long ids are remembered; 0 means the default.
	Window time.Duration
	Logger *slog.Logger
}

// Service implements [service.Service]. Lock order: committing before mu.
type Service struct {
	service.Passive
	store service.Store
	opts  Options
	asked int64 // the window in the store's options, ms; 0 for the default

	named atomic.Pointer[idTrailers] // what Name has read, or nil

	// committing is held for reading during a commit. Restore waits for it, so that no test of a condition outlives a
	// change of leader.
	committing sync.RWMutex

	mu       sync.Mutex
	ids      idSet
	read     int64          // queue offset of the first trailer that ids may lack, or -1 until the first id is asked for
	ahead    map[int64]bool // queue offsets of later trailers that ids has
	latest   int64          // the highest time at which ids were freed, ms
	claimed  map[idKey]bool // ids of the commits in progress
	released sync.Cond      // on mu: claims have ended
}

// New returns the service of a store.
func New(store service.Store, o Options) *Service {
	l := &Service{store: store, opts: o, read: -1, ahead: map[int64]bool{}, claimed: map[idKey]bool{}}
	if o.Window > 0 {
		l.asked = max(1, o.Window.Milliseconds())
	}
	timeOf := func(c ages.Clock, offset, storeTime int64) int64 { return store.Reader().TimeOf(c, offset, storeTime) }
	l.ids, l.released.L = newIDSet(cmp.Or(l.asked, defaultWindow.Milliseconds()), timeOf), &l.mu
	return l
}

// Save frees the ids that have left the window, and applies trailers again after a copy has taken over older offsets.
func (l *Service) Save() error {
	l.mu.Lock()
	l.pruneIDs()
	l.mu.Unlock()
	return l.CatchUp()
}

// Restore forgets the ids until they are needed, and applies the trailers that the offsets lack.
func (l *Service) Restore() error {
	l.committing.Lock()
	defer l.committing.Unlock()
	l.mu.Lock()
	l.ids.parts, l.read = nil, -1
	l.named.Store(new(idTrailers))
	l.store.Reader().ForgetTimes()
	l.mu.Unlock()
	return l.CatchUp()
}

// Secure saves the consumer offsets of batches, which only the log may hold so far.
func (l *Service) Secure(_ context.Context, d service.Deletion) error {
	if d.Later || l.store.Progress().NextTrailer() == 0 {
		return nil
	}
	return l.store.SaveOrPostponeProgress()
}

// Outlive saves the offsets for which a full disk had no room before.
func (l *Service) Outlive(_ service.Deletion, drop func() error) error {
	if err := drop(); err != nil || !l.store.Progress().Postponed.Has(postponed.Progress) {
		return err
	}
	return l.store.SaveOrPostponeProgress()
}

// trailers returns the queue of the trailers, or nil.
func (l *Service) trailers() *consumequeue.Queue {
	return l.store.Reader().Queue(names.BatchTopic, batchlog.TrailerQueue)
}

// storedTrailer is a trailer from the log.
type storedTrailer struct {
	batchlog.Trailer
	number, physical int64 // queue offset; physical offset
	committed        int64 // ms; the store time, unless an earlier release has moved the ids
	moved            bool
}

func decode(r *commitlog.Record) (n storedTrailer, err error) {
	n.number, n.physical = r.QueueOffset, r.PhysicalOffset
	n.committed, n.moved = batchlog.CommitTime(r)
	n.Trailer, err = batchlog.DecodeTrailer(r.Body)
	return n, err
}

// trailerAt returns the trailer at a queue offset. A deleted or damaged trailer is empty, so that it blocks no others.
func (l *Service) trailerAt(q *consumequeue.Queue, at int64, read reader.ReadFunc) (n storedTrailer, err error) {
	u, err := l.store.Reader().Unit(q, at)
	if err == nil && !u.IsFiller() {
		r, v, readErr := read(q, at, &u)
		if err = readErr; err == nil {
			n, err = decode(&r)
			v.Release()
		}
	}
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		return n, nil
	}
	return n, l.skipDamage(u.PhysicalOffset, err)
}

// skipDamage logs an error about damaged bytes, and returns any other.
func (l *Service) skipDamage(offset int64, err error) error {
	if !errors.Is(err, mappedfile.ErrCorrupt) && !errors.Is(err, batchlog.ErrTrailer) {
		return err
	}
	l.opts.Logger.Error("the offsets and ids of a batch are unreadable, so messages may be handled twice", "offset", offset, "err", err)
	return nil
}
