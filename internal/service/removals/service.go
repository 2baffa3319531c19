package removals

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Options configure a [Service].
type Options struct {
	FS       mappedfile.FS
	Batches  *batches.Service
	ReadOnly bool
	// Widen adds the archive of a queue to its bounds. It may be nil.
	Widen func(q *consumequeue.Queue, first, end int64) (int64, int64)
	// OffsetAt searches a queue with its archive, between two queue offsets.
	OffsetAt func(q *consumequeue.Queue, search ages.Search, from, to int64) (int64, error)
	// WorkQueues returns groups that read their topic even without an offset, as after a deletion of that topic.
	WorkQueues func() []pops.Key
	Reserve    *reserve.Reserve
	Logger     *slog.Logger
}

// Service implements [service.Service]. Lock order: turn, saving, following, mu.
type Service struct {
	service.Passive
	// OnRemoval, if set before Open, receives each topic that loses messages. It must not wait, or call the service.
	OnRemoval func(topic string)

	store service.Store
	opts  Options

	turn      service.Turn // held from the tests of a removal until it is applied, or listed in unapplied
	unapplied unapplied
	removed   chan struct{} // capacity 1; signalled after a removal

	// The physical offsets of the last removal of any kind and of the last deletion of a topic, or 0.
	lastRemoval, lastAsked, lastDeletion atomic.Int64
	inFiles                              atomic.Int64 // records that the files covered when they were last read

	saving  sync.Mutex       // held while the files are read or written
	cached  catalog.Position // of catalog.CacheFile
	base    *catalog.Table   // what catalog.BaseFile should hold; nil until it is needed
	unsaved bool             // the file lacks base

	following sync.Mutex // held while records are applied
	progress
	stale bool // the log was cut

	mu       sync.RWMutex // a writer also holds following
	table    *catalog.Table
	floors   floors
	archived map[*consumequeue.Queue]catalog.ArchiveFloor
}

// floors holds the queue offsets below which messages are removed.
type floors map[*consumequeue.Queue]int64

// New returns the service of a store. [Service.Open] reads its state.
func New(store service.Store, o Options) *Service {
	return &Service{store: store, opts: o, turn: service.NewTurn(), removed: make(chan struct{}, 1), table: catalog.NewTable()}
}

// queue returns the queue of the catalog's records, or nil.
func (k *Service) queue() *consumequeue.Queue { return k.store.Reader().Queue(names.CatalogTopic, 0) }

// Removed is signalled after messages were removed.
func (k *Service) Removed() <-chan struct{} { return k.removed }

// Floor returns the queue offset below which the messages of a queue are removed. The queue may be nil.
func (k *Service) Floor(q *consumequeue.Queue) int64 {
	if k.lastRemoval.Load() == 0 {
		return 0
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.floors[q]
}

// bounds returns the bounds of a queue without its removed messages.
func (k *Service) bounds(q *consumequeue.Queue) (first, end int64) {
	floor := k.Floor(q)
	first, end = k.store.Reader().BoundsOf(q)
	return max(first, min(floor, end)), end
}

// Hides reports whether a record is removed.
func (k *Service) Hides(r *commitlog.Record) (removed bool) {
	rd := k.store.Reader()
	if list := rd.Kept().List(); !list.IsEmpty() && r.PhysicalOffset < list.Boundary {
		// A light queue may keep the record after its removal has left the log.
		if !rd.Has(rd.Queue(string(r.Topic), r.QueueID), r.QueueOffset, r.PhysicalOffset) {
			return true
		}
	}
	if k.lastRemoval.Load() == 0 {
		return false
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	_, removed = k.table.RemovalOf(r)
	return removed
}

// LastRemoval returns the physical offset of the last trim or deletion of a topic, or 0. It leaves out the trims of MaxAge, which
// must not give a store its first kept file.
func (k *Service) LastRemoval() int64 { return k.lastAsked.Load() }

// OnlyAges reports whether the store has had trims of MaxAge, and no other removal.
func (k *Service) OnlyAges() bool { return k.lastRemoval.Load() > 0 && k.lastAsked.Load() == 0 }

// LastDeletion returns the physical offset at which a topic was last deleted, or 0.
func (k *Service) LastDeletion() int64 { return k.lastDeletion.Load() }

// DeletedAt is LastDeletion for one topic.
func (k *Service) DeletedAt(topic string) int64 {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.table.DeletedAt(topic)
}

// IsDeleted reports whether a queue has had no message since its topic was deleted.
func (k *Service) IsDeleted(q *consumequeue.Queue) bool {
	at := k.DeletedAt(q.Topic())
	if at == 0 {
		return false
	}
	first, end := k.served(q)
	return first == end && q.MaxPhysical() <= at
}

// isBack reports whether each queue of a deleted topic has had messages since. A retry topic without queues counts too, because it
// is deleted with its topic even if it was never used.
func (k *Service) isBack(deletion catalog.Entry) (back bool) {
	if k.store.Encoder().Queues.IsShelved(deletion.Name) {
		return false
	}
	back = strings.HasPrefix(deletion.Name, names.RetryPrefix)
	for q := range k.store.Reader().Queues(deletion.Name) {
		if back = q.MaxPhysical() > deletion.At; !back {
			break
		}
	}
	return back
}
