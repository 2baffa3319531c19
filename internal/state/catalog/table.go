package catalog

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/google/btree"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/ordered"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Table is the result of the catalog's records. Many goroutines may read it while none changes or clones it.
type Table struct {
	// Last is the last record that was applied.
	Last Position

	prunedTo   int64 // removals before this physical offset may be missing
	trims      map[names.Queue]Entry
	deleted    map[string]int64  // physical offsets by topic; they outlive the log, so they take less room than entries
	described  map[string]string // the values of those deletions that have one
	values     ordered.Set[Entry]
	valueBytes int64
	// earlier holds the values that count instead, while the log starts before the physical offset in their field Before.
	earlier []Entry
}

// NewTable returns a table that has read nothing.
func NewTable() *Table {
	return &Table{
		Last: Position{At: -1}, trims: map[names.Queue]Entry{}, deleted: map[string]int64{}, described: map[string]string{},
		values: btree.NewG(16, func(a, b Entry) bool { return a.Name < b.Name }),
	}
}

// Clone returns an independent copy.
func (t *Table) Clone() *Table {
	c := *t
	c.trims, c.deleted, c.described, c.values = maps.Clone(t.trims), maps.Clone(t.deleted), maps.Clone(t.described), ordered.Clone(t.values)
	return &c
}

// Apply applies a record, unless it lies at or before Last.
func (t *Table) Apply(r Record) {
	if r.At <= t.Last.At {
		return
	}
	for _, e := range r.Entries {
		t.add(e)
	}
	t.Last = r.Position
}

func (t *Table) add(e Entry) {
	var old Entry
	var had bool
	switch e.Kind {
	case Trim:
		t.trims[names.Queue{Topic: e.Name, ID: e.QueueID}] = e
	case DeleteTopic:
		t.deleted[e.Name] = e.At
		delete(t.described, e.Name)
		if e.Value != "" {
			t.described[e.Name] = e.Value
		}
	case SetValue:
		e.Before = 0 // in a file it marks an earlier value
		old, had = t.values.ReplaceOrInsert(e)
		t.valueBytes += e.Size()
	case DeleteValue:
		old, had = t.values.Delete(e)
	}
	if had {
		t.valueBytes -= old.Size()
	}
}

// Removals returns the last trim of each queue and the last deletion of each topic, in the order of the log.
func (t *Table) Removals() []Entry {
	all := slices.Collect(maps.Values(t.trims))
	for topic := range t.deleted {
		all = append(all, t.deletionOf(topic))
	}
	slices.SortFunc(all, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.At, b.At), strings.Compare(a.Name, b.Name), cmp.Compare(a.QueueID, b.QueueID))
	})
	return all
}

// Prune forgets the removals before the start of the log. A deletion stays until its topic is back, because it also keeps the
// topic's empty queues out of lists.
func (t *Table) Prune(logStart int64, isBack func(deletion Entry) bool) {
	t.prunedTo = logStart
	maps.DeleteFunc(t.trims, func(_ names.Queue, e Entry) bool { return e.At < logStart })
	t.forgetDeletions(func(e Entry) bool { return e.At < logStart && isBack(e) })
}

func (t *Table) forgetDeletions(match func(Entry) bool) {
	for topic := range t.deleted {
		if match(t.deletionOf(topic)) {
			delete(t.deleted, topic)
			delete(t.described, topic)
		}
	}
}

// deletionOf returns a topic's last deletion, or the zero Entry.
func (t *Table) deletionOf(topic string) Entry {
	at, ok := t.deleted[topic]
	if !ok {
		return Entry{}
	}
	return Entry{Kind: DeleteTopic, Name: topic, Value: t.described[topic], At: at}
}

// DeletedAt returns the physical offset of a topic's last deletion, or 0.
func (t *Table) DeletedAt(topic string) int64 { return t.deleted[topic] }

// RemovalsOf returns the last deletion and the last trim of a queue. A missing one is the zero Entry.
func (t *Table) RemovalsOf(topic string, id int32) [2]Entry {
	return [2]Entry{t.deletionOf(topic), t.trims[names.Queue{Topic: topic, ID: id}]}
}

// RemovalOf returns the entry that has removed a record, if there is one. That includes the delayed and timed messages of a
// deleted topic, but not its open transactions.
func (t *Table) RemovalOf(r *commitlog.Record) (Entry, bool) {
	if len(t.trims)+len(t.deleted) == 0 || !r.SysFlag.Queued() {
		return Entry{}, false
	}
	topic, origin := r.Topic, r.PhysicalOffset
	if string(topic) == names.ScheduleTopic || string(topic) == names.TimerTopic {
		timer, _ := timerindex.Parse(r)
		topic = timer.Topic
		if timer.Origin >= 0 && !timer.Recall && string(r.Topic) == names.TimerTopic {
			origin = timer.Origin
		}
	}
	if origin < t.deleted[string(topic)] {
		return t.deletionOf(string(topic)), true
	}
	// RocketMQ may have started the queue again at 0, so the queue offset alone does not decide.
	e := t.trims[names.Queue{Topic: string(r.Topic), ID: r.QueueID}]
	return e, r.PhysicalOffset < e.At && r.QueueOffset < e.Before
}

// Value returns the entry that has set a key.
func (t *Table) Value(key string) (Entry, bool) { return t.values.Get(Entry{Name: key}) }

// Values yields the values whose keys have a prefix, sorted by key.
func (t *Table) Values(prefix string) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		t.values.AscendGreaterOrEqual(Entry{Name: prefix}, func(e Entry) bool { return strings.HasPrefix(e.Name, prefix) && yield(e) })
	}
}

// ValueBytes returns the sum of [Entry.Size] over all values.
func (t *Table) ValueBytes() int64 { return t.valueBytes }
