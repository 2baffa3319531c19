package retention

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
)

// The limit of a topic
//
// A look counts the bytes of a topic, and drops its oldest messages down to the limit. Each round looks. Between two looks, writes add
// their sizes to the count. The write that would pass the limit by more than its margin looks itself, so it waits for no pass.
// If groups keep too much, that write is refused.
//
// For example, a topic of 80 MB takes puts up to 90 MB. The next put trims it to 80 MB, or fails if a work queue has yet to finish them.
// A handler's puts go on up to 100 MB. A handler of that very topic may go on to 120 MB, or the others could keep it from draining.
//
// A look reads only the units that are new, because it remembers their sums in parts.

const (
	partsPerQuota = 64 // a look drops whole parts, so it may take that share of the limit too much
	longestLook   = 10 * time.Second
)

// quota applies the MaxBytes of one topic.
type quota struct {
	limit int64
	used  atomic.Int64 // bytes at the last look, and of the writes since
	looks atomic.Int64 // that have begun

	// Turn is held during a look. It guards the fields below.
	service.Turn
	counted int64 // bytes at the last look
	parts   map[*consumequeue.Queue][]part
	cut     map[*consumequeue.Queue]int64 // the queue offsets before which the looks have dropped the messages
	keepers []string                      // the groups that kept the last look from dropping enough
	warned  time.Time
	rested  time.Time // after a refusal, no write looks before then
}

// part is a range of a queue.
type part struct {
	kept.Span
	queue    *consumequeue.Queue
	bytes    int64
	physical int64 // offset of its last record
}

// quotaOf returns nil for a topic without a limit.
func (r *Retainer) quotaOf(topic string) *quota {
	t := &r.topics
	t.mu.RLock()
	found, isKnown := t.quotas[topic]
	t.mu.RUnlock()
	if isKnown {
		return found
	}
	topic = strings.Clone(topic) // it may point into a record
	if rules, _ := r.rulesOf(topic); rules.MaxBytes > 0 {
		found = &quota{limit: rules.MaxBytes, Turn: service.NewTurn(), parts: map[*consumequeue.Queue][]part{}, cut: map[*consumequeue.Queue]int64{}}
		for range r.files.Queues.Queues(topic) {
			found.used.Store(2 * unlimited) // so the first write looks
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if other, isKnown := t.quotas[topic]; isKnown {
		return other
	}
	t.quotas[topic] = found
	return found
}

// LimitsTopics reports whether any topic may have a limit.
func (r *Retainer) LimitsTopics() bool { return r.Rules().Topic != nil }

// Limits reports whether a topic has one.
func (r *Retainer) Limits(topic string) bool { return r.quotaOf(topic) != nil }

// Admit returns nil once a write may add some bytes to a topic.
func (r *Retainer) Admit(ctx context.Context, topic string, size int64, margin write.Margin) error {
	quota := r.quotaOf(topic)
	if quota == nil {
		return nil
	}
	limit := min(quota.limit, unlimited)
	if size > limit {
		return &change.TopicError{Topic: strings.Clone(topic), Limit: limit, Size: size}
	}
	stop := limit + limit/8*int64(margin)
	if quota.take(size, stop) || !r.store.Leads() || !r.store.MayTrim() {
		return nil
	}
	return r.makeRoom(ctx, strings.Clone(topic), quota, size, stop)
}

// take counts a write, unless the topic would then have more bytes than stop.
func (q *quota) take(size, stop int64) bool {
	for {
		used := q.used.Load()
		if used+size > stop {
			return false
		}
		if q.used.CompareAndSwap(used, used+size) {
			return true
		}
	}
}

// makeRoom looks for a write that does not fit. If the look fails, the write goes on, and meets the cause itself.
func (r *Retainer) makeRoom(ctx context.Context, topic string, quota *quota, size, stop int64) (refusal error) {
	arrival := quota.looks.Load()
	bounded, cancel := context.WithTimeout(ctx, longestLook) // the disk may hang
	defer cancel()
	err := quota.Do(bounded, func() error {
		if quota.take(size, stop) {
			return nil
		}
		isFull := func() bool { return len(quota.keepers) > 0 && quota.counted+size > stop }
		if isRecent := quota.looks.Load() > arrival; !isRecent || !isFull() {
			if err := r.lookFor(bounded, topic, quota, min(quota.limit, stop-size)); err != nil {
				return err
			}
		}
		if !isFull() {
			quota.used.Add(size)
			return nil
		}
		refusal = &change.TopicError{Topic: topic, Limit: quota.limit, Groups: quota.keepers}
		return nil
	})
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("wait for room in topic %s: %w", topic, ctx.Err())
	}
	return refusal
}

// lookFor is the look of a write, which leaves at most some bytes. The caller holds the quota's turn.
func (r *Retainer) lookFor(ctx context.Context, topic string, quota *quota, most int64) error {
	const restPerLook = 4 // a producer that tries again at once must not slow the workers down
	if err := r.pause(ctx, time.Until(quota.rested)); err != nil {
		return err
	}
	quota.looks.Add(1)
	used := quota.used.Load()
	if err := r.store.WaitWritten(ctx); err != nil {
		return err
	}
	began := time.Now()
	rules, _ := r.rulesOf(topic)
	t, err := r.newTrimming(ctx, map[string]TopicRules{topic: rules})
	if err != nil {
		return err
	}
	_ = t.add(topic, quota, most) // the next round tries again, and reports a failure
	quota.used.Add(quota.counted - used)
	if len(quota.keepers) > 0 && len(t.trims) == 0 {
		quota.rested = time.Now().Add(min(restPerLook*time.Since(began), time.Second))
	}
	_ = t.commit(ctx) // likewise
	return nil
}

// shrinkTopic counts a topic, and drops its oldest messages until it has at most some bytes.
func (t *trimming) shrinkTopic(topic string, queues []*consumequeue.Queue, quota *quota, most int64) {
	var parts []part
	for _, q := range queues {
		first, end := t.store.InLog(q)
		from := max(first, t.dropped[q], min(quota.cut[q], t.unread(q, service.PastLimits).Offset))
		quota.parts[q] = t.recount(q, quota.parts[q], kept.Span{From: from, To: end}, quota.limit/partsPerQuota/int64(len(queues)))
		parts, quota.cut[q] = append(parts, quota.parts[q]...), from
	}
	jobs, keepers := t.jobsOf(topic)
	quota.counted = 0
	for q, spans := range jobs { // those in the parts count there
		_, isOwn := quota.cut[q]
		_, end := t.store.InLog(q)
		if isOwn {
			end = quota.cut[q]
		}
		quota.counted += t.bytesWithin(q, spans, kept.Span{To: end})
	}
	for _, p := range parts {
		quota.counted += p.bytes
	}
	slices.SortFunc(parts, func(a, b part) int { return cmp.Compare(a.physical, b.physical) })
	for _, p := range parts {
		if quota.counted <= most {
			break
		}
		if firm := t.unread(p.queue, service.PastLimits); firm.Offset < p.To {
			keepers[firm.Group] = true
			p.To = max(p.From, firm.Offset)
			p.bytes = t.bytesOf(p.queue, p.Span)
		}
		if p.From < p.To {
			quota.counted -= p.bytes - t.bytesWithin(p.queue, jobs[p.queue], p.Span)
			quota.cut[p.queue] = p.To
		}
	}
	for _, q := range queues {
		t.dropped[q] = quota.cut[q]
	}
	t.noteKeepers(topic, quota, keepers, quota.counted > most)
}

func (t *trimming) noteKeepers(topic string, quota *quota, keepers map[string]bool, isTooBig bool) {
	var groups []string
	if isTooBig {
		groups = slices.Sorted(maps.Keys(keepers))
		groups = groups[:min(len(groups), mostNamed)]
	}
	if len(groups) > 0 && time.Since(quota.warned) > time.Minute {
		quota.warned = time.Now()
		t.logger.Warn("a topic has reached its MaxBytes with messages that a group has not finished", "topic", topic, "groups", groups)
	}
	quota.keepers = groups
}

// jobsOf returns the jobs of a topic, also those in retry topics, and their groups.
func (t *trimming) jobsOf(topic string) (jobs map[*consumequeue.Queue][]kept.Span, groups map[string]bool) {
	jobs, groups = map[*consumequeue.Queue][]kept.Span{}, map[string]bool{}
	for _, u := range t.jobs[topic] {
		jobs[u.Queue], groups[u.Group] = append(jobs[u.Queue], u.Span), true
	}
	for q, spans := range jobs {
		jobs[q] = kept.Merge(spans)
	}
	return jobs, groups
}

// recount returns parts of about some bytes that cover a range of a queue. It reuses those of the last look.
func (r *Retainer) recount(q *consumequeue.Queue, parts []part, all kept.Span, size int64) []part {
	parts = slices.DeleteFunc(parts, func(p part) bool { return p.To <= all.From })
	if len(parts) == 0 || parts[0].From > all.From {
		parts = []part{{From: all.From, To: all.From, queue: q}}
	}
	if first := &parts[0]; first.From < all.From {
		first.From = all.From
		first.bytes = r.bytesOf(q, first.Span)
	}
	last := &parts[len(parts)-1]
	for at, u := range r.units(q, kept.Span{From: last.To, To: all.To}) {
		if last.bytes > 0 && last.bytes+int64(u.Size) > size {
			parts = append(parts, part{From: last.To, queue: q, physical: last.physical})
			last = &parts[len(parts)-1]
		}
		last.To, last.bytes, last.physical = at+1, last.bytes+int64(u.Size), max(last.physical, u.PhysicalOffset)
	}
	return parts
}

// bytesWithin returns the bytes of the records in some spans, as far as those lie within another.
func (r *Retainer) bytesWithin(q *consumequeue.Queue, spans []kept.Span, within kept.Span) (bytes int64) {
	for _, s := range spans {
		bytes += r.bytesOf(q, kept.Span{From: max(s.From, within.From), To: min(s.To, within.To)})
	}
	return bytes
}

func (r *Retainer) bytesOf(q *consumequeue.Queue, span kept.Span) (bytes int64) {
	for _, u := range r.units(q, span) {
		bytes += int64(u.Size)
	}
	return bytes
}

// units yields the units of a range. It leaves out those that are damaged or gone, which must not drop any message.
func (r *Retainer) units(q *consumequeue.Queue, span kept.Span) iter.Seq2[int64, consumequeue.Unit] {
	return func(yield func(int64, consumequeue.Unit) bool) {
		rd := r.engine.Reader
		for at := span.From; at < span.To; at = rd.SkipGap(q, at+1) {
			u, err := rd.Unit(q, at)
			isSound := err == nil && u.Valid() && !u.IsFiller() && int64(u.Size) <= r.files.Log.SegmentSize()
			if isSound && !yield(at, u) {
				return
			}
		}
	}
}
