//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/torn"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
)

// One store has whole batches and ends in an unfinished one, so each release starts once. With INTEROP=all, the broker stops
// cleanly instead of being killed.
func TestRealBrokersServeAtomicBatches(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	for _, l := range wireLines()[1:] {
		t.Run(l.version, func(t *testing.T) { serveBatches(t, l) })
	}
}

func serveBatches(t *testing.T, l wireLine) {
	s := torn.New(t, l.version[:3])
	s.With(func(store *rocketstore.Store) {
		b := store.NewBatch()
		b.Put(&message.Message{Topic: "Later", Body: []byte("delayed"), Properties: "KEYS\x01k\x02DELAY\x011\x02"})
		b.Put(&message.Message{Topic: "Later", Body: []byte("now"), Properties: "KEYS\x01k\x02"})
		_, err := b.Commit(t.Context())
		require.NoError(t, err)
		var topics config.Topics
		for name, queues := range map[string]int32{torn.In: 1, torn.Out: 2, "Later": 1} {
			topic := config.NewTopic(name)
			topic.ReadQueues, topic.WriteQueues = queues, queues
			topics.Table.Set(name, topic)
		}
		require.NoError(t, store.SaveTable(&topics))
	})
	s.Tear(15)
	ns := startOurs(t, namesrv.Options{})
	broker := l.startBroker(t, ns.addr, map[string]string{
		"storePathRootDir": s.Dir, "storePathCommitLog": filepath.Join(s.Dir, "commitlog"), "messageDelayLevel": "1s",
		"mappedFileSizeCommitLog": "8192", "mappedFileSizeConsumeQueue": "6000", "maxHashSlotNum": "16", "maxIndexNum": "1000",
		"brokerFastFailureEnable": "false",
	})
	client := l.startJava(t, golden.TempDir(t), true, "rocketstore.interop.BrokerDriver")
	eventually(t, answerTime, broker, "registration", func() bool { return len(ns.brokers(t, torn.Out)) == 1 })

	var want []string
	for id, n := range map[string]int{"a": 3, "b": 20, "c": 15} { // RocketMQ serves the part of "c"
		for i := range n {
			want = append(want, fmt.Sprint(id, i))
		}
	}
	require.ElementsMatch(t, want, bodiesOf(client.do(t, "pull", ns.addr, "all", torn.Out, "*")))
	require.Empty(t, ns.brokers(t, names.BatchTopic), "no consumer finds heads and trailers")
	client.do(t, "push", "p", ns.addr, torn.Group, torn.In, "*", "cluster", "first")
	client.do(t, "push", "later", ns.addr, "later", "Later", "*", "cluster", "first")
	for name, want := range map[string][]string{"p": {"in2", "in3", "in4", "in5"}, "later": {"now", "delayed"}} {
		eventually(t, patience, client, name, func() bool { return len(client.do(t, "seen", name)) >= len(want) })
		require.ElementsMatch(t, want, bodiesOf(client.do(t, "seen", name)))
		client.do(t, "stop", name)
	}
	client.do(t, "producer", ns.addr, "P")
	client.do(t, "send", "sync", torn.Out, "java", "1", "10")
	if everything() {
		broker.signal(t, syscall.SIGTERM)
	} else {
		broker.signal(t, syscall.SIGKILL)
	}
	<-broker.gone

	var saved config.ConsumerOffsets
	_, err := config.Load(mappedfile.IOFS(os.DirFS(s.Dir)), &saved)
	require.NoError(t, err)
	offset, _ := saved.At(torn.In, torn.Group, 0)
	t.Log("the broker left the group at", offset)
	require.GreaterOrEqual(t, offset, int64(2))
	s.Require(39, offset)
	s.With(func(store *rocketstore.Store) {
		for id, want := range map[string]error{"a": rocketstore.ErrDuplicate, "b": rocketstore.ErrDuplicate, "c": nil} {
			b := store.NewBatch()
			b.IfNew(id)
			_, err := b.Commit(t.Context())
			require.ErrorIs(t, err, want, id)
		}
	})
	d, err := read.Open(os.DirFS(s.Dir))
	require.NoError(t, err)
	var found []finding.Finding
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		if f.Severity != finding.Info {
			found = append(found, f)
		}
	}
	require.Len(t, found, 1)
	require.Equal(t, finding.BrokenBatch, found[0].Kind)
}
