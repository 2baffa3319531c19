package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/workqueue"
)

// writtenAt is the clock of the stores with features, in ms. It moves by a few seconds while they are written.
const writtenAt = 1_750_000_000_000

// writeFeatures makes a store that uses the features of format versions 3 to 7, and its backup.
func writeFeatures(ctx context.Context, r *recipe, dir string) error {
	if r.encrypted {
		if err := writeKey(dir); err != nil {
			return err
		}
	}
	upload, err := backupIn(dir)
	if err != nil {
		return err
	}
	var elapsed atomic.Int64
	o := &rocketstore.Options{
		Dialect:    r.dialect,
		Retention:  rocketstore.Retention{KeepUnconsumed: true},
		Compaction: rocketstore.Compaction{SegmentSize: 1 << 16, QueueSegmentSize: 4600},
		Now:        func() int64 { return writtenAt + elapsed.Load() },
	}
	if r.sparse {
		o.Retention.MaxDisk = 16 << 20
	} else {
		o.SegmentSize, o.QueueSegmentSize, o.IndexSlots, o.IndexEntries = segmentSize, 400, 20, 50
	}
	storeDir := filepath.Join(dir, "store")
	if err := writeGap(ctx, storeDir, o); err != nil {
		return err
	}
	o.Recovery.OnDamage, o.Backup = recovery.Skip, upload
	s, err := rocketstore.Open(storeDir, o)
	if err != nil {
		return err
	}
	w := &writer{Store: s}
	// After a kill, the first round is in the checkpoint and the second only in the log.
	for _, round := range []string{"A", "B"} {
		w.keep(s.Checkpoint(ctx))
		w.batch(ctx, round)
		w.timers(ctx, round, &elapsed)
		w.keep(w.jobs(ctx, round))
		w.catalog(ctx, round)
		w.compacted(ctx, round)
		w.keptDeletion(ctx, round)
		w.lightQueues(ctx, round)
		w.priorities(ctx, round)
		w.keep(w.resets(ctx, round, &elapsed))
		w.keep(w.redrive(ctx, round))
		w.groups(ctx, round)
		w.keep(upload.Flush(ctx))
	}
	if w.err != nil {
		return w.err
	}
	return stop(ctx, r, s)
}

// writeGap leaves a store in which the second of three messages of topic Gaps is damaged.
func writeGap(ctx context.Context, dir string, o *rocketstore.Options) error {
	s, err := rocketstore.Open(dir, o)
	if err != nil {
		return err
	}
	w := &writer{Store: s}
	for _, body := range []string{"before", "damaged", "after"} {
		w.put(ctx, "Gaps", 0, body)
	}
	w.keep(s.Close(ctx))
	segment := filepath.Join(dir, derive.CommitLogDir, mappedfile.SegmentName(0))
	b, err := os.ReadFile(segment)
	w.keep(err)
	w.keep(os.WriteFile(segment, bytes.Replace(b, []byte("damaged"), []byte("DAMAGED"), 1), 0o600))
	w.keep(os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
	w.keep(os.RemoveAll(filepath.Join(dir, "consumequeue")))
	return w.err
}

func (w *writer) keep(err error) { w.err = errors.Join(w.err, err) }

func (w *writer) commit(ctx context.Context, fill func(b *rocketstore.Batch)) {
	b := w.NewBatch()
	fill(b)
	_, err := b.Commit(ctx)
	w.keep(err)
}

func (w *writer) batch(ctx context.Context, round string) {
	w.commit(ctx, func(b *rocketstore.Batch) {
		b.Put(&message.Message{Topic: "Invoices" + round, Body: []byte("invoice")})
		b.Put(&message.Message{Topic: "Audit" + round, Body: []byte("billed")})
		b.SetOffset("Gaps", consumerGroup+round, 0, 1)
		b.IfNew("invoice" + round)
	})
}

// timers leaves a timer that was delivered, one that was cancelled, and two that wait.
func (w *writer) timers(ctx context.Context, round string, elapsed *atomic.Int64) {
	set := func(body string, after time.Duration) int64 {
		m := &message.Message{Topic: "Timers" + round, Body: []byte(body)}
		m.SetDeliverAt(time.UnixMilli(writtenAt + elapsed.Load()).Add(after))
		result, err := w.Put(ctx, m)
		w.keep(err)
		return result.PhysicalOffset
	}
	set("in a day", 24*time.Hour)
	set("in an hour", time.Hour)
	set("delivered", time.Second)
	w.keep(w.CancelTimer(ctx, set("cancelled", time.Hour)))
	elapsed.Add(1000)
	for _, err := range w.Tail(ctx, "Timers"+round, 0, 0) {
		w.keep(err)
		break
	}
}

// jobs leaves a job in each state. The work queue stays open.
func (w *writer) jobs(ctx context.Context, round string) error {
	for _, body := range []string{"held", "done", "retried", "rejected", "new"} {
		w.put(ctx, "Jobs"+round, 0, body)
	}
	jobs, err := w.receive(ctx, "Jobs"+round, "workers"+round, 4)
	if err != nil {
		return err
	}
	w.keep(jobs[0].Extend(ctx, time.Hour)) // records the job now; otherwise it depends on timing whether a kill comes first
	w.commit(ctx, jobs[1].AckIn)
	return errors.Join(jobs[2].Retry(ctx, 24*time.Hour), jobs[3].Reject(ctx))
}

// receive returns the next n jobs of a group, which it holds for an hour.
func (w *writer) receive(ctx context.Context, topic, group string, n int) ([]*workqueue.Job, error) {
	q, err := workqueue.Open(w.Store, topic, group, &workqueue.Options{Invisible: time.Hour, BrokerName: "broker-a"})
	if err != nil {
		return nil, err
	}
	var jobs []*workqueue.Job
	for len(jobs) < n {
		more, err := q.Receive(ctx, n-len(jobs))
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, more...)
	}
	return jobs, nil
}

func (w *writer) catalog(ctx context.Context, round string) {
	for i := range 3 {
		w.put(ctx, "Trimmed"+round, 0, fmt.Sprint("message ", i))
		w.put(ctx, "Deleted"+round, 0, fmt.Sprint("message ", i))
	}
	w.keep(w.Trim(ctx, "Trimmed"+round, 0, 2))
	w.keep(w.DeleteTopic(ctx, "Deleted"+round))
	w.commit(ctx, func(b *rocketstore.Batch) {
		b.SetValue(round+"/kept", []byte("old"))
		b.SetValue(round+"/deleted", []byte("old"))
	})
	w.commit(ctx, func(b *rocketstore.Batch) {
		b.SetValue(round+"/kept", []byte("new"))
		b.DeleteValue(round + "/deleted")
	})
}

// compacted leaves a key that was replaced, one that was deleted, and one that no compaction has seen.
func (w *writer) compacted(ctx context.Context, round string) {
	topic := "Prices" + round
	w.keep(w.SetCompacted(topic))
	for _, m := range [][2]string{{"EUR", "1.08"}, {"DEM", "0.55"}, {"DEM", ""}, {"EUR", "1.09"}} {
		w.put(ctx, topic, 0, m[1], message.PropertyKeys, m[0])
	}
	w.keep(w.Compact(ctx, topic))
	w.put(ctx, topic, 0, "1.27", message.PropertyKeys, "GBP")
}

// keptDeletion leaves a deletion that compaction keeps for a day, because a group has yet to reach it.
func (w *writer) keptDeletion(ctx context.Context, round string) {
	topic := "Stock" + round
	w.keep(w.SetCompacted(topic))
	for _, m := range [][2]string{{"tea", "5"}, {"tea", ""}, {"rice", "7"}} {
		w.put(ctx, topic, 0, m[1], message.PropertyKeys, m[0])
	}
	w.commit(ctx, func(b *rocketstore.Batch) { b.SetOffset(topic, "slow"+round, 0, 1) })
	w.keep(w.Compact(ctx, topic))
}

// lightQueues leaves two light queues and a lite topic. One message waits for an hour before it enters its light queue.
func (w *writer) lightQueues(ctx context.Context, round string) {
	event := func(body string) *message.Message {
		return &message.Message{Topic: "Events" + round, Body: []byte(body)}
	}
	all, device := "%LMQ%all"+round, "%LMQ%device"+round
	one, both, room, later := event("to one"), event("to both"), event("to the room"), event("in an hour")
	w.keep(one.SetLightQueues(all))
	w.keep(both.SetLightQueues(all, device))
	w.keep(room.SetLiteTopic("room"))
	w.keep(later.SetLightQueues(device))
	later.SetDeliverAt(time.UnixMilli(writtenAt).Add(time.Hour))
	for _, m := range []*message.Message{one, both, room, later} {
		_, err := w.Put(ctx, m)
		w.keep(err)
	}
	w.commit(ctx, func(b *rocketstore.Batch) { b.SetOffset(all, "app"+round, 0, 1) })
}

// priorities leaves one job on each of three levels.
func (w *writer) priorities(ctx context.Context, round string) {
	for _, level := range []int32{1, 0, 2} {
		m := &message.Message{Topic: "Urgent" + round, Body: fmt.Append(nil, "level ", level)}
		m.SetPriority(level)
		_, err := w.Put(ctx, m)
		w.keep(err)
	}
}
