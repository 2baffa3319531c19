package backlog

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Source is a store or a directory.
type Source interface {
	pops.Source
	// QueueIDs returns the sorted ids of a topic's queues.
	QueueIDs(topic string) []int32
	// OffsetTopics returns the topics in which a group has offsets.
	OffsetTopics(group string) []string
	// RecordAt returns the header and the topic of the intact record at a physical offset, or nil.
	RecordAt(physical int64) *commitlog.Record
	// AppendFillers appends the queue offsets of the fillers in a range. It leaves out what it cannot read.
	AppendFillers(fillers []int64, q names.Queue, from, to int64) []int64
	// Delay returns the progress of a delay level.
	Delay(level int) progress.Delay
}

// View is a store at one moment.
type View struct {
	Source
	// Jobs needs only the queues of the groups that are asked about.
	Jobs   *pops.State
	Copies *Copies
	Now    int64 // ms
	// End is the physical offset from which the retries of jobs are newer than Jobs, or 0.
	End int64
}

// Stage says what unfinished work waits for.
type Stage int

// The stages.
const (
	InFlight  Stage = iota // a job that a consumer holds
	Released               // a job before its first attempt: it was handed back, or waits behind its key
	Failed                 // any other open job
	Copied                 // an unread retry of a job
	Scheduled              // a retry of a pull consumer that waits in a delay level
	SentBack               // such a retry in its retry topic
)

// Work is a message that a group has received and not finished.
type Work struct {
	pops.Place // of its present record
	Stage      Stage
	// Original lacks its StoreTime if it is the present record.
	Original Original
}

// IsCopy reports whether the present record is a retry.
func (w *Work) IsCopy() bool { return w.From != pops.FromTopic || w.Stage >= Copied }

// groupQueue returns a group's queue, even if no record about jobs names it.
func (v *View) groupQueue(k pops.GroupQueueKey) *pops.GroupQueue {
	if gq := v.Jobs.Queues[k]; gq != nil {
		return gq
	}
	at, _ := v.Offset(k.StoredTopic(), k.Name, k.ID)
	return &pops.GroupQueue{GroupQueueKey: k, Next: max(0, at)}
}

// Unfinished returns all that a group has received from a topic and not finished.
func (v *View) Unfinished(ctx context.Context, k pops.Key) ([]Work, error) {
	jobs, err1 := v.OpenJobs(ctx, k)
	scheduled, err2 := v.Scheduled(ctx, k)
	sentBack, err3 := v.SentBack(ctx, k)
	return slices.Concat(jobs, scheduled, sentBack), cmp.Or(err1, err2, err3)
}

// OpenJobs is the part of Unfinished that work queues and POP leave.
func (v *View) OpenJobs(ctx context.Context, k pops.Key) (all []Work, _ error) {
	for _, from := range []pops.From{pops.FromTopic, pops.FromRetry, pops.FromRetryV2} {
		for _, id := range v.QueueIDs(k.TopicOf(from)) {
			gq := v.groupQueue(k.Queue(from, id))
			for _, at := range slices.Sorted(maps.Keys(gq.Jobs)) {
				if j := gq.Jobs[at]; !j.Removed && !j.Gone {
					w, err := v.workOf(gq, j)
					if err := cmp.Or(err, ctx.Err()); err != nil {
						return nil, err
					}
					all = append(all, w)
				}
			}
		}
	}
	copied, err := v.Copied(ctx, k)
	return append(all, copied...), err
}

// StageOf returns the stage of an open job in a queue at a time, in ms.
func StageOf(q pops.QueueKey, j *pops.Job, now int64) Stage {
	switch {
	case j.Postponed:
		return Failed
	case j.Tries == 0 && q.From == pops.FromTopic, j.InLine() && !q.HasRetries():
		return Released
	case j.Recorded && !j.Failed && j.Deadline > now:
		return InFlight
	}
	return Failed
}

func (v *View) workOf(gq *pops.GroupQueue, j *pops.Job) (Work, error) {
	w := Work{pops.Place{GroupQueueKey: gq.GroupQueueKey, Offset: j.Offset}, StageOf(gq.QueueKey, j, v.Now), Original{QueueID: gq.ID, Offset: j.Offset}}
	if gq.From == pops.FromTopic {
		return w, nil
	}
	r, err := state.Intact(v, gq.StoredTopic(), gq.ID, j.Offset)
	w.Original = Original{QueueID: -1, Offset: -1, StoreTime: j.Since}
	if r != nil {
		w.Original = OriginalOf(r)
	}
	return w, err
}

// Copied returns the work of that stage.
func (v *View) Copied(ctx context.Context, k pops.Key) (all []Work, _ error) {
	deleted := v.DeletedAt(k.Topic)
	for _, from := range []pops.From{pops.FromRetry, pops.FromRetryV2} {
		for _, id := range v.QueueIDs(k.TopicOf(from)) { // several with RocketMQ's useSeparateRetryQueue
			gq := v.groupQueue(k.Queue(from, id))
			copies, err := v.Copies.read(ctx, v.Source, windowKey{names.Queue{Topic: gq.StoredTopic(), ID: id}, k.Name}, gq.Next)
			if err != nil {
				return nil, err
			}
			for _, c := range copies[k] {
				newerThanJobs := v.End != 0 && c.Physical >= v.End
				if c.Physical >= deleted && !newerThanJobs {
					all = appendUnread(all, gq, c, Copied)
				}
			}
		}
	}
	return all, nil
}

// Scheduled returns the work of that stage. An empty topic stands for all topics.
func (v *View) Scheduled(ctx context.Context, k pops.Key) (all []Work, _ error) {
	deleted := v.DeletedAt(k.Pulled().Topic)
	for _, id := range v.QueueIDs(names.ScheduleTopic) {
		level := delays.LevelOf(v, v.Delay(int(id)+1))
		copies, err := v.Copies.read(ctx, v.Source, windowKey{Topic: names.ScheduleTopic, ID: id}, level.First())
		if err != nil {
			return nil, err
		}
		owners := []pops.Key{k}
		if k.Topic == "" {
			owners = slices.DeleteFunc(slices.Collect(maps.Keys(copies)), func(o pops.Key) bool { return o.Name != k.Name })
		}
		gq := v.groupQueue(k.Scheduled().Queue(pops.FromTopic, id))
		for _, owner := range owners {
			for _, c := range copies[owner] {
				if level.Waits(c.At) && c.Physical >= deleted {
					all = appendUnread(all, gq, c, Scheduled)
				}
			}
		}
	}
	return all, nil
}

// SentBack returns the work of that stage.
func (v *View) SentBack(ctx context.Context, k pops.Key) (all []Work, _ error) {
	pulled := k.Pulled()
	for _, id := range v.QueueIDs(pulled.Topic) {
		gq := v.groupQueue(pulled.Queue(pops.FromTopic, id))
		copies, err := v.Copies.read(ctx, v.Source, windowKey{names.Queue{Topic: pulled.Topic, ID: id}, k.Name}, gq.Next)
		if err != nil {
			return nil, err
		}
		for _, c := range copies[k] {
			all = appendUnread(all, gq, c, SentBack)
		}
	}
	return all, nil
}

// appendUnread adds a copy, unless it is a job or has ended.
func appendUnread(all []Work, gq *pops.GroupQueue, c Copy, s Stage) []Work {
	if gq.Jobs[c.At] != nil || gq.IsDone(c.At) {
		return all
	}
	return append(all, Work{pops.Place{GroupQueueKey: gq.GroupQueueKey, Offset: c.At}, s, c.Original})
}
