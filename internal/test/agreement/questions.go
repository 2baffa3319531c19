package agreement

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// moment is when a question is put to a store.
type moment int

const (
	reading moment = iota // at the time of the close, and without a write
	writing               // at the same time
	later                 // after all deadlines
)

// question adds facts about an open store. The facts named "wrong" list where the store contradicts itself.
type question struct {
	when moment
	ask  func(*consumer)
}

// questions returns the questions in the order in which they are put.
func questions() []question {
	return []question{
		{reading, (*consumer).countWaiting}, // timers; jobs, which are in flight
		{reading, (*consumer).findDelayed},
		{reading, (*consumer).listTransactions}, // transactions, which are open
		{reading, (*consumer).readQueues},       // messages, with their offsets; end; compacted
		{reading, (*consumer).readOffsets},      // offset, of a group, and the end of its queue
		{reading, (*consumer).listUnread},       // unread: the messages that a group still gets
		{reading, (*consumer).readValues},       // value
		{reading, (*consumer).readGroups},       // rules, of a crew; dead, the letters that were not redriven
		{writing, (*consumer).tryIDs},           // ids, which the store remembers
		{writing, (*consumer).compact},
		{later, (*consumer).commitAll},
		{later, (*consumer).workOffJobs},  // works: the jobs that a crew gets, with their attempts; order, within each key
		{later, (*consumer).readArrivals}, // arrives; delays, which are among them; dies, for dead letters
		{later, (*consumer).putNext},
	}
}

const (
	afterAllDeadlines = 11 * 365 * 24 * time.Hour
	settling          = 2 * time.Second // all that is due arrives in this time
)

// consumer puts the questions to one store.
type consumer struct {
	*trial
	home    *home
	store   *rocketstore.Store
	ends    map[names.Queue]int64 // at the time of the close
	delayed map[string]bool       // the labels of the messages with a delay level
}

// consume puts all questions to a store, and checks its files in between.
func (x *trial) consume(h *home) {
	c := &consumer{trial: x, home: h}
	o := x.held(h)
	c.visit(o, reading, writing)
	x.checkFiles(h, "wrong files")
	o.HoldDelayed, o.Now = false, running(x.Now+afterAllDeadlines.Milliseconds())
	c.visit(o, later)
}

// checkFiles adds a fact with a name if a check finds an error.
func (x *trial) checkFiles(h *home, name string) {
	for f, err := range checker.Run(x.ctx, must(read.Open(h.files())), checker.Options{}) {
		check(err)
		if f.Severity == finding.Error {
			x.facts[name] = f.String()
		}
	}
}

func (c *consumer) visit(o *rocketstore.Options, moments ...moment) {
	c.with(c.home, o, func(s *rocketstore.Store) {
		c.store = s
		for _, q := range questions() {
			if slices.Contains(moments, q.when) {
				q.ask(c)
			}
		}
	})
}

func (c *consumer) countWaiting() {
	stats := c.store.Stats()
	c.facts.setCount("timers", stats.Timers)
	c.facts.setCount("jobs", stats.Jobs)
}

func labelOf(r *commitlog.Record) string { return label(r.Flag, r.Properties, r.Body) }

// openTransactions returns the records of the open transactions.
func openTransactions(ctx context.Context, s *rocketstore.Store) (open []commitlog.Record) {
	for tx, err := range s.OpenTransactions(ctx) {
		check(err)
		r := must(commitlog.Decode(must((*assembly.Store)(s).RawAt(tx.PhysicalOffset))))
		r.QueueOffset = tx.Number
		open = append(open, r)
	}
	return open
}

func endOf(r *commitlog.Record, commit bool) rocketstore.TransactionEnd {
	group := string(message.Lookup(r.Properties, message.PropertyProducerGroup))
	return rocketstore.TransactionEnd{ProducerGroup: group, PreparedOffset: r.PhysicalOffset, Number: r.QueueOffset, Commit: commit}
}

func (c *consumer) listTransactions() {
	var open []string
	for _, r := range openTransactions(c.ctx, c.store) {
		open = append(open, labelOf(&r))
	}
	c.facts.setSorted("transactions", open)
}

// queues returns the queues of the subject, and the dead letters of its crews.
func (x *trial) queues() []names.Queue {
	all := slices.Clone(x.Queues)
	for _, crew := range x.Crews {
		all = append(all, names.Queue{Topic: names.DeadLetterPrefix + crew.Group})
	}
	return all
}

func (c *consumer) readQueues() {
	c.ends = map[names.Queue]int64{}
	for _, q := range c.queues() {
		info, _ := c.store.Queue(q.Topic, q.ID)
		c.ends[q] = info.Max
		c.facts.setCount("end "+q.String(), info.Max)
		c.facts.setList("messages "+q.String(), c.messages(q))
		if c.isCompacted(q) {
			c.facts["compacted "+q.Topic] = "yes"
		}
	}
}

func (c *consumer) isCompacted(q names.Queue) bool {
	_, _, err := c.store.Last(c.ctx, q.Topic, q.ID, "any")
	return err == nil
}

func (c *consumer) read(q names.Queue, from int64) (records []commitlog.Record) {
	for r, err := range c.store.Messages(q.Topic, q.ID, from) {
		check(err)
		records = append(records, r.Clone())
	}
	return records
}

// messages lists a queue. Each store runs its own rounds, so a compacted topic counts as the last value of each key.
func (c *consumer) messages(q names.Queue) (list []string) {
	records, compacted := c.read(q, rocketstore.FromOldest), c.isCompacted(q)
	last := map[string]int64{}
	for _, r := range records {
		last[string(compactlog.Key(&r))] = r.QueueOffset
	}
	for _, r := range records {
		key := string(compactlog.Key(&r))
		if compacted {
			if last[key] != r.QueueOffset {
				continue
			}
			found, ok, err := c.store.Last(c.ctx, q.Topic, q.ID, key)
			check(err)
			if ok != (len(r.Body) > 0) || ok && found.QueueOffset != r.QueueOffset {
				c.facts["wrong Last "+q.String()] = key
			}
			if len(r.Body) == 0 {
				continue
			}
		}
		list = append(list, strconv.FormatInt(r.QueueOffset, 10)+":"+labelOf(&r))
	}
	return list
}

func (c *consumer) readOffsets() {
	for _, p := range (*assembly.Store)(c.store).ConsumerOffsets() {
		info, _ := c.store.Queue(p.Topic, p.QueueID)
		c.addOffset(names.Queue{Topic: p.Topic, ID: p.QueueID}, p.Group, p.Offset, info.Max)
	}
}

// addOffset leaves out the offsets of crews. Those depend on which jobs are recorded, and the jobs show their effect.
func (x *trial) addOffset(q names.Queue, group string, offset, end int64) {
	if offset > 0 && slices.Contains(x.Queues, q) && x.crewOf(group) == nil {
		x.facts["offset "+q.String()+" "+group] = fmt.Sprintf("%d of %d", offset, end)
	}
}

func (c *consumer) listUnread() {
	for _, r := range c.Readers {
		name, from := r.String()+" "+r.Group, c.store.Cursor(r.Topic, r.Group, r.ID).Offset()
		if from > c.ends[r.Queue] {
			c.facts["wrong offset "+name] = "the group would skip new messages"
		}
		var unread []string
		for m := range strings.FieldsSeq(c.facts["messages "+r.String()]) {
			if offset, label, _ := strings.Cut(m, ":"); number(offset) >= from {
				unread = append(unread, label)
			}
		}
		c.facts.setList("unread "+name, unread)
	}
}

func (c *consumer) readGroups() {
	for _, crew := range c.Crews {
		s := must(c.store.ConsumerGroup(crew.Group).Status(c.ctx, crew.Topic))
		c.facts.setCount("dead "+crew.Group, s.DeadLetters)
		if s.Paused || s.Rate > 0 {
			c.facts["rules "+crew.Group] = fmt.Sprintf("paused %t, rate %g", s.Paused, s.Rate)
		}
	}
}

func (c *consumer) readValues() {
	for key, value := range must(c.store.Values(c.ctx, "")) {
		c.addValue(key, string(value))
	}
}

func (x *trial) addValue(key, value string) { x.facts["value "+key] = strconv.Quote(value) }

func (c *consumer) tryIDs() {
	var known []string
	for _, id := range c.IDs {
		b := c.store.NewBatch()
		b.IfNew(id)
		if _, err := b.Commit(c.ctx); errors.Is(err, rocketstore.ErrDuplicate) {
			known = append(known, id)
		} else {
			check(err)
		}
	}
	c.facts.setSorted("ids", known)
}

// compact checks that a round changes no last value.
func (c *consumer) compact() {
	for _, q := range slices.DeleteFunc(c.queues(), func(q names.Queue) bool { return !c.isCompacted(q) }) {
		check(c.store.Compact(c.ctx, q.Topic))
		if now := strings.Join(c.messages(q), " "); now != c.facts["messages "+q.String()] {
			c.facts["wrong round "+q.String()] = "leaves " + now
		}
	}
}

func (c *consumer) commitAll() {
	for _, r := range openTransactions(c.ctx, c.store) {
		if _, err := c.store.EndTransaction(c.ctx, endOf(&r, true)); errors.Is(err, rocketstore.ErrMessageIllegal) {
			c.facts["refused "+labelOf(&r)] = "commit"
		} else {
			check(err)
		}
	}
	time.Sleep(settling)
}

func (c *consumer) workOffJobs() {
	for _, crew := range c.Crews {
		options := crew.Options
		if crew.Remembered && !c.home.lacksSettings {
			options.Ordered, options.OrderByKey, options.MaxAttempts = false, false, 0
		}
		q := must(workqueue.Open(c.store, crew.Topic, crew.Group, &options))
		check(c.store.ConsumerGroup(crew.Group).Resume(c.ctx))
		var got, levels []string
		byKey := map[string][]string{}
		for jobs := receive(c.ctx, q, 64); len(jobs) > 0; jobs = receive(c.ctx, q, 64) {
			for _, j := range jobs {
				check(j.Ack(c.ctx))
				got = append(got, labelOfJob(j)+url.PathEscape(j.Name)+"@"+strconv.Itoa(j.Attempt))
				if key := c.orderKeyOf(&crew, j); key != "" {
					byKey[key] = append(byKey[key], labelOfJob(j))
				}
				if crew.Options.Priority && j.Attempt == 1 {
					levels = append(levels, strconv.Itoa(int(j.Message.QueueID)))
				}
			}
		}
		check(q.Close(c.ctx))
		c.facts.setSorted("works "+crew.Group, got)
		for key, labels := range byKey {
			c.facts.setList("order "+crew.Group+" "+key, labels)
		}
		if len(levels) > 0 {
			c.facts["works "+crew.Group] += " in the order of the levels " + strings.Join(levels, " ")
		}
	}
}

// orderKeyOf returns the key of a job, or "" if it has none. Messages that have arrived since the close have no promised order.
func (c *consumer) orderKeyOf(crew *Crew, j *workqueue.Job) string {
	q := names.Queue{Topic: crew.Topic, ID: j.Message.QueueID}
	switch key := j.Message.OrderKey(); {
	case j.Offset >= c.ends[q]:
	case crew.Options.Ordered:
		return q.String()
	case crew.Options.OrderByKey && key != "":
		return q.String() + " " + key
	}
	return ""
}

func labelOfJob(j *workqueue.Job) string {
	return label(j.Message.Flag, []byte(j.Message.Properties), j.Message.Body)
}

// receive returns up to n jobs, or none if none is due.
func receive(ctx context.Context, q *workqueue.Queue, n int) []*workqueue.Job {
	ctx, cancel := context.WithTimeout(ctx, settling)
	defer cancel()
	jobs, err := q.Receive(ctx, n)
	if ctx.Err() == nil {
		check(err)
	}
	return jobs
}

func (c *consumer) readArrivals() {
	c.findDelayed()
	delays := int64(0)
	for q := range c.ends {
		var arrived []string
		for _, r := range c.read(q, rocketstore.FromOldest) {
			if r.QueueOffset < c.ends[q] {
				continue
			}
			arrived = append(arrived, labelOf(&r))
			if slices.Contains(c.Queues, q) && string(r.Topic) == q.Topic && c.delayed[labelOf(&r)] {
				delays++
			}
		}
		if slices.Contains(c.Queues, q) {
			c.facts.setSorted("arrives "+q.String(), arrived)
		} else {
			c.facts.setSorted("dies "+q.String(), arrived)
		}
	}
	c.facts.setCount("delays", delays)
}

// findDelayed reads the queues of the delay levels. Consumers would not get their kept messages.
func (c *consumer) findDelayed() {
	if c.delayed == nil {
		c.delayed = map[string]bool{}
	}
	parts := (*assembly.Store)(c.store)
	src := parts.Reader().Source()
	defer src.Release()
	for level := range int32(len(strings.Fields(parts.DelayLevels()))) {
		first, end := src.Bounds(names.ScheduleTopic, level)
		for at := range state.Offsets(src, names.ScheduleTopic, level, first, end) {
			if r := must(state.Intact(src, names.ScheduleTopic, level, at)); r != nil {
				c.delayed[labelOf(r)] = true
			}
		}
	}
}

// putNext appends to each queue at the end that the store reports.
func (c *consumer) putNext() {
	for _, q := range c.Queues {
		info, _ := c.store.Queue(q.Topic, q.ID)
		if want := c.ends[q] + int64(len(strings.Fields(c.facts["arrives "+q.String()]))); info.Max != want {
			c.facts["wrong end "+q.String()] = fmt.Sprintf("%d after the arrivals, want %d", info.Max, want)
		}
		b := c.store.NewBatch()
		b.IfEnd(q.Topic, q.ID, info.Max)
		m := newMessage(q, "key=next")
		if names.IsLight(q.Topic) {
			m.Topic = "Next"
			check(m.SetLightQueues(q.Topic))
		}
		b.Put(m)
		_, err := b.Commit(c.ctx)
		if _, conflict := errors.AsType[*rocketstore.ConflictError](err); conflict {
			c.facts["wrong IfEnd "+q.String()] = err.Error()
		} else {
			check(err)
		}
	}
}
