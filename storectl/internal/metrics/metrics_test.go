package metrics

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/test/released"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/replica"
	"github.com/rocketstore/rocketstore/replicated"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestMetricsSurviveAnyTextInNames(t *testing.T) {
	dir := filepath.Join(golden.TempDir(t), "store")
	fsys := ostest.OpenDir(t, dir, nil)
	offsets, topics := new(config.ConsumerOffsets), new(config.Topics)
	groups := []string{"team", "team\xd4", "team\xd5", `team\xd4`, `team\`, "Gruppe\n\"ä\"", "\x00", ""}
	for _, topic := range []string{"Text", "Text\xff"} {
		topics.Table.Set(topic, config.NewTopic(topic))
		for _, group := range groups {
			offsets.Set(topic, group, 0, 1)
		}
	}
	require.NoError(t, config.Save(fsys, offsets))
	require.NoError(t, config.Save(fsys, topics))
	o := broker.Options{Dir: dir}
	o.Store.SegmentSize, o.Store.IndexSlots, o.Store.IndexEntries = 1<<20, 100, 400
	b, err := broker.New(t.Context(), &o)
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Shutdown(t.Context())) }()
	c := new(Broker)
	c.SetBroker(b)
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(prometheus.CollectorFunc(c.Collect)))
	families, err := registry.Gather()
	require.NoError(t, err)
	for _, f := range families {
		if f.GetName() == "rocketstore_broker_consumer_lag_messages" {
			require.Len(t, f.GetMetric(), 2*len(groups))
			return
		}
	}
	t.Fatal("no lag of consumers")
}

func TestMetricsShowWhatTheStoreHasYetToDeliver(t *testing.T) {
	var now atomic.Int64
	now.Store(1_800_000_000_000)
	o := broker.Options{Dir: filepath.Join(golden.TempDir(t), "store")}
	o.Store.SegmentSize, o.Store.IndexSlots, o.Store.IndexEntries, o.Store.Now = 1<<20, 100, 400, now.Load
	b, err := broker.New(t.Context(), &o)
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Shutdown(t.Context())) }()
	_, err = b.Store().Put(t.Context(), &message.Message{Topic: "T", Properties: "TIMER_DELAY_SEC\x0160"})
	require.NoError(t, err)
	now.Add(4000)
	_, err = b.Store().Put(t.Context(), &message.Message{Topic: "T"})
	require.NoError(t, err)
	q, err := workqueue.Open(b.Store(), "T", "G", nil)
	require.NoError(t, err)
	_, err = q.Receive(t.Context(), 1)
	require.NoError(t, err)
	now.Add(3000)
	c, registry := new(Broker), prometheus.NewPedanticRegistry()
	c.SetBroker(b)
	require.NoError(t, registry.Register(prometheus.CollectorFunc(c.Collect)))
	families, err := registry.Gather()
	require.NoError(t, err)
	got := map[string]float64{}
	for _, f := range families {
		got[f.GetName()[len(brokerPrefix):]] = f.GetMetric()[0].GetGauge().GetValue()
	}
	require.Subset(t, got, map[string]float64{"timers_waiting": 1, "timer_oldest_seconds": 7, "timer_lag_seconds": 0, "jobs_in_flight": 1, "job_oldest_seconds": 3})
}

func TestMetricsCountTheJobsOfEachGroupAndTopic(t *testing.T) {
	stats := rocketstore.Stats{JobCounts: []rocketstore.JobCounts{{Topic: "T", Group: "team\xd4", Finished: 3, Failed: 2, Dead: 1}}}
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) { collectStore(sink{to: metrics}, &stats) })))
	families, err := registry.Gather()
	require.NoError(t, err)
	got := map[string]float64{}
	for _, f := range families {
		name, m := f.GetName(), f.GetMetric()[0]
		for _, l := range m.GetLabel() {
			name = fmt.Sprintf("%s %s=%s", name, l.GetName(), l.GetValue())
		}
		got[name] = m.GetCounter().GetValue()
	}
	const labels = ` group=team\xd4 topic=T`
	require.Subset(t, got, map[string]float64{"jobs_finished_total" + labels: 3, "job_attempts_failed_total" + labels: 2, "jobs_dead_total" + labels: 1})
}

func TestLabelsAreReadable(t *testing.T) {
	for name, want := range map[string]string{"team": "team", "Käufer": "Käufer", "team\xd4": `team\xd4`, `a\b`: `a\\b`} {
		require.Equal(t, want, label(name))
	}
}

var update = flag.Bool("update", false, "write the list of metrics")

func TestReleasedMetricsAreStillThere(t *testing.T) {
	registry, codes := prometheus.NewPedanticRegistry(), map[int32]int64{10: 1}
	require.NoError(t, registry.Register(prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		out := sink{to: metrics, prefix: brokerPrefix}
		collectBroker(out, &broker.Stats{Requests: codes, Refusals: codes})
		collectLag(out, &broker.Backlog{Group: "G", Topic: "T"})
		collectDeadLetters(out, "G", 1)
		collectJobCounts(out, rocketstore.JobCounts{Group: "G", Topic: "T"})
		collectStore(out, &rocketstore.Stats{Backup: rocketstore.BackupStats{Active: true}})
		collectMember(metrics, &replicated.Status{Role: replicated.Leader, Peers: []replicated.Peer{{Addr: "a:1"}}})
		collectNameServer(metrics, namesrv.Stats{Requests: codes})
		Follower{Status: func() replica.Status { return replica.Status{} }}.Collect(metrics)
	})))
	families, err := registry.Gather()
	require.NoError(t, err)
	var today []string
	for _, f := range families {
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		today = append(today, fmt.Sprintf("%s: labels {%s}", f.GetName(), strings.Join(labels, ",")))
	}
	slices.Sort(today)
	released.Check(t, filepath.Join("testdata", "metrics.txt"), today, *update)
}
