package why

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/consumption"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// history is what the groups have done with the message.
type history struct {
	jobs      *pops.State
	pops      map[position][]consumption.Pop
	cancelled map[position]map[string]int64 // see consumption.Search.Cancellations
	blocked   map[string]bool               // by group: the message is unread, and an older job holds its key
	letters   map[string]int64              // see consumption.Search.ChosenLetters
	cut       []string                      // see consumption.Search
}

// position is the place of a record in a queue.
type position struct {
	names.Queue
	offset int64
}

func positionOf(r *read.LogRecord) position {
	return position{names.Queue{Topic: string(r.Topic), ID: r.QueueID}, r.QueueOffset}
}

// readHistory fills w.history once, and completes w.copies. It reports the files that it cannot read.
func (w *tracer) readHistory(ctx context.Context, r *read.LogRecord) error {
	if w.history != nil {
		return nil
	}
	return timers.WithBacklog(ctx, w.dir, w.q.Now, func(v *backlog.View) error {
		for _, e := range v.Jobs.UnreadableFiles() {
			w.report(finding.Finding{Kind: finding.Unreadable, Severity: finding.Error, File: e.File, Text: "its open jobs are unknown: " + e.Err.Error()})
		}
		search := &consumption.Search{Source: v.Source}
		if err := w.findUnnamedCopies(ctx, search, r); err != nil {
			return err
		}
		if err := w.findResent(ctx); err != nil {
			return err
		}
		places := append(w.placesOf(r), w.copies...)
		records := make([]*commitlog.Record, len(places))
		for i := range places {
			records[i] = &places[i].Record
		}
		found, err1 := search.Pops(ctx, records)
		cancelled, err2 := search.Cancellations(ctx, records)
		blocked, err3 := w.findBlocked(ctx, v, r)
		letters, err4 := search.ChosenLetters(ctx, &r.Record, &w.Groups)
		w.history = &history{v.Jobs, map[position][]consumption.Pop{}, map[position]map[string]int64{}, blocked, letters, search.Cut}
		for i := range found {
			at := positionOf(&places[i])
			w.history.pops[at], w.history.cancelled[at] = found[i], cancelled[i]
		}
		return cmp.Or(err1, err2, err3, err4)
	})
}

// findBlocked returns the groups in which an older job holds the key of a record.
func (w *tracer) findBlocked(ctx context.Context, v *backlog.View, r *read.LogRecord) (_ map[string]bool, err error) {
	blocked := map[string]bool{}
	for k := range v.Jobs.Queues {
		if _, known := blocked[k.Name]; known || k.Topic != string(r.Topic) {
			continue
		}
		if blocked[k.Name], err = v.IsBlocked(ctx, k.Name, &r.Record); err != nil {
			return nil, err
		}
	}
	return blocked, nil
}

// findUnnamedCopies adds the retries and dead letters of a message without a unique key, which the index lacks.
func (w *tracer) findUnnamedCopies(ctx context.Context, search *consumption.Search, r *read.LogRecord) error {
	if read.UniqueKey(r) != "" {
		return nil
	}
	topics, err := w.dir.Topics()
	if err != nil {
		return err
	}
	if topics = slices.DeleteFunc(topics, func(topic string) bool { return !origin.OfGroup(topic) }); len(topics) > 0 {
		topics = append(topics, names.ScheduleTopic)
	}
	offsets, err := search.Copies(ctx, &r.Record, topics)
	for _, at := range offsets {
		if c, ok, err := w.dir.RecordAt(at, w.report); err != nil {
			return err
		} else if ok {
			w.keep(&c)
		}
	}
	return err
}

// findResent adds what resend has made of a dead letter in any topic, and of a record without a unique key. The copy of such a
// record has the record's id as its key.
func (w *tracer) findResent(ctx context.Context) error {
	indexOnly := find.Options{IndexOnly: true, Unpack: true}
	for _, r := range slices.Clone(w.copies) {
		key, home := read.UniqueKey(&r), string(r.Topic)
		needsSearch := key == "" || isDeadLetter(&r)
		if r.Archive != "" || r.InBatch || !needsSearch {
			continue
		}
		for c, err := range find.CopiesOf(ctx, w.dir, cmp.Or(key, r.ID()), home, indexOnly, finding.Ignore) {
			if err != nil {
				return err
			}
			if c.PhysicalOffset > r.PhysicalOffset && !isSibling(&r, &c) {
				w.keep(&c)
			}
		}
	}
	return nil
}

// maxPops limits the check points that are shown for one record and group.
const maxPops = 8

// tellPops adds the steps for a group's pops of a record.
func (w *tracer) tellPops(r *read.LogRecord, group string) {
	list := slices.DeleteFunc(slices.Clone(w.history.pops[positionOf(r)]), func(p consumption.Pop) bool { return p.Group != group })
	for i, p := range list {
		text := fmt.Sprintf("group %s popped %s/%d/%d at %s", group, r.Topic, r.QueueID, r.QueueOffset, finding.Time(p.Time))
		if i > 0 {
			p.Time = max(p.Time, p.Stored) // our later check points count on from the time of the first
			text = fmt.Sprintf("group %s popped or postponed it at %s, check point %d of %d", group, finding.Time(p.Time), i+1, len(list))
		}
		if p.InLine {
			text = fmt.Sprintf("group %s found it behind an older job of its key at %s", group, finding.Time(p.Time))
		} else if p.Deadline > 0 {
			text += fmt.Sprintf(", invisible for %v", time.Duration(max(0, p.Deadline-p.Time))*time.Millisecond)
		}
		if i == 0 || i > len(list)-maxPops {
			w.stepAtOffset(p.Physical, "pop", text)
		}
	}
	if mark := w.cancellationOf(r, group); mark > 0 {
		w.stepAtOffset(mark, "cancellation", "the job of group "+group+" was cancelled")
		return
	}
	if standing, _ := w.standingOf(r, group); len(list) == 0 || standing == consumption.Popped || w.hasFailed(r, group) {
		return
	}
	if last := list[len(list)-1]; last.Ended > 0 {
		w.stepAtOffset(last.EndedBy, "acknowledgement", fmt.Sprintf("group %s acknowledged it at %s", group, finding.Time(last.Ended)))
	}
}

// cancellationOf returns the physical offset of the mark that has cancelled a record for a group, or 0.
func (w *tracer) cancellationOf(r *read.LogRecord, group string) int64 {
	return w.history.cancelled[positionOf(r)][group]
}

func (w *tracer) stepAtOffset(physical int64, what, text string) {
	if r, ok, _ := w.dir.RecordAt(physical, finding.Ignore); ok { // a running store may have deleted it
		_ = w.stepAt(&r, what, StepOK, "%s", text)
	}
}

func (w *tracer) standingOf(r *read.LogRecord, group string) (consumption.Standing, *pops.Job) {
	return consumption.StandingOf(&r.Record, group, &w.Offsets, w.history.jobs)
}
