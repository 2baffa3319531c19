package jobs

import (
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// The store reports its changes through the methods in this file, so that no group has to look for them. They never wait.

// TrackGrowth tells the service that a queue has new messages.
func (s *Service) TrackGrowth(topic string, id int32) {
	if strings.HasPrefix(topic, names.RevivePrefix) {
		if known := s.unswept.Swap(true); !known {
			signal(s.nudged)
		}
	}
	if s.opened.Load() > 0 {
		s.audiences.wakeMembers(topic, id)
	}
}

// TrackOffset tells the service that an offset of a group was set or removed. A negative id stands for all queues.
func (s *Service) TrackOffset(topic, name string, id int32) {
	t := s.table.Load()
	if t == nil {
		return
	}
	k, from := pops.KeyOf(topic, name)
	if id < 0 {
		t.group(k).wakeNow()
	} else {
		t.group(k).notify(pops.QueueKey{From: from, ID: id})
	}
}

// TrackRemoval tells the service that messages of a topic were removed.
func (s *Service) TrackRemoval(topic string) {
	s.audiences.forgetQueues(topic)
	if t := s.table.Load(); t != nil {
		t.wakeReaders(topic)
	}
}

// wakeAll makes the upkeep visit each group.
func (s *Service) wakeAll() {
	if t := s.table.Load(); t != nil {
		for _, g := range t.all() {
			g.wakeNow()
		}
	}
}

// audiences finds the open groups that must learn of a topic's new messages. A group that is behind costs producers nothing.
type audiences struct {
	mu      sync.Mutex
	byTopic map[string]*audience
}

type audience struct {
	members map[*Queue]struct{}
	known   map[int32]bool // the queues whose growth all members have learned of, and in which none has caught up since
}

// queueTopics returns the topics whose queues a group reads.
func queueTopics(k pops.Key) []string {
	return []string{k.Topic, k.TopicOf(pops.FromRetry), k.TopicOf(pops.FromRetryV2)}
}

func (q *Queue) topics() []string { return append(queueTopics(q.key), q.key.Pulled().Topic) }

func (all *audiences) join(q *Queue) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, topic := range q.topics() {
		a := all.byTopic[topic]
		if a == nil {
			a = &audience{members: map[*Queue]struct{}{}, known: map[int32]bool{}}
			all.byTopic[topic] = a
		}
		a.members[q] = struct{}{}
		clear(a.known) // retention may have removed a queue, which the new member then does not find
	}
}

func (all *audiences) leave(q *Queue) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, topic := range q.topics() {
		if a := all.byTopic[topic]; a != nil {
			delete(a.members, q)
			if len(a.members) == 0 {
				delete(all.byTopic, topic)
			}
		}
	}
}

// wakeMembers tells the open groups of a topic that a queue has grown, unless they know. A queue of a retry topic wakes them each time.
func (all *audiences) wakeMembers(topic string, id int32) {
	all.mu.Lock()
	defer all.mu.Unlock()
	a := all.byTopic[topic]
	if a == nil || a.known[id] {
		return
	}
	a.known[id] = !strings.HasPrefix(topic, names.RetryPrefix)
	for q := range a.members {
		from := slices.Index(q.read, topic) // in the order of pops.From; -1 for the retries of pull consumers
		q.group.Load().notify(pops.QueueKey{From: pops.From(max(0, from)), ID: id})
		q.wake()
	}
}

// expect asks for news of a queue's next growth.
func (all *audiences) expect(topic string, id int32) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if a := all.byTopic[topic]; a != nil {
		a.known[id] = false
	}
}

// forgetQueues makes the queues of a topic count as new.
func (all *audiences) forgetQueues(topic string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if a := all.byTopic[topic]; a != nil {
		clear(a.known)
	}
}
