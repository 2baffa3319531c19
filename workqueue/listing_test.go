package workqueue_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// workUntilCrash makes each kind of record as early as it can. It stops at the first failure.
func (r *rig) workUntilCrash() {
	ctx, cancel := context.WithTimeout(r.ctx, time.Second)
	defer cancel()
	q, err := workqueue.Open(r.store, topic, group, nil)
	if err != nil {
		return
	}
	_, _ = r.store.Put(ctx, &message.Message{Topic: topic, QueueID: 2}) // after a failure, so does Receive
	if jobs, err := q.Receive(ctx, 1); err != nil || jobs[0].Retry(ctx, time.Millisecond) != nil {
		return
	}
	if jobs, err := q.Receive(ctx, 1); err == nil {
		_ = jobs[0].Reject(ctx)
	}
}

// requireKnownToRocketMQ checks that the tables list all that the records of the group need. It returns their number.
func (r *rig) requireKnownToRocketMQ(files mappedfile.FS) int {
	var topics config.Topics
	var groups config.SubscriptionGroups
	for _, table := range []config.Table{&topics, &groups} {
		_, err := config.Load(files, table)
		r.ok(err)
	}
	var err error
	r.store, err = rocketstore.Open("", &rocketstore.Options{FS: files, ReadOnly: true})
	r.ok(err)
	found := r.records(func(c *commitlog.Record) bool {
		return isCheckPoint(c) && string(c.Topic) == names.TimerTopic || strings.HasPrefix(string(c.Topic), "%")
	})
	r.ok(r.store.Close(r.ctx))
	for _, record := range found {
		_, known := groups.Table.Get(group)
		require.True(r, known, "the group")
		own, known := topics.Table.Get(topic)
		require.True(r, known && own.ReadQueues == 3, "its topic")
		_, known = topics.Table.Get(string(record.Topic))
		require.True(r, known || isCheckPoint(&record), "%s", record.Topic)
	}
	return len(found)
}

func TestRocketMQKnowsTheGroupAfterAKillAtAnyStep(t *testing.T) {
	stride := longtest.Size(9, 1)
	for name, open := range map[string]func(r *rig) (stop func()){
		"store": func(r *rig) func() { r.openStore(); return func() {} },
		"broker": func(r *rig) func() {
			b, err := broker.New(r.ctx, &broker.Options{Store: r.options, AdvertisedIP: "127.0.0.1"})
			r.ok(err)
			r.store = b.Store()
			return func() { _ = b.Shutdown(r.ctx) } // the disk is dead
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				for steps, records := 0, 0; records < 3; steps += stride {
					require.Less(r, steps, 1000, "the check point, the retry and the dead letter")
					files := memfs.New()
					disk := crashfs.New(files)
					r.options.FS = disk
					stop := open(r)
					disk.CrashAfter(disk.Steps() + steps)
					r.workUntilCrash()
					disk.CrashAfter(disk.Steps())
					stop()
					_ = r.store.Abandon()
					records = r.requireKnownToRocketMQ(files)
				}
			})
		})
	}
}

func TestRecoverCompletesLargeTablesAfterAKill(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openLargeStore(11)
		r.openQueue(topic, group)
		r.put(2, "a", "b")
		r.ok(r.expect("a", 1).Retry(r.ctx, time.Hour))
		r.ok(r.expect("b", 1).Reject(r.ctx))
		require.Empty(r, r.listedRetryTopics())
		r.recoverStore()
		require.Equal(r, 2, r.requireKnownToRocketMQ(r.disk))
	})
}
