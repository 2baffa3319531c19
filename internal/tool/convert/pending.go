package convert

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// place is where a record is queued.
type place struct {
	queue names.Queue
	at    int64
}

func placeOf(r *commitlog.Record) place {
	return place{names.Queue{Topic: string(r.Topic), ID: r.QueueID}, r.QueueOffset}
}

// side is the source or the result, for a comparison of their pending messages.
type side struct {
	dir     *read.Dir
	tables  *pending.Tables
	jobs    *pops.State
	before  int64                 // the records from this physical offset on do not count
	ends    map[names.Queue]int64 // queue offsets after the last units
	origins map[place]place       // nil for the source
	pending ledger
}

// addOne adds a message under its place in the source.
func (s *side) addOne(group, topic, kind string, p place) {
	p = cmp.Or(s.origins[p], p)
	s.pending.add(account{group, topic, kind, p.queue}, p.at, p.at+1)
}

// comparePending lists, for each group and topic, the messages that only one of the two stores would deliver.
func (c *conversion) comparePending(ctx context.Context) error {
	source, err1 := c.pendingInSource(ctx)
	result, err2 := c.pendingInResult(ctx)
	if err := cmp.Or(err1, err2); err != nil {
		c.lostf("what the source and the result owe could not be compared: %v", err)
		return ctx.Err()
	}
	reportEntries(c, "topic", &source.tables.Topics.Table, &result.tables.Topics.Table)
	reportEntries(c, "group", &source.tables.Groups.Table, &result.tables.Groups.Table)
	if want, got := c.source.OffsetsFile(), &result.tables.Offsets; got.File() != want && got.Table.Len() > 0 {
		c.lostf("the offsets of all groups, for RocketMQ: they are in %s, but it reads %s", got.File(), want)
	}
	for _, d := range source.pending.without(result.pending) {
		c.lostf("%v that the result lacks: %d, the first at offset %d of %s", d.account, d.count, d.first, d.queue)
	}
	report := c.lostf
	if c.opts.DropUncommitted && c.layout.Uncommitted > 0 { // the dropped records may have finished them
		report = c.notef
	}
	for _, d := range result.pending.without(source.pending) {
		report("%v that only the result has: %d, the first at offset %d of %s", d.account, d.count, d.first, d.queue)
	}
	return nil
}

func reportEntries[T any](c *conversion, what string, source, result *config.Map[string, T]) {
	for name := range source.All() {
		if _, ok := result.Get(name); !ok {
			c.lostf("the settings of %s %s", what, name)
		}
	}
}

// pendingInSource takes the ends of the queues from the log, since those of a killed broker lag. compareQueues has checked the units.
func (c *conversion) pendingInSource(ctx context.Context) (*side, error) {
	s := &side{dir: c.source, jobs: c.jobs, before: c.keepBefore, ends: map[names.Queue]int64{}}
	for name, q := range c.queues {
		s.ends[name] = q.newEnd
	}
	return s, c.readPending(ctx, s)
}

func (c *conversion) pendingInResult(ctx context.Context) (_ *side, err error) {
	s := &side{dir: c.result, before: math.MaxInt64, origins: c.origins, ends: map[names.Queue]int64{}}
	if s.jobs, err = timers.Jobs(ctx, s.dir, pops.InQueues); err != nil {
		return nil, err
	}
	for u, err := range s.dir.Queues(ctx, read.QueueFilter{}, finding.Ignore) {
		if err != nil {
			return nil, err
		}
		if u.Batch == nil {
			s.ends[names.Queue{Topic: u.Topic, ID: u.QueueID}] = u.Index + 1
		}
	}
	return s, c.readPending(ctx, s)
}

func (c *conversion) readPending(ctx context.Context, s *side) error {
	s.pending, s.tables = ledger{}, pending.LoadTables(s.dir, finding.Ignore) // addWaiting reports unreadable tables
	if err := s.dir.ApplyBatchOffsets(ctx, &s.tables.Offsets); err != nil {
		return err
	}
	for _, gq := range s.jobs.Queues {
		queue := names.Queue{Topic: gq.StoredTopic(), ID: gq.ID}
		for at, j := range gq.Jobs {
			if c.isPending(gq, j) {
				s.addOne(gq.Name, gq.Topic, fmt.Sprintf("open jobs (tries: %d)", j.Tries), place{queue, at})
			}
		}
	}
	c.passPopped(s.jobs, &s.tables.Offsets)
	for key, offsets := range s.tables.Offsets.Table.All() {
		topic, group := config.SplitKey(key)
		for id, at := range offsets.All() {
			queue := names.Queue{Topic: topic, ID: id}
			if s.dir == c.source {
				at = c.lowered(queue, at+revive.Behind(group)) - revive.Behind(group)
			}
			s.addUnread(group, queue, at)
		}
	}
	return c.addWaiting(ctx, s)
}

// addUnread adds a group's offset and the messages after it. The offset counts too, since a group without one starts elsewhere.
func (s *side) addUnread(group string, queue names.Queue, next int64) {
	s.pending.add(account{group, queue.Topic, "saved offsets", queue}, next, next+1)
	var received []span
	if gq := s.jobs.Queues[pops.QueueKeyOf(queue.Topic, group, queue.ID)]; gq != nil {
		received = append(received, span{0, gq.Ended})
		for at := range gq.Done {
			received = append(received, span{at, at + 1})
		}
	}
	for _, unread := range subtract([]span{{max(0, next), s.ends[queue]}}, received) {
		s.pending.add(account{group, queue.Topic, "unread messages", queue}, unread.from, unread.to)
	}
}

// addWaiting adds the unfinished messages other than jobs.
func (c *conversion) addWaiting(ctx context.Context, s *side) error {
	kinds := map[string]string{
		pending.Timer: "waiting timers", pending.Delay: "delayed messages", pending.Retry: "retries", pending.Dead: "dead letters",
		pending.Transaction: "open transactions",
	}
	query := pending.Query{Kinds: slices.Collect(maps.Keys(kinds)), Range: read.LogRange{To: s.before}}
	for it, err := range pending.List(ctx, s.dir, query, func(f finding.Finding) {
		if f.Kind == finding.Unreadable {
			c.lostf("the comparison of what is owed is incomplete: %s: %s", f.File, f.Text)
		}
	}) {
		if err != nil {
			return err
		}
		s.addOne(it.Group, it.Topic, kinds[it.Kind], placeOf(&it.Record.Record))
	}
	return nil
}
