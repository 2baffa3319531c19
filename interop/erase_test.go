//go:build interop

package interop_test

import (
	"bytes"
	"compress/zlib"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/trace"
)

// isErased selects about every second message.
func isErased(keys string) bool { return keys != "" && keys[len(keys)-1]%2 == 0 }

func TestRealBrokersServeAStoreAfterErase(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	for _, l := range wireLines()[1:] {
		for _, store := range map[string][]string{"4.9.7": {"clean", "abort"}, "5.3.3": {"clean", "crc"}}[l.version] {
			t.Run(l.version+"/"+store, func(t *testing.T) { eraseAndServe(t, l, store) })
		}
	}
}

func eraseAndServe(t *testing.T, l wireLine, store string) {
	name := "rocketmq-" + l.version + "/" + store
	dir, c := golden.Unpack(t, name), golden.Load(t, name).Config()
	if store == "clean" {
		addCompressedTrace(t, dir)
	} else { // the broker then checks the records, and cuts at a bad one
		require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
	}
	want, keys := sumsAfterErase(t, dir)
	fsys, err := storedir.Place{Dir: dir}.OpenFS(false)
	require.NoError(t, err)
	p, err := erase.Prepare(t.Context(), fsys, erase.Options{Match: func(r *commitlog.Record) bool {
		return isErased(string(message.Lookup(r.Properties, message.PropertyKeys)))
	}})
	require.NoError(t, err)
	require.NoError(t, p.Apply(t.Context()))
	require.NotEmpty(t, p.Records)

	ns := startOurs(t, namesrv.Options{})
	broker := l.startBroker(t, ns.addr, map[string]string{
		"storePathRootDir": dir, "storePathCommitLog": filepath.Join(dir, "commitlog"), "fileReservedTime": "1000000", "traceTopicEnable": "true",
		"mappedFileSizeCommitLog": strconv.FormatInt(c.CommitLogFileSize, 10), "mappedFileSizeConsumeQueue": strconv.FormatInt(c.QueueFileSize, 10),
		"maxHashSlotNum": strconv.Itoa(int(c.IndexSlots)), "maxIndexNum": strconv.Itoa(int(c.IndexEntries)), "timerWheelEnable": "false",
		"enabledAppendPropCRC": strconv.FormatBool(c.PropertyCRC), "forceVerifyPropCRC": strconv.FormatBool(c.PropertyCRC),
		"brokerFastFailureEnable": "false",
	})
	eventually(t, answerTime, broker, "registration", func() bool { return len(ns.brokers(t, names.SelfTestTopic)) == 1 })
	requireServed(t, want)
	counts := map[string]int{}
	for q, sums := range want {
		counts[q.topic] += len(sums)
	}
	client := l.startJava(t, t.TempDir(), true, "rocketstore.interop.BrokerDriver")
	for topic, n := range counts { // the client drops what it cannot decompress; the broker may deliver delayed messages
		require.GreaterOrEqual(t, len(client.do(t, "pull", ns.addr, "G"+topic, topic, "*")), n, topic)
	}
	if store != "clean" {
		return
	}
	for key, found := range keys {
		resp := ask(t, patience, realBroker, remoting.NewRequest(remoting.QueryMessage, remoting.String("topic", key[0]), remoting.String("key", key[1]),
			remoting.Int("maxNum", 1), remoting.Int("beginTimestamp", 0), remoting.Int("endTimestamp", 1<<62)))
		require.Equal(t, found, resp.Code == remoting.Success, key)
	}
	traces := parseTraces(t, client.do(t, "trace", ns.addr, "CG_TRACE", names.TraceTopic))
	require.Len(t, traces, 2)
	require.Equal(t, []string{"**********", "customer-1"}, []string{traces[0].keys, traces[1].keys})
}

// sumsAfterErase returns the bodies that the user topics must have, and whether each topic and key must be found.
func sumsAfterErase(t *testing.T, dir string) (map[queueName]map[int64]string, map[[2]string]bool) {
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	sums, keys := map[queueName]map[int64]string{}, map[[2]string]bool{}
	for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		m := r.Message()
		if !strings.HasPrefix(m.Topic, "Golden") {
			continue
		}
		q, erased := queueName{m.Topic, m.QueueID}, isErased(m.Property(message.PropertyKeys))
		if erased {
			m.Body = bytes.Repeat([]byte("*"), len(m.Body))
		}
		if sums[q] == nil {
			sums[q] = map[int64]string{}
		}
		sums[q][r.QueueOffset] = md5Hex(m.Body)
		for _, key := range m.Keys() {
			keys[[2]string{m.Topic, key}] = keys[[2]string{m.Topic, key}] || !erased
		}
	}
	return sums, keys
}

func addCompressedTrace(t *testing.T, dir string) {
	var body bytes.Buffer
	w, _ := zlib.NewWriterLevel(&body, zlib.NoCompression) // so that a filler must follow the new stream
	first := (&trace.Record{Kind: trace.Pub, Topic: "T", MessageID: "A", Keys: "customer-0"}).AppendTo(nil)
	_, err := w.Write((&trace.Record{Kind: trace.Pub, Topic: "T", MessageID: "B", Keys: "customer-1"}).AppendTo(first))
	require.NoError(t, errors.Join(err, w.Close()))
	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	_, err = s.Put(t.Context(), &message.Message{Topic: names.TraceTopic, SysFlag: message.FlagCompressed, Body: body.Bytes(), Properties: "KEYS\x01A B\x02"})
	require.NoError(t, errors.Join(err, s.Close(t.Context())))
}
