package removals

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Unread is the first message of a queue that some group has not consumed.
type Unread struct {
	Offset int64 // queue offset
	Group  string
}

// Groups selects consumer groups.
type Groups func(topic, group string) bool

// Unconsumed returns the slowest of some groups in each queue.
func (k *Service) Unconsumed(of Groups) map[*consumequeue.Queue]Unread {
	slowest := map[*consumequeue.Queue]Unread{}
	k.eachReader(of, func(q *consumequeue.Queue, u Unread) {
		if other, ok := slowest[q]; !ok || u.Offset < other.Offset {
			slowest[q] = u
		}
	})
	return slowest
}

// eachReader visits some groups in each queue that they read. A group with an offset in one queue of a topic reads all of them.
// Retry topics are the exception, because earlier releases have parked jobs in a queue that nobody reads.
func (k *Service) eachReader(of Groups, visit func(*consumequeue.Queue, Unread)) {
	seen, all := map[pops.Key]bool{}, k.opts.WorkQueues()
	for _, o := range k.store.Progress().List() {
		all = append(all, pops.Key{Topic: o.Topic, Name: o.Group})
	}
	for _, key := range all {
		if names.OfStore(key.Topic) || seen[key] {
			continue
		}
		seen[key] = true
		if !of(key.Topic, key.Name) {
			continue
		}
		offsets := k.store.Progress().GroupOffsets(key.Topic, key.Name)
		for q := range k.store.Reader().Queues(key.Topic) {
			if at, reads := offsets[q.ID()]; reads || !strings.HasPrefix(q.Topic(), names.RetryPrefix) {
				visit(q, Unread{at, key.Name})
			}
		}
	}
}

// Laggards returns each topic@group that has yet to consume a message before a physical offset, in order. A retry of a job counts
// for its topic.
func (k *Service) Laggards(before int64, of Groups) (consumers []string) {
	k.eachReader(of, func(q *consumequeue.Queue, u Unread) {
		if !k.store.Encoder().Compacted.Has(q.Topic()) && k.firstFrom(q, u.Offset) < before {
			key, _ := pops.KeyOf(q.Topic(), u.Group)
			consumers = append(consumers, key.String())
		}
	})
	slices.Sort(consumers)
	return slices.Compact(consumers)
}

// Backlog returns how many messages the offsets of some groups have yet to pass, and how many of those groups read each topic.
func (k *Service) Backlog(of Groups) (messages int64, readers map[string]int64) {
	readers = map[string]int64{}
	counted := func(topic, group string) bool {
		selected := of(topic, group)
		if selected {
			readers[topic]++
		}
		return selected
	}
	k.eachReader(counted, func(q *consumequeue.Queue, u Unread) {
		first, end := k.bounds(q)
		gap := max(0, q.Reserved()-end) // no group can pass it before the next put
		messages += max(0, q.NextOffset()-gap-max(first, u.Offset))
	})
	return messages, readers
}

// firstFrom returns the physical offset of a queue's first message from a queue offset on, or math.MaxInt64. If a unit does not lead
// to its record, the message may be anywhere, and the result is 0.
func (k *Service) firstFrom(q *consumequeue.Queue, from int64) int64 {
	rd := k.store.Reader()
	first, end := k.bounds(q)
	if kept, ok := rd.KeptOf(q); ok {
		first = max(first, min(kept.First, kept.End()))
	}
	for at := rd.SkipGap(q, max(first, from)); at < end; at = rd.SkipGap(q, at+1) {
		u, err := rd.Unit(q, at)
		if u.IsFiller() {
			continue
		}
		if h, peekErr := rd.Peek(u.PhysicalOffset); err != nil || peekErr != nil || h.Size != u.Size {
			return 0
		}
		return u.PhysicalOffset
	}
	return math.MaxInt64
}

// maxTrims limits the trims of one batch.
const maxTrims = 4096

// Due returns the queue offset before which a trim would take messages, or 0. It takes those before one offset, and those before
// another that have an age, unless that is 0.
func (k *Service) Due(q *consumequeue.Queue, allBefore int64, age time.Duration, agedBefore int64) (before int64, err error) {
	first, end := k.served(q)
	if age > 0 {
		young := ages.Younger(age.Milliseconds(), k.store.Now())
		before, err = k.opts.OffsetAt(q, young, first, min(first+1, end)) // mostly the first message is young
		if err == nil && before > first {
			before, err = k.opts.OffsetAt(q, young, first, min(end, agedBefore))
		}
	}
	if before = max(before, allBefore); err != nil || before <= first {
		return 0, err
	}
	return before, nil
}

// TrimAll is Trim for any number of trims. announce precedes each batch, and its result follows one that is stored.
// A batch that fails does not stop the others.
func (k *Service) TrimAll(ctx context.Context, trims []catalog.Entry, announce func(context.Context, []catalog.Entry) (stored func())) (err error) {
	rd := k.store.Reader()
	for part := range slices.Chunk(trims, maxTrims) {
		stored := announce(ctx, part)
		err = cmp.Or(err, k.Trim(ctx, part...))
		last := part[len(part)-1]
		if k.Floor(rd.Queue(last.Name, last.QueueID)) >= last.Before { // also after a failed wait for the disk
			stored()
		}
	}
	return err
}
