package batches

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const defaultWindow = 10 * time.Minute

// Service implements [service.Service]. Lock order: committing before mu.
type Service struct {
	service.Passive
	store  service.Store
	logger *slog.Logger
	asked  int64 // the window in the store's options, ms; 0 for the default

	// committing is held for reading during a commit. Restore waits for it, so that no test of a condition outlives a
	// change of leader.
	committing sync.RWMutex

	mu       sync.Mutex
	ids      idSet
	read     int64          // queue offset of the first trailer that ids may lack, or -1 until the first id is asked for
	latest   int64          // the highest time at which ids were freed, ms
	claimed  map[idKey]bool // ids of the commits in progress
	released sync.Cond      // on mu: claims have ended
}

// New returns the service of a store. It remembers ids for the window; 0 means the default.
func New(store service.Store, window time.Duration, logger *slog.Logger) *Service {
	l := &Service{store: store, logger: logger, read: -1, claimed: map[idKey]bool{}}
	if window > 0 {
		l.asked = max(1, window.Milliseconds())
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
	l.store.Reader().ForgetTimes()
	l.mu.Unlock()
	return l.CatchUp()
}

// Pending counts the ids that are within the window. Without a window in the options, that of their writer applies, so that a
// tool does not delete what the store's program still needs.
func (l *Service) Pending(service.Deletion) (service.Pending, error) {
	q, now := l.trailers(), l.store.Now()
	return func(from, to int64, n *service.Counts) error {
		if q == nil {
			return nil
		}
		first, err1 := q.MinFor(from)
		end, err2 := q.MinFor(to)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		ids, err := l.countIDs(q, first, end, now)
		n.IDs += ids
		return err
	}, nil
}

// countIDs counts the ids within the window, in the trailers between two queue offsets.
func (l *Service) countIDs(q *consumequeue.Queue, first, end, now int64) (ids int64, err error) {
	rd, window := l.store.Reader(), l.asked
	for at := end - 1; at >= first && window == 0; at-- {
		trailer, err := l.trailerAt(q, at, rd.RecordOf)
		if err != nil {
			return 0, err
		}
		window = trailer.Window
	}
	young := ages.Younger(window, now)
	if first, err = young.First(rd.Times(q, young.Clock), first, end); err != nil {
		return 0, err
	}
	for at := first; at < end; at++ {
		trailer, err := l.trailerAt(q, at, rd.RecordOf)
		if err != nil {
			return 0, err
		}
		if len(trailer.IDs) > 0 && now-rd.TimeOf(young.Clock, trailer.physical, trailer.storeTime) < cmp.Or(l.asked, trailer.Window) {
			ids += int64(len(trailer.IDs))
		}
	}
	return ids, nil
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
	number, physical, storeTime int64 // queue offset; physical offset; ms
}

func decode(r *commitlog.Record) (n storedTrailer, err error) {
	n.number, n.physical, n.storeTime = r.QueueOffset, r.PhysicalOffset, r.StoreTimestamp
	n.Trailer, err = batchlog.DecodeTrailer(r.Body)
	return n, err
}

// readUnit is a method of reader.Reader.
type readUnit func(q *consumequeue.Queue, at int64, u *consumequeue.Unit) (commitlog.Record, mappedfile.View, error)

// trailerAt returns the trailer at a queue offset. A deleted or damaged trailer is empty, so that it blocks no others.
func (l *Service) trailerAt(q *consumequeue.Queue, at int64, read readUnit) (n storedTrailer, err error) {
	u, err := q.Get(at)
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
	l.logger.Error("the offsets and ids of a batch are unreadable, so messages may be handled twice", "offset", offset, "err", err)
	return nil
}
