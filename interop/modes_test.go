//go:build interop

package interop_test

import (
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
)

// realBroker is the address of the broker that startBroker starts.
const realBroker = "127.0.0.1:10911"

func TestAStoreOf55GoesToUsAndBack(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const name, added = "default-5.5.0", 100 // enough to fill a segment and a queue file
	mode, dir := golden.LoadMode(t, name), golden.UnpackMode(t, name)
	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	want := bodySums(mode)
	q := queueName{"Parcels", 0}
	for i := range added {
		body := fmt.Appendf(nil, "%1000d", i)
		r, err := s.Put(t.Context(), &message.Message{Topic: "Parcels", Body: body})
		require.NoError(t, err)
		want[q][r.QueueOffset] = fmt.Sprintf("%x", md5.Sum(body))
	}
	require.NoError(t, s.Close(t.Context()))

	p := wire55().serveStore(t, dir, mode)
	requireServed(t, want)
	requireProgress(t, mode)
	makeTopic(t, realBroker, "Parcels") // appends one message to queue 0
	p.signal(t, syscall.SIGTERM)
	select {
	case <-p.gone:
	case <-time.After(answerTime):
		t.Fatalf("the broker did not stop: %s", p.log)
	}

	s, err = rocketstore.Open(dir, nil)
	require.NoError(t, err)
	require.EqualValues(t, -1, s.Report().TruncatedAt)
	require.Len(t, lookAt(t, s).queues[q], len(want[q])+1)
	require.NoError(t, s.Close(t.Context()))
}

// serveStore starts a real broker on dir with default settings and the file sizes of a golden store.
func (l wireLine) serveStore(t *testing.T, dir string, mode *golden.Mode) *javaProcess {
	t.Helper()
	settings := map[string]string{
		"storePathRootDir": dir, "storePathCommitLog": filepath.Join(dir, "commitlog"),
		"fileReservedTime": "1000000", "brokerFastFailureEnable": "false",
	}
	for name, value := range mode.Config {
		if n, ok := value.(float64); ok && (strings.HasPrefix(name, "mappedFileSize") || strings.HasPrefix(name, "max")) {
			settings[name] = strconv.Itoa(int(n))
		}
	}
	if files, _ := os.ReadDir(filepath.Join(dir, "timerlog")); len(files) > 0 { // a source without such a file does not show its size
		info, err := files[0].Info()
		require.NoError(t, err)
		settings["mappedFileSizeTimerLog"] = strconv.FormatInt(info.Size(), 10)
	}
	ns := startOurs(t, namesrv.Options{})
	p := l.startBroker(t, ns.addr, settings)
	eventually(t, answerTime, p, "registration", func() bool { return len(ns.brokers(t, names.SelfTestTopic)) == 1 })
	return p
}

// bodySums returns the MD5 sums of the bodies in a golden store's user topics, by queue and queue offset.
func bodySums(mode *golden.Mode) map[queueName]map[int64]string {
	byOffset := map[int64]string{}
	for _, r := range mode.Raw.CommitLog.Records {
		byOffset[r.PhysicalOffset] = r.BodyMD5
	}
	sums := map[queueName]map[int64]string{}
	for _, q := range mode.Opened.AfterStart.Queues {
		if names.IsSystem(q.Topic) || strings.HasPrefix(q.Topic, "RMQ_SYS_") {
			continue
		}
		queue := map[int64]string{}
		for _, e := range q.Entries {
			queue[e[0]] = byOffset[e[1]]
		}
		sums[queueName{q.Topic, q.QueueID}] = queue
	}
	return sums
}

// requireServed pulls every message from the real broker and compares the MD5 sum of its stored body.
func requireServed(t *testing.T, want map[queueName]map[int64]string) {
	t.Helper()
	require.NotEmpty(t, want)
	for q, sums := range want {
		for offset, sum := range sums {
			resp := ask(t, patience, realBroker, remoting.NewRequest(remoting.PullMessage,
				remoting.String("consumerGroup", "TOOLS_CONSUMER"), remoting.String("topic", q.topic), remoting.Int("queueId", int64(q.id)),
				remoting.Int("queueOffset", offset), remoting.Int("maxMsgNums", 1), remoting.Int("sysFlag", 4),
				remoting.Int("commitOffset", 0), remoting.Int("suspendTimeoutMillis", 0), remoting.Int("subVersion", 0),
				remoting.String("subscription", "*"), remoting.String("expressionType", "TAG")))
			require.Equal(t, remoting.Success, resp.Code, "%v at %d: %s", q, offset, resp.Remark)
			r, err := commitlog.Decode(resp.Body)
			require.NoError(t, err)
			require.Equal(t, offset, r.QueueOffset)
			require.Equal(t, sum, fmt.Sprintf("%x", md5.Sum(r.Body)), "%v at %d", q, offset)
		}
	}
}

// requireProgress checks that the real broker has the offsets of a golden store's consumer groups.
func requireProgress(t *testing.T, mode *golden.Mode) {
	t.Helper()
	for key, offsets := range mode.Settings.Offsets {
		topic, group, _ := strings.Cut(key, "@")
		if strings.HasPrefix(group, names.GroupPrefix) {
			continue // the broker advances its own groups
		}
		for id, offset := range offsets {
			resp := ask(t, patience, realBroker, remoting.NewRequest(remoting.QueryConsumerOffset,
				remoting.String("consumerGroup", group), remoting.String("topic", topic), remoting.Int("queueId", int64(id))))
			require.Equal(t, strconv.FormatInt(offset, 10), resp.Fields.Get("offset"), "%s, queue %d: %s", key, id, resp.Remark)
		}
	}
}
