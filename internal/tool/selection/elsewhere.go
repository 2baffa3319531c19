package selection

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// Held counts the messages that a selection misses only because they wait in one of the broker's own topics.
type Held struct {
	dir     *read.Dir
	filter  find.Filter
	waiting *pending.Waiting
	view    read.LogRecord
	topics  map[string]*heldIn // by the topic that holds them
}

type heldIn struct {
	kind         string
	count, first int64
}

// Watch returns a counter for a caller that walks the log anyway.
func (s *Selection) Watch(d *read.Dir) *Held {
	return &Held{dir: d, filter: s.Clone().Bounded(), waiting: pending.NewWaiting(d), topics: map[string]*heldIn{}}
}

// Add looks at a record. Records must come in log order within each topic.
func (h *Held) Add(ctx context.Context, r *read.LogRecord) {
	topic, queue, held := read.Destination(&r.Record)
	if !held || r.Damaged != "" || r.Archive != "" {
		return
	}
	h.view = *r
	h.view.Topic, h.view.QueueID = topic, queue
	if !find.Match(h.dir, &h.filter, &h.view) || find.Match(h.dir, &h.filter, r) {
		return
	}
	h.view = *r // passing r on would move each record of the walk to the heap
	if kind := h.waiting.Kind(ctx, &h.view); kind != "" {
		if h.topics[string(r.Topic)] == nil {
			h.topics[string(r.Topic)] = &heldIn{kind: kind, first: r.PhysicalOffset}
		}
		h.topics[string(r.Topic)].count++
	}
}

// Remarks returns one sentence for each topic in which messages wait.
func (h *Held) Remarks() (list []string) {
	states := map[string]string{
		pending.Timer: "wait for their time", pending.Delay: "wait for their delay level", pending.Transaction: "are uncommitted and wait",
	}
	for _, topic := range slices.Sorted(maps.Keys(h.topics)) {
		in := h.topics[topic]
		list = append(list, fmt.Sprintf(`matching messages that %s in %s: %d, the first at offset %d; "storectl pending" lists them`,
			states[in.kind], topic, in.count, in.first))
	}
	return list
}

// Elsewhere returns the remarks of [Held] for a caller that has not walked the log. It looks up a few keys or ids in the index.
// Otherwise it reads the log, if the store has topics in which messages wait.
func (s *Selection) Elsewhere(ctx context.Context, d *read.Dir) []string {
	if len(s.Topics)+len(s.Queues) == 0 && !strings.Contains(s.Where, "topic") {
		return nil // the search itself finds them
	}
	h, queued := s.Watch(d), QueuedTopics(d)
	var holders []find.Filter
	for _, topic := range names.HoldingTopics() {
		if queued[topic] || len(queued) == 0 {
			holders = append(holders, find.Filter{Topic: topic})
		}
	}
	if holders == nil {
		return nil
	}
	indexes, _ := fs.ReadDir(d.FS, "index") // without an index, the log is read
	if n := len(s.AllKeys) + len(s.IDs); n > 0 && n <= FewKeys && len(indexes) > 0 {
		for _, at := range s.lookUp(ctx, d, holders) {
			if r, ok, _ := d.RecordAt(at, finding.Ignore); ok {
				h.Add(ctx, &r)
			}
		}
		return h.Remarks()
	}
	needed := s.Bounded("topic", "queue")
	needed.OneOf = append(needed.OneOf, holders)
	var r read.LogRecord // declared here, so that it is allocated once
	var err error
	for r, err = range find.Narrow(d, &needed).Log(ctx, s.Range, finding.Ignore) {
		if err != nil { // the search itself reports it
			break
		}
		h.Add(ctx, &r)
	}
	return h.Remarks()
}

// lookUp returns the sorted physical offsets of the records in some topics that have one of the keys or ids.
func (s *Selection) lookUp(ctx context.Context, d *read.Dir, topics []find.Filter) (offsets []int64) {
	search := func(f find.Filter) {
		for r, err := range find.InLog(ctx, d, f, find.Options{IndexOnly: true}, finding.Ignore) {
			if err == nil {
				offsets = append(offsets, r.PhysicalOffset)
			}
		}
	}
	for _, in := range topics {
		for _, key := range s.AllKeys {
			search(find.Filter{Topic: in.Topic, Key: key})
		}
		for _, id := range s.IDs {
			search(find.Filter{Topic: in.Topic, ID: id})
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}
