package groups

import (
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// restore keeps consumers from skipping messages after the store was restored from a backup.
//
// The backup has the messages 0 to 9 of a queue, and the group's offset 8. Its consumer has read up to 20 when the disk is lost, and
// keeps running. The restored store gives 10 to 34 to new messages. A pull from 20 looks sound, and would skip ten of them. Even a
// pull from 10 is wrong: message 8 may have failed, and its retry was lost.
//
// So a restore counts as a reset of every group to its own offset, which each client must follow:
//
//   - Until a client has pulled from the group's offset or before it, its pulls are sent there, and its commits past it are dropped.
//   - A group without an offset may have joined too late for the backup. Its place is the end that the queue had before it joined.
//     That only limits where it starts: with a stored offset instead, a group that reads from the first message would skip the rest.
//   - Only [ownfile.Restored] is stored, and it never changes. After a restart or a change of leader the clients follow once more.
//     That repeats what they had not committed. [ends.RestoreWindow] and [ends.RestoreTerm] put an end to it.
//
// Real resets are simpler, but fail. They are records, so a restored log would differ from its backup. They cannot name the groups
// that the backup lacks. And the first client that follows one ends it, while a broadcasting group has many.
type restore struct {
	ownfile.RestorePoint
	groups []string // of RocketMQ's tools, which keep no position

	began atomic.Int64 // the store time of the first record after the restore, in ms; 0 until it is known
	over  atomic.Bool

	mu      sync.Mutex
	places  map[place]int64                             // a cache of queueOffset
	clients map[pops.GroupQueueKey]map[string]*followed // those that have followed, by Client.ID
	settled map[pops.GroupQueueKey]bool                 // the next commit counts; see Service.Settle
}

// place is a physical offset as one queue sees it.
type place struct {
	names.Queue
	physical int64
}

// Client describes the sender of a pull or a commit.
type Client struct {
	ID         string // that of its heartbeat, or else its address
	Member     bool   // it has sent a heartbeat for the group
	Broadcasts bool   // it keeps its own offsets
}

// loadRestore returns nil if the store was never restored.
func (s *Service) loadRestore() (*restore, error) {
	r := &restore{
		groups: names.SystemGroups(), places: map[place]int64{},
		clients: map[pops.GroupQueueKey]map[string]*followed{}, settled: map[pops.GroupQueueKey]bool{},
	}
	var file ownfile.Restored
	err := s.store.SavedTable(&file)
	r.RestorePoint = file.Content
	switch {
	case isDamaged(err):
		s.logger.Error("consumers that ran before the last restore may skip messages; restart them, and remove the file", "err", err)
	case err != nil && !errors.Is(err, errors.ErrUnsupported):
		return nil, err
	case r.Time != 0:
		return r, nil
	}
	return nil, nil
}

// recentRestore returns the restore that a group must still follow and its age, or nil.
func (s *Service) recentRestore(group string) (_ *restore, age time.Duration, _ error) {
	r, err := s.restored.Get()
	if r == nil || r.over.Load() || slices.Contains(r.groups, group) {
		return nil, 0, err
	}
	if age, err = s.ageOf(r); err != nil {
		return nil, 0, err
	}
	if age < ends.RestoreTerm {
		return r, age, nil
	}
	r.over.Store(true)
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.places)
	clear(r.clients)
	return nil, 0, nil
}

// ageOf returns the time since the first record after a restore. If that record is gone, the restore counts as long ago.
func (s *Service) ageOf(r *restore) (time.Duration, error) {
	if r.began.Load() == 0 {
		start, end := s.store.Reader().Bounds()
		if start > r.LogEnd {
			return math.MaxInt64, nil
		}
		if end <= r.LogEnd {
			return 0, nil
		}
		for record, err := range s.store.Reader().Records(r.LogEnd) {
			if errors.Is(err, mappedfile.ErrCorrupt) {
				return math.MaxInt64, nil
			} else if err != nil {
				return 0, err
			}
			r.began.Store(record.StoreTimestamp)
			break
		}
	}
	began := r.began.Load()
	if began == 0 { // the record is still in the write buffer
		return 0, nil
	}
	return time.UnixMilli(s.store.Now()).Sub(time.UnixMilli(began)), nil
}

// queueOffset returns where a queue ended when the log ended at a physical offset.
func (s *Service) queueOffset(r *restore, key pops.GroupQueueKey, physical int64) (int64, error) {
	p := place{names.Queue{Topic: key.Topic, ID: key.ID}, physical}
	r.mu.Lock()
	at, known := r.places[p]
	r.mu.Unlock()
	q := s.store.Reader().Queue(key.Topic, key.ID)
	if known || q == nil {
		return at, nil
	}
	at, err := s.store.Reader().MinFor(q, physical)
	if err != nil {
		return 0, err
	}
	if _, end := q.Bounds(); at >= end {
		at = ends.Of(q, at)
	}
	p.Topic = strings.Clone(p.Topic)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.places[p] = at
	return at, nil
}

// noLimit is the limit of a group that need not follow a restore.
const noLimit = math.MaxInt64

// limitOf returns the last queue offset from which a client can read without a skip, whatever it has seen before the restore.
func (s *Service) limitOf(r *restore, age time.Duration, key pops.GroupQueueKey, broadcasts bool) (int64, error) {
	young := age < ends.RestoreWindow
	if stored, ok := s.store.Progress().Offset(key.Topic, key.Name, key.ID); ok && !broadcasts {
		stored = max(0, stored)
		if young { // one client may have read on, while another has yet to return
			return stored, nil
		}
		if end, err := s.queueOffset(r, key, r.LogEnd); err != nil || stored <= end {
			return stored, err
		}
		return noLimit, nil
	}
	from, joined := r.Joined.Get(key.Name)
	if !joined {
		from = r.Others
	}
	awaited := joined && !broadcasts // nothing shows that a broadcasting group has returned
	if !young && !awaited {
		return noLimit, nil
	}
	return s.queueOffset(r, key, from)
}

// Start returns where a group without offsets begins in a queue, if it asks for the queue offset at. After a restore that may be earlier.
func (s *Service) Start(key pops.GroupQueueKey, at int64) (int64, error) {
	r, age, err := s.recentRestore(key.Name)
	if r == nil {
		return at, err
	}
	limit, err := s.limitOf(r, age, key, false)
	first := s.store.Span(names.Queue{Topic: key.Topic, ID: key.ID}).First
	return min(at, max(first, limit)), err
}

// redirectRestored is Redirect for a restore.
func (s *Service) redirectRestored(key pops.GroupQueueKey, from int64, client func() Client) (to int64, _ error) {
	r, age, err := s.recentRestore(key.Name)
	if r == nil {
		return from, err
	}
	c := client()
	limit, err := s.limitOf(r, age, key, c.Broadcasts)
	if err != nil {
		return from, err
	}
	if limit == noLimit || r.admitPull(key, c, from, limit) {
		return from, nil
	}
	s.logger.Info("a consumer goes back, because the store was restored",
		"group", strings.Clone(key.Name), "topic", strings.Clone(key.Topic), "queue", key.ID, "client", c.ID, "from", from, "to", limit)
	return limit, nil
}

// admitPull reports whether a client has followed the restore, before this pull or with it.
func (r *restore) admitPull(key pops.GroupQueueKey, c Client, from, limit int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f := r.clients[key][c.ID]; f != nil {
		f.settled = f.settled || !f.continuesAt(from)
		return true
	}
	if from > limit {
		return false
	}
	if r.clients[key] == nil {
		r.clients[cloneKey(key)] = map[string]*followed{}
	}
	r.clients[key][strings.Clone(c.ID)] = &followed{target: from, served: from}
	return true
}

// servedRestored is Served for a restore.
func (s *Service) servedRestored(key pops.GroupQueueKey, from, next int64, client func() Client) {
	r, _ := s.restored.Get() // the pull has reported an error
	if r == nil || r.over.Load() {
		return
	}
	id := client().ID
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clients[key][id].serve(from, next)
}

// isFromBeforeRestore reports whether a commit may be a position in the lost messages.
func (s *Service) isFromBeforeRestore(key pops.GroupQueueKey, offset int64, client func() Client) (bool, error) {
	r, age, err := s.recentRestore(key.Name)
	if r == nil {
		return false, err
	}
	limit, err := s.limitOf(r, age, key, false)
	if err != nil || limit == noLimit {
		return false, err
	}
	return !r.admitCommit(key, client(), offset, limit), nil
}

// admitCommit reports whether a commit counts.
func (r *restore) admitCommit(key pops.GroupQueueKey, c Client, offset, limit int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.settled[key] {
		delete(r.settled, key)
		return true
	}
	if f := r.clients[key][c.ID]; f != nil {
		f.settled = f.settled || f.hasServed(offset)
		return f.settled || offset <= limit
	}
	if offset <= limit || c.Member {
		return offset <= limit
	}
	for _, f := range r.clients[key] { // a client may commit on another connection than it pulls
		if f.hasServed(offset) {
			return true
		}
	}
	return false
}

// settleRestored is Settle for a restore.
func (s *Service) settleRestored(key pops.GroupQueueKey) {
	r, _, _ := s.recentRestore(key.Name) // the commit reports an error
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settled[cloneKey(key)] = true
}
