package retention

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// This file applies the rules of single topics. They take messages by trims, which stop at the first open job. So the messages
// after that job are only noted as dropped, and a pass leaves them out.

// Forever is the root package's Forever.
const Forever time.Duration = math.MaxInt64

// topics holds what retention knows of single topics. Rounds renew it.
type topics struct {
	mu      sync.RWMutex
	quotas  map[string]*quota             // nil for a topic without MaxBytes
	dropped map[*consumequeue.Queue]int64 // the queue offsets before which DropFinished or MaxBytes has taken the messages
}

// ForgetTopics follows a cut of the log or a change of the rules.
func (r *Retainer) ForgetTopics() {
	r.topics.mu.Lock()
	defer r.topics.mu.Unlock()
	clear(r.topics.quotas)
	clear(r.topics.dropped)
}

func (t *topics) haveDropped() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.dropped) > 0
}

func (t *topics) droppedOf(q *consumequeue.Queue) int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.dropped[q]
}

func (r *Retainer) takesRules(topic string) bool {
	return !names.OfStore(topic) && !r.engine.Writer.Encoder.Compacted.Has(topic)
}

// rulesOf returns the rules of a topic. ownAge reports whether its age replaces the store's, which that of Rules.TopicAge does not.
func (r *Retainer) rulesOf(topic string) (t TopicRules, ownAge bool) {
	rules := r.Rules()
	if !rules.byTopic() || !r.takesRules(topic) {
		return t, false
	}
	if rules.Topic != nil {
		t = rules.Topic(topic)
	}
	ownAge = t.MaxAge > 0
	if !ownAge && rules.TopicAge != nil {
		t.MaxAge = rules.TopicAge(topic)
	}
	if t.MaxAge == Forever {
		t.MaxAge = 0
	}
	if origin.OfGroup(topic) { // a retry goes once it is read, and only an age takes a dead letter
		t.MaxBytes, t.DropFinished = 0, false
	}
	return t, ownAge
}

// ruledTopics returns the topics that have rules. Unless storeAge is 0, it applies to those without an age of their own. It leaves
// retries and dead letters to the passes, which count them.
func (r *Retainer) ruledTopics(storeAge time.Duration) map[string]TopicRules {
	ruled := map[string]TopicRules{}
	var ordinary []string
	for topic := range r.files.Queues.Topics() {
		rules, ownAge := r.rulesOf(topic)
		if rules != (TopicRules{}) {
			ruled[topic] = rules
		}
		if !ownAge && r.takesRules(topic) && !origin.OfGroup(topic) {
			ordinary = append(ordinary, topic)
		}
		outlivesOthers := ownAge && (rules.MaxAge == 0 || rules.MaxAge > r.Rules().MaxAge)
		if outlivesOthers && storeAge == 0 && r.store.MayTrimOld() { // it may fill its segments so well that they stay
			storeAge = r.dueAge()
		}
	}
	for _, topic := range ordinary {
		if rules := ruled[topic]; storeAge > 0 && (rules.MaxAge <= 0 || rules.MaxAge > storeAge) {
			rules.MaxAge = storeAge
			ruled[topic] = rules
		}
	}
	return ruled
}

// trimTopics applies the rules of all topics, and an age of the store unless that is 0. A topic that fails does not stop the others.
func (r *Retainer) trimTopics(ctx context.Context, storeAge time.Duration) error {
	hasRules := r.Rules().byTopic() || storeAge > 0
	if !hasRules || !r.store.MayTrim() {
		return nil
	}
	ruled := r.ruledTopics(storeAge)
	r.topics.mu.Lock()
	maps.DeleteFunc(r.topics.quotas, func(topic string, quota *quota) bool { return quota == nil || quota.limit != ruled[topic].MaxBytes })
	maps.DeleteFunc(r.topics.dropped, func(q *consumequeue.Queue, _ int64) bool { return ruled[q.Topic()] == TopicRules{} })
	r.topics.mu.Unlock()
	if len(ruled) == 0 {
		return nil
	}
	t, err := r.newTrimming(ctx, ruled)
	if err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(ruled)) {
		err = cmp.Or(err, t.addTopic(ctx, topic))
	}
	return cmp.Or(err, t.commit(ctx))
}

// trimming collects the trims of some topics.
type trimming struct {
	*Retainer
	ruled map[string]TopicRules

	slowest       [service.PastLimits + 1]map[*consumequeue.Queue]removals.Unread // by the least grip
	firstJob      map[*consumequeue.Queue]int64                                   // the first that retention must keep
	firstExpiring map[*consumequeue.Queue]int64                                   // the first of the others
	jobs          map[string][]service.Unfinished                                 // that it must keep, by topic; only under MaxBytes

	dropped map[*consumequeue.Queue]int64
	trims   []catalog.Entry
}

// newTrimming finds what the groups have yet to finish.
func (r *Retainer) newTrimming(ctx context.Context, ruled map[string]TopicRules) (*trimming, error) {
	t := &trimming{
		Retainer: r, ruled: ruled, firstJob: map[*consumequeue.Queue]int64{}, firstExpiring: map[*consumequeue.Queue]int64{},
		jobs: map[string][]service.Unfinished{}, dropped: map[*consumequeue.Queue]int64{},
	}
	r.store.PublishOffsets(ctx)
	for grip := range t.slowest { // before the jobs, because an offset passes a job that stays open
		t.slowest[grip] = r.store.Unconsumed(service.Grip(grip))
	}
	return t, r.store.EachUnfinished(ctx, func(u service.Unfinished) {
		if u.Queue == nil {
			return
		}
		first := t.firstJob
		if u.MayExpire {
			first = t.firstExpiring
		} else if ruled[u.Topic].MaxBytes > 0 {
			t.jobs[u.Topic] = append(t.jobs[u.Topic], u)
		}
		first[u.Queue] = min(u.From, orNone(first, u.Queue))
	})
}

// orNone returns the offset of a queue, or math.MaxInt64.
func orNone(offsets map[*consumequeue.Queue]int64, q *consumequeue.Queue) int64 {
	if at, ok := offsets[q]; ok {
		return at
	}
	return math.MaxInt64
}

// unread returns the slowest group of a queue among those with at least some grip. Without one, the offset is math.MaxInt64.
func (t *trimming) unread(q *consumequeue.Queue, least service.Grip) removals.Unread {
	if u, ok := t.slowest[least][q]; ok {
		return u
	}
	return removals.Unread{Offset: math.MaxInt64}
}

// addTopic adds the trims of a topic in a round.
func (t *trimming) addTopic(ctx context.Context, topic string) error {
	quota := t.quotaOf(topic)
	if quota == nil {
		return t.add(topic, nil, 0)
	}
	return quota.Do(ctx, func() error {
		err := t.add(topic, quota, quota.limit)
		quota.used.Add(max(0, quota.counted-quota.used.Load())) // deliveries are news, but the count may lack the latest writes
		return err
	})
}

// add adds the trims of a topic. With a quota, whose turn the caller holds, they leave at most some bytes.
func (t *trimming) add(topic string, quota *quota, most int64) (err error) {
	rules, queues := t.ruled[topic], slices.Collect(t.files.Queues.Queues(topic))
	for _, q := range queues {
		t.dropped[q] = 0
		if u, isRead := t.slowest[service.NoGrip][q]; isRead && rules.DropFinished {
			_, end := t.store.InLog(q)
			t.dropped[q] = min(u.Offset, orNone(t.firstExpiring, q), end)
		}
	}
	if quota != nil {
		t.shrinkTopic(topic, queues, quota, most)
	}
	for _, q := range queues {
		firstJob := orNone(t.firstJob, q)
		before, failure := t.store.Due(q, min(t.dropped[q], firstJob), rules.MaxAge, min(t.unread(q, service.PastAge).Offset, firstJob))
		err = cmp.Or(err, failure)
		if before > 0 {
			trim := catalog.Entry{Kind: catalog.Trim, Name: topic, QueueID: q.ID(), Before: before}
			if !t.Rules().byTopic() {
				trim.Value = catalog.ByMaxAge
			}
			t.trims = append(t.trims, trim)
		}
	}
	return err
}

// commit lets the messages go.
func (t *trimming) commit(ctx context.Context) error {
	changed := false
	for q, at := range t.dropped {
		changed = changed || t.ruled[q.Topic()].DropFinished && at != t.topics.droppedOf(q)
	}
	if changed { // otherwise a crash could set a group back to messages that are gone
		t.store.SaveOffsets()
	}
	t.topics.mu.Lock()
	for q, at := range t.dropped {
		t.topics.dropped[q] = at
		if at == 0 {
			delete(t.topics.dropped, q)
		}
	}
	t.topics.mu.Unlock()
	return t.store.Trim(ctx, t.trims)
}
