// Package pending lists the messages of a store that are not finished.
//
// The answer comes from the commit log and the saved progress, so lost or lagging queues hide nothing. A first pass works out
// the state of timers, POP and transactions. A second pass yields the messages. Memory grows with that state, but not with
// the number of delayed messages, retries or dead letters.
package pending

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// The kinds of items.
const (
	Timer          = "timer"
	Delay          = "delay"
	Unacknowledged = "unacknowledged"
	Retry          = "retry"
	Dead           = "dead"
	Transaction    = "transaction"
	GivenUp        = "given-up"
)

// Retrying is not the kind of any item. In a query it selects the items with [Item.Retrying], and tables show it for them.
const Retrying = "retrying"

// Kinds returns all kinds of items.
func Kinds() []string {
	return []string{Timer, Delay, Unacknowledged, Retry, Dead, Transaction, GivenUp}
}

// Item is one unfinished message. Names are in their stored form.
type Item struct {
	Kind string
	// Retrying marks an Unacknowledged job that no worker has, because the last one has failed or postponed it.
	Retrying bool
	// Topic is the topic that the producer named. If the store does not tell, it is the retry or dead-letter topic.
	Topic string
	// QueueID is the queue in Topic. Most retries and dead letters do not record it, and have their own queue here.
	QueueID int32
	// Group is the consumer group, or the producer group of a transaction. Timers and delayed messages have none.
	Group string
	Keys  []string
	Tag   string
	// Due is when the message is delivered or comes back, in ms. It is 0 for dead letters and transactions.
	Due            int64
	PhysicalOffset int64
	// Attempts is how often the group has received a job, a retry or a dead letter, or how often a transaction was checked.
	Attempts int
	// LastError is the text of the last failure of a job, if its worker has given one. For a transaction it is the
	// history, if that is unusual.
	LastError string
	// Outcome is what the log shows of a transaction. RocketMQ can leave one open that is committed or rolled back.
	Outcome transactions.Outcome
	// Record is the message as stored. Its slices are valid until the next step of the iteration.
	Record read.LogRecord
}

// Label returns the kind of an item for people.
func (it *Item) Label() string {
	if it.Retrying {
		return Retrying
	}
	return it.Kind
}

// Since returns when an item became due, or else when it was stored, in ms.
func (it *Item) Since() int64 { return cmp.Or(it.Due, it.Record.StoreTimestamp) }

// grace is how long a message may be due, or a transaction open, before it counts as stuck, in ms. A broker saves its progress sooner.
const grace = 60_000

// IsStuckAt reports whether an item needs an operator at a time in ms.
func (it *Item) IsStuckAt(now int64) bool {
	return it.Kind == Dead || it.Kind == GivenUp || it.Since() <= now-grace
}

// Query selects items. The zero value selects all.
type Query struct {
	// Filter sees the Topic and QueueID of the item, unless it names the topic that holds the record.
	Filter        find.Filter
	Groups, Kinds []string
	// StuckAt, if not 0, selects the items for which [Item.IsStuckAt] that time is true.
	StuckAt int64
	// Range bounds the physical offsets of the items.
	Range read.LogRange
	// Archived, if not nil, continues an earlier list among archived retries and dead letters.
	Archived find.ArchiveProgress
	// Losses also reports the lost records about jobs for which the next opening moves groups back.
	Losses bool
}

func (q *Query) wants(kinds ...string) bool {
	return len(q.Kinds) == 0 || slices.ContainsFunc(kinds, func(k string) bool { return slices.Contains(q.Kinds, k) })
}

func (q *Query) wantsGroup(group string) bool {
	return len(q.Groups) == 0 || names.Among(q.Groups, group)
}

// List yields the unfinished messages in log order, archived ones first and those of light queues last. A message appears once for each group that
// has it open. List reports damage and state that it cannot read, and continues. An error ends the list.
func List(ctx context.Context, d *read.Dir, q Query, report func(finding.Finding)) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		l := &lister{dir: d, query: q, report: report, yield: yield}
		if err := l.run(ctx); err != nil && !errors.Is(err, finding.ErrStop) {
			yield(Item{}, cmp.Or(ctx.Err(), err))
		}
	}
}

// lister is one run of List.
type lister struct {
	dir    *read.Dir
	query  Query
	report func(finding.Finding)
	yield  func(Item, error) bool
	view   read.LogRecord // what the filter sees
	state
}

func (l *lister) run(ctx context.Context) error {
	for _, kind := range l.query.Kinds {
		if kind != Retrying && !slices.Contains(Kinds(), kind) {
			return fmt.Errorf("unknown kind %q: use one of %s", kind, strings.Join(Kinds(), ", "))
		}
	}
	if err := l.readState(ctx); err != nil {
		return err
	}
	if l.delayed && l.query.wants(Delay, Retry) {
		deriver, release, err := l.dir.Deriver("", func(f finding.Finding) {
			f.Text = "the queue lacks delivery times, so the due times of this level assume the default messageDelayLevel"
			l.report(f)
		})
		if err != nil {
			return err
		}
		defer release()
		l.deriver = deriver
	}
	if err := l.dir.EachServed(ctx, l.records(ctx), l.visit); err != nil {
		return err
	}
	return l.visitUnseenPops(ctx)
}

// records yields the records of the second pass, with the retries and dead letters that only an archive has.
func (l *lister) records(ctx context.Context) iter.Seq2[read.LogRecord, error] {
	set := l.dir.Archives()
	defer set.Close()
	var ofGroups []find.Filter
	for _, q := range set.Queues {
		if names.OfGroup([]byte(q.Topic)) {
			ofGroups = append(ofGroups, find.Filter{Topic: q.Topic})
		}
	}
	log := func(yield func(read.LogRecord, error) bool) {
		if l.span.To > 0 {
			l.dir.Log(ctx, l.span, finding.Ignore)(yield)
		}
	}
	o := find.ArchiveOptions{Filter: find.Filter{OneOf: [][]find.Filter{ofGroups}}, Range: l.query.Range, Progress: l.query.Archived}
	return find.WithArchived(ctx, l.dir, log, o, l.report)
}

// emit completes an item and yields it, if the query selects it.
func (l *lister) emit(it Item, r *read.LogRecord) error {
	q := &l.query
	wanted := q.wants(it.Kind, it.Label()) && q.wantsGroup(it.Group)
	archivedCopy := r.Archive != "" && names.OfGroup(r.Topic) // records has selected those by the range
	early := max(0, r.PhysicalOffset) < q.Range.From && !archivedCopy
	late := q.Range.To > 0 && r.PhysicalOffset >= q.Range.To
	if !wanted || early || late {
		return nil
	}
	if l.isRemoved(&it, r) {
		return nil
	}
	l.view = *r
	if !NamesTopic(&q.Filter, r.Topic) {
		l.view.Topic, l.view.QueueID = []byte(it.Topic), it.QueueID
	}
	if it.Kind == Transaction || it.Kind == GivenUp {
		l.view.SysFlag = r.SysFlag.WithTransaction(message.FlagPrepared)
	}
	if !find.Match(l.dir, &q.Filter, &l.view) {
		return nil
	}
	it.Keys = slices.AppendSeq([]string{}, message.Keys(property(r, message.PropertyKeys)))
	it.Tag, it.PhysicalOffset, it.Record = property(r, message.PropertyTags), r.PhysicalOffset, *r
	if q.StuckAt != 0 && !it.IsStuckAt(q.StuckAt) {
		return nil
	}
	if names.OfGroup(r.Topic) {
		it.LastError = cmp.Or(it.LastError, pops.LastErrorOf(&r.Record))
	}
	if !l.yield(it, nil) {
		return finding.ErrStop
	}
	return nil
}

// NamesTopic reports whether a filter asks for a topic by its name.
func NamesTopic(f *find.Filter, topic []byte) bool {
	for _, list := range f.OneOf {
		for i := range list {
			if NamesTopic(&list[i], topic) {
				return true
			}
		}
	}
	return f.Topic == string(topic)
}

func property(r *read.LogRecord, name string) string {
	return string(message.Lookup(r.Properties, name))
}
