package pendingadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// run is one request on an open store.
type run struct {
	store   *assembly.Store
	verb    string
	results []Result
	// Given-up transactions share one search of the log, and the work of a group shares one pause. Both wait here, with the
	// indexes of their targets.
	givenUp map[int]int64
	work    map[pops.Key]map[int]*admin.Chosen
}

// Run carries out a request on an open store, and returns a result for each target once the changes are durable. After an error,
// any of the targets may have changed.
func Run(ctx context.Context, s *assembly.Store, req *Request) ([]Result, error) {
	switch {
	case !slices.Contains([]string{Commit, Rollback, Retry, Cancel}, req.Verb):
		return nil, fmt.Errorf("unknown verb %.40q; the broker may be older than the tool", req.Verb)
	case len(req.Targets) > MaxTargets:
		return nil, fmt.Errorf("the request has %d targets, want at most %d", len(req.Targets), MaxTargets)
	}
	r := &run{s, req.Verb, make([]Result, len(req.Targets)), map[int]int64{}, map[pops.Key]map[int]*admin.Chosen{}}
	err := s.Durably(ctx, func() error {
		for i := range req.Targets {
			r.results[i] = r.begin(ctx, i, &req.Targets[i])
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		if err := r.endGivenUp(ctx); err != nil {
			return err
		}
		for _, k := range slices.SortedFunc(maps.Keys(r.work), pops.Key.Compare) {
			if err := r.changeWork(ctx, k); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r.results, nil
}

// begin changes a target, or notes it for later.
func (r *run) begin(ctx context.Context, i int, t *Target) Result {
	rec, err := r.read(t)
	switch {
	case errors.Is(err, reader.ErrNotFound), errors.Is(err, mappedfile.ErrCorrupt): // in another store, no record begins there
		return Result{Status: Absent}
	case err != nil:
		return resultOf(err)
	}
	endsTransaction := r.verb == Commit || r.verb == Rollback
	switch {
	case endsTransaction && halves.IsGivenUp(&rec):
		r.givenUp[i] = rec.PhysicalOffset
	case endsTransaction:
		group := string(message.Lookup(rec.Properties, message.PropertyProducerGroup))
		end := transaction.End{ProducerGroup: group, PreparedOffset: rec.PhysicalOffset, Number: rec.QueueOffset}
		end.Commit = r.verb == Commit && !t.Delivered
		_, err = r.store.StartEndTransaction(ctx, end)
	case string(rec.Topic) == names.TimerTopic && r.verb == Cancel:
		err = r.store.StartCancelTimer(ctx, rec.PhysicalOffset)
	default:
		err = r.noteWork(i, t, &rec)
	}
	return resultOf(err)
}

// read returns a copy of a target's record.
func (r *run) read(t *Target) (commitlog.Record, error) {
	raw, err := r.store.RawAt(t.PhysicalOffset)
	if err != nil {
		return commitlog.Record{}, err
	}
	rec, err := commitlog.Decode(raw)
	if err == nil && (rec.StoreTimestamp != t.StoreTimestamp || rec.StoreHost.String() != t.StoreHost) {
		err = reader.ErrNotFound
	}
	return rec, err
}

func resultOf(err error) Result {
	switch {
	case err == nil:
		return Result{Status: Done}
	case errors.Is(err, transaction.ErrAlreadyEnded), errors.Is(err, reader.ErrNotFound):
		return Result{Status: Unchanged}
	}
	return Result{Status: Failed, Error: err.Error()}
}

func (r *run) endGivenUp(ctx context.Context) error {
	if len(r.givenUp) == 0 {
		return nil
	}
	indexes := slices.Sorted(maps.Keys(r.givenUp))
	var offsets []int64
	for _, i := range indexes {
		offsets = append(offsets, r.givenUp[i])
	}
	failures, err := r.store.EndGivenUp(ctx, offsets, r.verb == Commit)
	for n, failure := range failures {
		r.results[indexes[n]] = resultOf(failure)
	}
	return err
}

// noteWork adds a job, a retry or a dead letter to the work of its group.
func (r *run) noteWork(i int, t *Target, rec *commitlog.Record) error {
	k, c, err := workOf(t, rec)
	if err := cmp.Or(err, r.store.Groups().Check(k)); err != nil {
		return err
	}
	if r.work[k] == nil {
		r.work[k] = map[int]*admin.Chosen{}
	}
	r.work[k][i] = c
	return nil
}

// workOf returns the group and the topic of a target, and how the group knows it.
func workOf(t *Target, rec *commitlog.Record) (pops.Key, *admin.Chosen, error) {
	k, from := pops.KeyOf(cmp.Or(t.Topic, string(rec.Topic)), t.Group)
	scheduled, isScheduled := pops.ScheduledRetry(rec)
	c := new(admin.Chosen)
	switch {
	case from != pops.FromTopic:
		c.Job = new(backlog.OriginalOf(rec).ID())
		return k, c, nil
	case t.Topic != "":
		c.Job = &jobid.ID{QueueID: t.QueueID, Offset: t.QueueOffset}
		return k, c, nil
	case k == k.Pulled():
		c.Pulled = &pops.Place{GroupQueueKey: k.Queue(from, rec.QueueID), Offset: rec.QueueOffset}
	case k == k.Scheduled() && isScheduled:
		c.Pulled = &scheduled
	case k.Topic == k.DeadLetters() && rec.QueueID == 0:
		c.Letter = rec.QueueOffset
	case strings.HasPrefix(k.Topic, names.DeadLetterPrefix):
		return k, nil, errors.New(`only dead letters in queue 0 can end: send this one with "storectl resend"`)
	default:
		return k, nil, errors.New("the message waits in a delay level, where only a retry can be cancelled")
	}
	k, _ = pops.KeyOf(string(message.Lookup(rec.Properties, message.PropertyRetryTopic)), t.Group)
	if k.Topic == "" {
		return k, nil, errors.New(`the record does not name its original topic: send it with "storectl resend --to-topic"`)
	}
	return k, c, nil
}

func (r *run) changeWork(ctx context.Context, k pops.Key) error {
	var list []*admin.Chosen
	for _, i := range slices.Sorted(maps.Keys(r.work[k])) {
		list = append(list, r.work[k][i])
	}
	var err error
	if r.verb == Cancel {
		err = admin.CancelChosen(ctx, r.store.Jobs(), k, list)
	} else if err = r.store.CheckAcceptsPuts(); err == nil {
		err = admin.RetryChosen(ctx, r.store.Jobs(), k, list)
	}
	for i, c := range r.work[k] {
		r.results[i] = resultOf(c.Err)
		if c.Err == nil && !c.Changed {
			r.results[i].Status = Unchanged
		}
	}
	return err
}
