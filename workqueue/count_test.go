package workqueue_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/message"
)

// onDisk lets the tools read the rig's store.
func (r *rig) onDisk() { r.dir, r.options.FS = golden.TempDir(r), nil }

// requireListed asks each tool for the jobs of the stopped store.
func (r *rig) requireListed(want int) {
	r.Helper()
	fault := func(f finding.Finding) { require.NotEqual(r, finding.Error, f.Severity, f.Text) }
	dir, err := read.Open(os.DirFS(r.dir))
	r.ok(err)
	waiting, err := timers.ReadWaiting(r.ctx, dir)
	r.ok(err)
	require.Len(r, waiting.Popped, want, "convert")
	stat, err := stat.Run(r.ctx, dir, stat.Options{}, fault)
	r.ok(err)
	require.EqualValues(r, want, stat.Jobs, "stat")
	_, err = os.Stat(filepath.Join(r.dir, "consumequeue"))
	listed, queued := 0, err == nil
	for it, err := range pending.List(r.ctx, dir, pending.Query{Kinds: []string{pending.Unacknowledged}}, fault) {
		r.ok(err)
		at := why.Request{Topic: string(it.Record.Topic), QueueID: it.Record.QueueID, QueueOffset: it.Record.QueueOffset, Group: it.Group}
		listed++
		if !queued {
			continue // why would stop at the missing unit
		}
		why, err := why.Run(r.ctx, dir, at, fault)
		r.ok(err)
		require.Contains(r, why.Steps[why.Break].Text, "not acknowledged")
	}
	require.Equal(r, want, listed, "pending")
}

// requireJobs also asks each kind of opening.
func (r *rig) requireJobs(want int) {
	r.Helper()
	r.requireListed(want)
	for _, r.options.ReadOnly = range []bool{true, false} {
		r.openStore()
		require.EqualValues(r, want, r.store.Stats().Jobs, "read-only: %v", r.options.ReadOnly)
		r.ok(r.store.Abandon())
	}
}

func TestAllWaysCountTheSameJobs(t *testing.T) {
	for name, tt := range map[string]struct {
		then func(r *rig)
		want int
	}{
		"ordered and plain": {func(*rig) {}, 2},
		"retried":           {func(r *rig) { r.ok(r.expect("b", 1).Retry(r.ctx, 0)); r.expect("b", 2) }, 3},
		"finished":          {func(r *rig) { r.ok(r.commit(r.resultOf(r.expect("b", 1)))) }, 2},
		"kept":              {func(r *rig) { r.expire() }, 2},
		"trimmed":           {func(r *rig) { r.expect("b", 1); r.ok(r.store.Trim(r.ctx, topic, 0, 1)) }, 1},
		"deleted":           {func(r *rig) { r.ok(r.store.DeleteTopic(r.ctx, topic)); r.put(0, "new") }, 0},
		"reset":             {func(r *rig) { r.store.SetConsumerOffset(topic, group, 0, 0) }, 1},
		"ordered reset":     {func(r *rig) { r.store.SetConsumerOffset(topic, "sorters", 0, 2) }, 1},
		"forced": {func(r *rig) {
			r.options.Retention.NoKeptFiles = true
			r.restart()
			for range 3 {
				r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment/2)})
			}
			_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
			r.ok(err)
		}, 0},
	} {
		for _, stop := range longtest.Size([]string{"close", "kill", "lose units"}[len(name)%3:][:1], []string{"close", "kill", "lose units"}) {
			t.Run(name+"/"+stop, func(t *testing.T) {
				bubble(t, func(r *rig) {
					r.onDisk()
					r.openStore()
					r.put(0, "a", "b")
					r.rules.Ordered = true
					r.openQueue(topic, "sorters")
					r.expect("a", 1)
					r.ok(r.queue.Close(r.ctx))
					r.rules.Ordered = false
					r.openQueue(topic, group)
					r.expect("a", 1)
					time.Sleep(time.Second)
					tt.then(r)
					time.Sleep(time.Second)
					require.EqualValues(r, tt.want, r.store.Stats().Jobs)
					if stop == "close" {
						r.ok(r.store.Close(r.ctx))
					} else {
						r.ok(r.store.SaveConsumerOffsets())
						r.ok(r.store.Abandon())
					}
					if stop == "lose units" {
						r.ok(os.RemoveAll(filepath.Join(r.dir, "consumequeue")))
						r.requireListed(tt.want)
						r.openStore()
						r.ok(r.store.Abandon())
					}
					r.requireJobs(tt.want)
				})
			})
		}
	}
}

func TestAllWaysCountTheJobsOfARealBroker(t *testing.T) {
	bubble(t, func(r *rig) {
		r.dir, r.options = golden.UnpackMode(r, "pop-5.3.3"), rocketstore.Options{Now: r.now}
		r.jump(time.Until(time.UnixMilli(1798125020000)))
		r.requireJobs(6)
	})
}
