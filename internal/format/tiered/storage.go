package tiered

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Store holds the parts of an open store that a [Storage] needs.
type Store struct {
	Log      *commitlog.Log
	Queues   *consumequeue.Table
	Removals interface {
		ArchiveFloor(q *consumequeue.Queue) (floor, physical int64)
		EndsWithDeletion(q *consumequeue.Queue, end int64) bool
	}
	Now func() int64
}

// Storage serves tiered storage through an open store. A nil *Storage stands for a store without any.
type Storage struct {
	fsys     mappedfile.FS
	dir      *Dir           // nil if the folder is not found
	notFound *NotFoundError // nil if it is found
	floors   *floors
	notices  []Notice

	store  Store // set by Attach, like queues
	queues map[*consumequeue.Queue]*served
	idle   idleCursors
}

// Load opens all queues, so that it fails before recovery has changed anything. If the folder is not found, that is an error
// only if it was named; a writer then asks [Storage.CheckMounted].
func Load(store mappedfile.FS, named string) (*Storage, error) {
	d, err := Open(store, Options{Dir: named})
	if e, ok := errors.AsType[*NotFoundError](err); ok && named == "" {
		s := &Storage{fsys: store, notFound: e, floors: new(floors), notices: []Notice{{File: MetadataFile, Text: e.Error(), Loss: true}}}
		return s, s.floors.load(store)
	}
	if _, ok := errors.AsType[*NotFoundError](err); ok {
		return nil, remedy.WrongOptions(err)
	}
	if d == nil {
		return nil, err
	}
	s := &Storage{fsys: store, dir: d, floors: &d.floors, notices: slices.Clone(d.notices)}
	for _, n := range d.names {
		q, err := d.Open(n)
		if err != nil {
			return nil, errors.Join(err, d.Close())
		}
		s.notices = append(s.notices, q.notices...)
	}
	return s, nil
}

// CheckMounted returns an error if the store must not be written, because its groups would pass uploaded messages that are only
// out of reach. logStart is a physical offset.
func (s *Storage) CheckMounted(logStart int64) error {
	switch {
	case s == nil:
		return nil
	case s.notFound == nil:
		return s.checkQueueFolders()
	case s.notFound.Queues == nil && !HasMetadata(s.fsys) && logStart == 0: // nothing shows an upload, and the log has all
		return nil
	case s.notFound.Queues != nil && !slices.ContainsFunc(s.notFound.Queues, func(n Name) bool { return s.wants(n, s.notFound.ends[n]) }):
		return nil
	}
	return fmt.Errorf("%w, or mount it; if it is gone for good, remove %s, its .bak and %s/ from the store", s.notFound, MetadataFile, IndexDir)
}

// wants reports whether a queue, whose uploads end at a queue offset, may have some that are not removed.
func (s *Storage) wants(n Name, end int64) bool { return end == 0 || s.floors.of(n).Offset < end }

// checkQueueFolders looks for a listed queue without its folder of records. RocketMQ deletes only the files.
func (s *Storage) checkQueueFolders() error {
	d := s.dir
	if !d.current {
		return nil
	}
	for _, n := range d.listed.queues() {
		records := path.Join(d.root, n.String(), string(Records))
		if !exists(d.fsys, records) && s.wants(n, d.listed.end(folder{n, Units})/unitSize) {
			return fmt.Errorf("%s is missing, but has the older messages of %s: mount or restore it; if it is gone for good, create it as an empty folder",
				d.Show(records), n)
		}
	}
	return nil
}

// Attach joins each queue to its consume queue after recovery. It returns all that is unusual.
func (s *Storage) Attach(store Store) ([]Notice, error) {
	if s == nil {
		return nil, nil
	}
	s.store, s.queues = store, map[*consumequeue.Queue]*served{}
	for _, n := range s.names() {
		if consumequeue.CheckName(n.Topic, n.QueueID) != nil {
			s.notices = append(s.notices, Notice{File: MetadataFile, Text: fmt.Sprintf("queue %q is not served: its name is invalid", n), Loss: true})
		} else if err := s.attach(n); err != nil {
			return nil, err
		}
	}
	return s.notices, nil
}

func (s *Storage) names() []Name {
	if s.dir == nil {
		return s.notFound.Queues
	}
	return s.dir.names
}

func (s *Storage) attach(n Name) (err error) {
	q := &served{storage: s}
	if q.local, err = s.store.Queues.Declare(n.Topic, n.QueueID); err != nil || s.dir == nil {
		return err
	}
	if q.uploads, err = s.dir.Open(n); err != nil {
		return err
	}
	s.queues[q.local] = q
	text, err := q.compare()
	if err != nil {
		return err
	}
	hidden, err := q.hideEarlierQueue()
	if text = cmp.Or(hidden, text); text != "" {
		s.notices = append(s.notices, Notice{File: s.dir.Show(path.Join(s.dir.root, n.String())), Text: text, Loss: q.restarted || hidden != ""})
	}
	return err
}

// Close releases all files.
func (s *Storage) Close() error {
	if s == nil {
		return nil
	}
	s.idle.close()
	return s.dir.Close()
}

func (s *Storage) of(local *consumequeue.Queue) *served {
	if s == nil {
		return nil
	}
	return s.queues[local]
}

// Archive returns the uploaded part of a queue, or nil. The queue may be nil.
func (s *Storage) Archive(local *consumequeue.Queue) archive.Queue {
	if q := s.of(local); q != nil {
		return q
	}
	return nil
}

// Bounds returns the queue offsets between which a queue has uploaded messages that are not removed.
func (s *Storage) Bounds(local *consumequeue.Queue) (first, end int64) {
	if q := s.of(local); q != nil {
		return q.bounds()
	}
	return 0, 0
}

// Ends yields the offset before which a queue must not continue.
func (s *Storage) Ends() iter.Seq2[*consumequeue.Queue, int64] {
	return func(yield func(*consumequeue.Queue, int64) bool) {
		if s == nil {
			return
		}
		for local := range s.store.Queues.All() {
			end := int64(0)
			if q := s.of(local); q != nil && !q.restarted {
				end = q.uploads.end
			} else if s.notFound != nil && len(local.Segments()) == 0 {
				end = s.notFound.ends[nameOf(local)]
			}
			if end > 0 && !yield(local, end) {
				return
			}
		}
	}
}

func nameOf(q *consumequeue.Queue) Name { return Name{Topic: q.Topic(), QueueID: q.ID()} }

// CheckInLog returns an error if a reader of the commit log would miss messages of a topic. from has the reader's queue offsets.
func (s *Storage) CheckInLog(topic string, from map[int32]int64) error {
	if s == nil {
		return nil
	}
	for _, n := range s.names() {
		if n.Topic != topic {
			continue
		}
		local := s.store.Queues.Lookup(n.Topic, n.QueueID)
		if local == nil {
			continue
		}
		if s.notFound != nil {
			if first, _ := local.Bounds(); max(s.floors.of(n).Offset, from[n.QueueID]) < min(first, s.notFound.ends[n]) {
				return fmt.Errorf("%w; the first messages of queue %d are in tiered storage", s.notFound, n.QueueID)
			}
		} else if first, end := s.of(local).span(); max(first, from[n.QueueID]) < end {
			return fmt.Errorf("the messages of queue %d before offset %d are in tiered storage", n.QueueID, end)
		}
	}
	return nil
}

// Query yields copies of the records with a key that only tiered storage serves, newest first. It keeps those stored between
// two times in ms, and at most limit of them unless that is 0.
func (s *Storage) Query(topic, key string, begin, end int64, limit int, yield func(commitlog.Record, error) bool) {
	if s == nil || s.dir == nil || s.CheckInLog(topic, nil) == nil {
		return
	}
	var found []commitlog.Record
	keepNewest := func() {
		slices.SortFunc(found, func(a, b commitlog.Record) int {
			return cmp.Or(cmp.Compare(b.StoreTimestamp, a.StoreTimestamp), cmp.Compare(b.QueueOffset, a.QueueOffset))
		})
		found = found[:min(len(found), cmp.Or(limit, math.MaxInt))]
	}
	more := true
	err := s.dir.Search(topic, key, func(e *Entry) bool {
		switch r := &e.Record; {
		case r.StoreTimestamp < begin || r.StoreTimestamp > end || !s.of(s.store.Queues.Lookup(topic, r.QueueID)).Serves(e.QueueOffset):
		case e.Err != nil:
			more = yield(commitlog.Record{}, e.Err)
		default:
			if found = append(found, r.Clone()); limit > 0 && len(found)/2 > limit {
				keepNewest()
			}
		}
		return more
	})
	if more && err != nil {
		more = yield(commitlog.Record{}, err)
	}
	keepNewest()
	for _, r := range found {
		more = more && yield(r, nil)
	}
}

// CheckUnused returns an error if a store has messages in tiered storage that are not removed, or may have some.
func CheckUnused(store mappedfile.FS, named string) error {
	d, err := Open(store, Options{Dir: named})
	if d == nil {
		return err
	}
	defer func() { _ = d.Close() }() // nothing was written
	for _, n := range d.names {
		q, err := d.Open(n)
		if err != nil {
			return err
		}
		if first, end := q.Bounds(); first < end {
			return fmt.Errorf("queue %s has messages before offset %d in %s", n, end, d.Show(d.root))
		}
	}
	return nil
}
