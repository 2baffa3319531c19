package agreement

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/message"
)

func (x *trial) askStore() {
	c := &consumer{trial: x, home: x.inMemory()}
	c.visit(x.held(c.home), reading)
}

func (x *trial) askReadOnly() {
	c := &consumer{trial: x, home: x.inMemory()}
	o := x.held(c.home)
	o.ReadOnly = true
	c.visit(o, reading)
}

func (x *trial) askPending() {
	found := map[string][]string{}
	for it, err := range pending.List(x.ctx, x.dir(), pending.Query{}, report) {
		check(err)
		kind := it.Kind
		switch topic := string(it.Record.Topic); { // a message that waits for the topic of a group has the kind of that topic
		case kind == pending.Transaction:
		case topic == names.TimerTopic:
			kind = pending.Timer
		case topic == names.ScheduleTopic:
			kind = pending.Delay
		}
		found[kind] = append(found[kind], labelOf(&it.Record.Record))
	}
	x.addWaiting(found)
}

// addWaiting takes labels by the kinds of package pending.
func (x *trial) addWaiting(found map[string][]string) {
	x.facts.setCount("timers", int64(len(found[pending.Timer])))
	x.facts.setCount("delays", int64(len(found[pending.Delay])))
	x.facts.setCount("jobs", int64(len(found[pending.Unacknowledged])))
	x.facts.setSorted("transactions", found[pending.Transaction])
}

// askWhy follows each message of the log, and records where it waits.
func (x *trial) askWhy() {
	d, waits := x.dir(), map[string]map[string]bool{}
	for _, kind := range pending.Kinds() {
		waits[kind] = map[string]bool{}
	}
	jobs := map[string]int{} // by label. After the loss of a done list, a timer repeats, and a message can have two jobs
	check(d.EachServed(x.ctx, d.Log(x.ctx, read.LogRange{}, report), func(r *read.LogRecord) error {
		for _, group := range x.groupsToAsk(r) {
			why := must(why.Run(x.ctx, d, why.Request{ID: r.ID(), Group: group, Now: x.Now}, report))
			for _, step := range why.Steps {
				if kind := kindOf(step); kind != "" && (kind == pending.Unacknowledged) == (group != "") {
					waits[kind][group+labelOf(&r.Record)] = true
				}
				if kindOf(step) == pending.Unacknowledged && step.What == "group offset of "+group { // the record itself, not a copy
					jobs[group+labelOf(&r.Record)]++
				}
			}
		}
		return nil
	}))
	found := map[string][]string{}
	for kind, labels := range waits {
		found[kind] = slices.Collect(maps.Keys(labels))
	}
	for label, n := range jobs {
		found[pending.Unacknowledged] = append(found[pending.Unacknowledged], slices.Repeat([]string{label}, n-1)...)
	}
	x.addWaiting(found)
}

// groupsToAsk returns the crews that may work on a record. For a record that waits in the store, it returns the empty name.
func (x *trial) groupsToAsk(r *read.LogRecord) (groups []string) {
	topic := string(r.Topic)
	if topic == names.ScheduleTopic || topic == names.HalfTopic || r.SysFlag.Transaction() == message.FlagPrepared {
		return []string{""}
	}
	if topic == names.TimerTopic && !names.IsSystem(string(message.Lookup(r.Properties, message.PropertyRealTopic))) {
		return []string{""}
	}
	for _, c := range x.Crews {
		if topic == c.Topic || strings.HasPrefix(topic, names.RetryPrefix+c.Group) {
			groups = append(groups, c.Group)
		}
	}
	return groups
}

// kindOf returns what a step waits for, as a kind of package pending, or "".
func kindOf(step why.Step) string {
	switch {
	case step.State != why.StepWaiting:
		return ""
	case strings.Contains(step.Text, "not acknowledged"):
		return pending.Unacknowledged
	}
	return map[string]string{"timer": pending.Timer, "delivery after the delay": pending.Delay, "end of the transaction": pending.Transaction}[step.What]
}

func (x *trial) askTx() {
	d := x.dir()
	var open []string
	for tx, err := range transactions.List(x.ctx, d, transactions.Query{}, report) {
		check(err)
		if tx.History.Open {
			r, _, err := d.RecordAt(tx.CommitOffset, report)
			check(err)
			open = append(open, labelOf(&r.Record))
		}
	}
	x.facts.setSorted("transactions", open)
}

func (x *trial) askStat() {
	stat := must(stat.Run(x.ctx, x.dir(), stat.Options{}, report))
	x.facts.setCount("jobs", stat.Jobs)
	for _, l := range stat.Lags {
		x.addOffset(names.Queue{Topic: l.Topic, ID: l.QueueID}, l.Group, l.Offset, l.End)
	}
	h := x.inMemory()
	x.with(h, x.held(h), func(s *rocketstore.Store) {
		for _, c := range x.Crews {
			x.compareWork(stat, c, must(s.ConsumerGroup(c.Group).Status(x.ctx, c.Topic)))
		}
	})
}

// compareWork holds the jobs and retries that stat shows against a status. stat has its own clock, so only their sum counts.
func (x *trial) compareWork(stat *stat.Result, c Crew, want rocketstore.GroupStatus) {
	got, listed := int64(0), false
	for _, l := range stat.Lags {
		if l.Group == c.Group && l.Topic == c.Topic {
			got, listed = got+l.InFlight+l.Retrying, true
		}
	}
	if listed && got != want.InFlight+want.Retrying {
		x.facts["wrong lag "+c.Group] = fmt.Sprintf("%d jobs and retries, but the status is %+v", got, want)
	}
}

func (x *trial) askValues() {
	for e := range must(removal.ReadCatalog(x.ctx, x.dir(), report)).Values("") {
		x.addValue(e.Name, e.Value)
	}
}

func (x *trial) askConvert() {
	done := must(convert.Store(x.ctx, x.dir(), x.newDir().dir, nil))
	text := strings.Join(slices.Concat(done.Notes, done.Lost), "\n")
	for name, words := range map[string]string{"timers": "wait in the timer", "jobs": "have not acknowledged"} {
		if found := regexp.MustCompile(words + `: (\d+)`).FindStringSubmatch(text); found != nil {
			x.facts.setCount(name, must(strconv.ParseInt(found[1], 10, 64)))
		}
	}
}
