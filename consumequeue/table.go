package consumequeue

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"github.com/google/btree"

	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/sys/ordered"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// maxTopicLength is the longest name of a topic's folder in bytes.
const maxTopicLength = 255

// btreeDegree is the degree of the ordered registry.
const btreeDegree = 16

// recentQueues is how many queues a table can find without its map. It is a power of two.
const recentQueues = 64

// Table holds all consume queues of a store. Its methods may be called from many goroutines.
//
// Lock order: mu and dirtyMu are never held together, and no lock of a registered queue is taken under them.
type Table struct {
	fsys mappedfile.FS
	dir  string
	opts Options

	folders  *folders.Registry
	inMemory bool // during InMemory

	mu      sync.RWMutex
	topics  map[string]map[int32]*Queue // for lookups without allocation; guarded by mu
	order   ordered.Set[*Queue]         // the same queues by topic and id; guarded by mu
	notices []mappedfile.Notice         // guarded by mu
	shelf   map[string][]shelved        // the topics that Shelve has put away; guarded by mu

	recent [recentQueues]atomic.Pointer[Queue] // recently used queues at the index that Slot returns; found without a lock; may include removed queues

	syncMu  sync.Mutex // held by Sync
	dirtyMu sync.Mutex
	dirty   []*Queue // queues written since their last sync; guarded by dirtyMu
	spare   []*Queue // guarded by syncMu

	grown grownQueues
	added atomic.Int64
	steps atomic.Int64 // see Activity
}

// OpenTable lists all queues in dir, usually "consumequeue", without opening their files. A missing dir is a table without
// queues. OpenTable changes nothing. It ignores files and folders that are not part of a queue; [Table.Notices] lists them.
// If the files of a queue contradict the segment size, the error is a [*mappedfile.CorruptError] with the file and both
// sizes.
func OpenTable(fsys mappedfile.FS, dir string, o *Options) (*Table, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("consume queue options: %w", err)
	}
	t := &Table{
		fsys: fsys, dir: dir, opts: opts,
		topics: make(map[string]map[int32]*Queue),
		shelf:  make(map[string][]shelved),
		order:  btree.NewG(btreeDegree, (*Queue).before),
	}
	if err := t.list(); err != nil {
		return nil, errors.Join(err, t.Abandon())
	}
	return t, nil
}

// before defines the order of the registry.
func (q *Queue) before(other *Queue) bool {
	if q.topic != other.topic {
		return q.topic < other.topic
	}
	return q.id < other.id
}

// list registers all queues in the directory.
func (t *Table) list() error {
	topics, err := t.fsys.ReadDir(t.dir)
	t.folders = folders.New(t.fsys, t.dir, topics)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list %s: %w", t.dir, err)
	}
	found := make([]listing, len(topics))
	err = inParallel(len(topics), func(i int) error {
		if !topics[i].IsDir() {
			found[i].foreign(path.Join(t.dir, topics[i].Name()), "not the folder of a topic")
			return nil
		}
		if slices.Contains(t.folders.Unreachable(), topics[i].Name()) {
			found[i].foreign(path.Join(t.dir, topics[i].Name()), "this file system forbids the name")
			return nil
		}
		return t.listTopic(topics[i].Name(), &found[i])
	})
	for _, l := range found {
		for _, q := range l.queues {
			t.register(q)
		}
		t.notices = append(t.notices, l.notices...)
	}
	return err
}

// listing is the content of one topic's folder.
type listing struct {
	queues  []*Queue
	notices []mappedfile.Notice
}

func (l *listing) foreign(name, text string) {
	l.notices = append(l.notices, mappedfile.Notice{Kind: mappedfile.ForeignFile, File: name, Text: text + ": " + name})
}

func (t *Table) listTopic(topic string, l *listing) error {
	dir := path.Join(t.dir, topic)
	entries, err := t.fsys.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", dir, err)
	}
	for _, entry := range entries {
		id, ok := parseID(entry.Name())
		if !ok || !entry.IsDir() {
			l.foreign(path.Join(dir, entry.Name()), "not the folder of a queue")
			continue
		}
		q, err := t.open(topic, id)
		if err != nil {
			return err
		}
		l.queues = append(l.queues, q)
		l.notices = append(l.notices, q.segs.Notices()...)
	}
	return nil
}

// parallelLoads is how many queues are read at the same time. Most of the time the goroutines wait for the disk.
const parallelLoads = 8

// inParallel calls f for each number below n, several at a time, and returns the error for the lowest number that failed.
func inParallel(n int, f func(i int) error) error {
	var wg sync.WaitGroup
	var next atomic.Int64
	errs := make([]error, n)
	var failed atomic.Bool
	for range min(n, parallelLoads) {
		wg.Go(func() {
			for !failed.Load() {
				i := int(next.Add(1) - 1)
				if i >= n {
					return
				}
				if errs[i] = f(i); errs[i] != nil {
					failed.Store(true)
				}
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// Load finds the end of each queue, several at a time. Without Load, that happens when a queue is first used, one queue
// after the other.
func (t *Table) Load() error { return t.Each((*Queue).load) }

// Each calls f for every queue, for several at a time, until a call fails.
func (t *Table) Each(f func(*Queue) error) error {
	queues := slices.Collect(t.All())
	return inParallel(len(queues), func(i int) error { return f(queues[i]) })
}

// parseID reads a queue id in the form of its folder's name: decimal, without a sign or leading zeros.
func parseID(name string) (int32, bool) {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil || id < 0 || strconv.FormatInt(id, 10) != name {
		return 0, false
	}
	return int32(id), true
}

func (t *Table) newQueue(topic string, id int32) *Queue {
	return &Queue{table: t, topic: topic, id: id, dir: path.Join(t.dir, topic, strconv.FormatInt(int64(id), 10))}
}

// open returns the queue for a folder, which may be missing.
func (t *Table) open(topic string, id int32) (*Queue, error) {
	q := t.newQueue(topic, id)
	segs, err := mappedfile.Open(t.fsys, q.dir, t.opts.segmentOptions())
	if err != nil {
		return nil, fmt.Errorf("open queue %s/%d: %w", topic, id, err)
	}
	q.segs = segs
	start, _ := segs.Bounds()
	q.min.Store(start / UnitSize)
	q.files = len(segs.Segments()) > 0
	q.short = slices.ContainsFunc(segs.Notices(), func(n mappedfile.Notice) bool {
		return n.Kind == mappedfile.ShortSegment || n.Kind == mappedfile.EmptySegment
	})
	return q, nil
}

// openNew is open for a queue that the table has not listed. It never opens the folder of another topic.
func (t *Table) openNew(topic string, id int32) (q *Queue, err error) {
	err = t.folders.Claim(topic)
	switch _, refused := errors.AsType[*folders.Error](err); {
	case err == nil:
		return t.open(topic, id)
	case !refused:
		return nil, fmt.Errorf("open queue %s/%d: %w", topic, id, err)
	case !t.opts.ReadOnly:
		return nil, fmt.Errorf("%w; use %s", err, folders.Elsewhere)
	}
	q = t.newQueue(topic, id)
	q.segs, err = mappedfile.New(t.fsys, q.dir, t.opts.segmentOptions())
	return q, err
}

// Folders returns what decides, for the store, which topics can have a folder in this directory.
func (t *Table) Folders() *folders.Registry { return t.folders }

// register adds q. The caller holds mu, or is the only user of the table.
func (t *Table) register(q *Queue) {
	ids := t.topics[q.topic]
	if ids == nil {
		ids = make(map[int32]*Queue, 1)
		t.topics[q.topic] = ids
	}
	ids[q.id] = q
	t.order.ReplaceOrInsert(q)
	t.added.Add(1)
}

// Added returns a number that grows with each new queue. It is cheaper than listing the queues again.
func (t *Table) Added() int64 { return t.added.Load() }

// SegmentSize returns the length of a queue's files in bytes.
func (t *Table) SegmentSize() int64 { return t.opts.SegmentSize }

// Notices returns what opening found apart from ordinary queues: unknown files and folders, empty and short files, gaps
// between files.
func (t *Table) Notices() []mappedfile.Notice {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Clone(t.notices)
}

// Len returns the number of queues that [Table.All] yields.
func (t *Table) Len() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.order.Len()
}

// Lookup returns a queue, or nil if there is none. It does not allocate.
func (t *Table) Lookup(topic string, id int32) *Queue { return lookup(t, topic, id) }

// LookupBytes is [Table.Lookup] for a topic in bytes. It does not allocate.
func (t *Table) LookupBytes(topic []byte, id int32) *Queue { return lookup(t, topic, id) }

func lookup[T string | []byte](t *Table, topic T, id int32) *Queue {
	recent := &t.recent[Slot(topic, id, recentQueues)]
	if q := recent.Load(); q != nil && q.id == id && q.topic == string(topic) && !q.removed.Load() {
		return q
	}
	t.mu.RLock()
	q := t.topics[string(topic)][id]
	isShelved := q == nil && t.shelf[string(topic)] != nil
	t.mu.RUnlock()
	if isShelved {
		q = t.lookupShelved(string(topic), id)
	}
	if q != nil {
		recent.Store(q)
	}
	return q
}

// Slot returns the index at which n places, a power of two, remember a queue. Topics of the same length mostly differ at
// the end.
func Slot[T string | []byte](topic T, id int32, n int) int {
	at := int(id) + len(topic)
	if len(topic) > 0 {
		at += int(topic[len(topic)-1]) * 5
	}
	return at & (n - 1)
}

// Ensure returns a queue and creates it if there is none. Nothing is created on disk before the first unit. If the topic
// cannot be the name of a folder, or the id is negative, the error matches [ErrName]. In a read-only table the error for a
// new queue matches [mappedfile.ErrReadOnly].
//
// A topic that only this file system cannot hold, such as orders beside Orders on macOS, gets an error that does not match ErrName.
func (t *Table) Ensure(topic string, id int32) (*Queue, error) {
	if q := t.Lookup(topic, id); q != nil {
		return q, nil
	}
	if err := CheckName(topic, id); err != nil {
		return nil, err
	}
	if t.opts.ReadOnly && !t.inMemory {
		return nil, fmt.Errorf("make queue %s/%d: %w", topic, id, mappedfile.ErrReadOnly)
	}
	return t.Declare(topic, id)
}

// Declare is [Table.Ensure] that also works on a read-only table, where a new queue stays empty.
func (t *Table) Declare(topic string, id int32) (*Queue, error) {
	if err := CheckName(topic, id); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unshelve(topic)
	if q := t.topics[topic][id]; q != nil {
		return q, nil
	}
	q, err := t.openNew(strings.Clone(topic), id)
	if err != nil {
		return nil, err
	}
	t.register(q)
	t.notices = append(t.notices, q.segs.Notices()...)
	return q, nil
}

// ErrName means that a queue cannot exist because its topic or id is invalid.
var ErrName = errors.New("invalid queue name")

// CheckName returns an error that matches [ErrName] if the topic or id cannot be the folder of a queue.
func CheckName(topic string, id int32) error {
	switch {
	case len(topic) > maxTopicLength:
		return fmt.Errorf("%w: topic %.20q… of %d bytes cannot be the name of a folder, at most %d can", ErrName, topic, len(topic), maxTopicLength)
	case topic == "" || topic == "." || topic == ".." || strings.ContainsAny(topic, "/\x00"):
		return fmt.Errorf("%w: topic %q cannot be the name of a folder", ErrName, topic)
	case !utf8.ValidString(topic) || strings.ContainsFunc(topic, unicode.IsControl):
		return fmt.Errorf("%w: topic %q contains invalid bytes", ErrName, topic)
	case id < 0:
		return fmt.Errorf("%w: queue id %d of topic %q is negative", ErrName, id, topic)
	}
	return nil
}

// All yields all queues by topic, then by id, as they are when the iteration starts.
func (t *Table) All() iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		t.snapshot().Ascend(yield)
	}
}

// Topics yields the topics that have queues, sorted.
func (t *Table) Topics() iter.Seq[string] { return t.TopicsWithPrefix("") }

// TopicsWithPrefix is [Table.Topics] for the names that begin with a prefix. It does not visit the other topics.
func (t *Table) TopicsWithPrefix(prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		order := t.snapshot()
		firstFrom := func(topic string) (first *Queue) {
			order.AscendGreaterOrEqual(&Queue{topic: topic}, func(q *Queue) bool {
				first = q
				return false
			})
			return first
		}
		q := firstFrom(prefix)
		for q != nil && strings.HasPrefix(q.topic, prefix) {
			if !yield(q.topic) {
				return
			}
			q = firstFrom(q.topic + "\x00") // follows all queues of this topic
		}
	}
}

// Queues yields the queues of a topic by id.
func (t *Table) Queues(topic string) iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		t.snapshotWith(topic).AscendRange(&Queue{topic: topic}, &Queue{topic: topic + "\x00"}, yield)
	}
}

// QueuesBackward yields the queues of a topic by falling id.
func (t *Table) QueuesBackward(topic string) iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		t.snapshotWith(topic).DescendLessOrEqual(&Queue{topic: topic, id: math.MaxInt32}, func(q *Queue) bool {
			return q.topic == topic && yield(q)
		})
	}
}

// snapshotWith is snapshot that includes the shelved queues of a topic.
func (t *Table) snapshotWith(topic string) ordered.Set[*Queue] {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unshelve(topic)
	return ordered.Clone(t.order)
}

// snapshot returns a copy of the ordered registry.
func (t *Table) snapshot() ordered.Set[*Queue] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return ordered.Clone(t.order)
}
