package main

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const (
	exampleKey   = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n"
	exampleID    = "7F00000100002A9F0000000000001267"
	exampleSizes = "--set mappedFileSizeCommitLog=65536 --set mappedFileSizeConsumeQueue=2000 --set maxHashSlotNum=100 --set maxIndexNum=400"
)

// newShop returns the store that the examples call "store". The group billing has finished the first order, and has made the
// second a dead letter. The store also has a value and an open transaction.
func newShop(t *testing.T) string {
	t.Helper()
	ctx, dir := t.Context(), golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 65536, QueueSegmentSize: 2000, IndexSlots: 100, IndexEntries: 400})
	require.NoError(t, err)
	b := s.NewBatch()
	b.SetValue("stock/A1", []byte("7"))
	_, err = b.Commit(ctx)
	require.NoError(t, err)
	for i := range 20 {
		m := &message.Message{Topic: "Orders", Body: fmt.Appendf(nil, `{"customer":"c-%d","amount":%d}`, 1040+i, 10*i)}
		require.NoError(t, errors.Join(m.SetTag("paid"), m.SetKeys(fmt.Sprint("order-", 4711+i))))
		_, err = s.Put(ctx, m)
		require.NoError(t, err)
	}
	_, err = s.Put(ctx, &message.Message{Topic: "Payments", SysFlag: message.FlagPrepared, Properties: "TRAN_MSG\x01true\x02PGROUP\x01shop"})
	require.NoError(t, err)
	q, err := workqueue.Open(s, "Orders", "billing", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 2)
	require.NoError(t, err)
	require.Len(t, jobs, 2)
	require.NoError(t, jobs[0].Ack(ctx))
	require.NoError(t, jobs[1].Reject(ctx))
	require.NoError(t, q.Close(ctx))
	require.NoError(t, s.Close(ctx))
	return dir
}

// scene is the current directory of one verb's examples. It makes the files and servers that they name.
type scene struct {
	t          *testing.T
	shop, verb string
	provided   map[string]string
}

func newScene(t *testing.T, shop, verb string) *scene {
	dir := golden.TempDir(t)
	t.Chdir(dir)
	for _, name := range []string{"TMPDIR", "TMP", "HOME"} { // demo keeps its folder
		t.Setenv(name, dir)
	}
	return &scene{t: t, shop: shop, verb: verb, provided: map[string]string{}}
}

// provide makes what an argument names, once, and returns the argument to use.
func (s *scene) provide(arg string) string {
	if _, ok := s.provided[arg]; !ok {
		s.provided[arg] = s.create(arg)
	}
	return s.provided[arg]
}

func (s *scene) create(arg string) string {
	t := s.t
	switch arg {
	case "store":
		s.copyStore(arg, s.storeOfVerb())
	case "store/" + planted.Log0:
		s.provide("store")
	case "damaged-store":
		s.copyStore(arg, golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc"))
	case "old-store":
		dir, _ := withOpenTransaction(t)
		s.copyStore(arg, dir)
	case "dledger-store":
		s.copyStore(arg, golden.UnpackMode(t, "dledger-4.9.7"))
	case "store.zip":
		var b bytes.Buffer
		w := zip.NewWriter(&b)
		require.NoError(t, w.AddFS(os.DirFS(s.shop)))
		require.NoError(t, w.Close())
		s.writeFile(arg, b.String())
	case "disk.img":
		segment, err := os.ReadFile(filepath.Join(s.shop, planted.Log0))
		require.NoError(t, err)
		s.writeFile(arg, strings.Repeat("other data", 100)+string(segment))
	case "backup.key":
		s.writeFile(arg, exampleKey)
	case "broker.conf":
		s.writeFile(arg, "brokerName=broker-a\n")
	case "orders.txt":
		s.writeFile(arg, "first\nsecond\n")
	case "/mnt/disk":
		return golden.TempDir(t)
	case "file:///mnt/backup/shop":
		return "file://" + golden.TempDir(t)
	case "s3://archive/shop":
		s.startBucket()
	case "2026-11-29 20:35":
		return time.Now().Format(time.RFC3339Nano)
	case ":9100", "127.0.0.1:0":
		return "127.0.0.1:0"
	case "namesrv:9876":
		return s.startServers()
	case "broker-a:10911":
		b := startFollowed(t, golden.TempDir(t))
		putFollowed(t, b.Store(), "Orders", "", 3)
		return b.Addr()
	case exampleID:
		return s.sendTraced()
	default:
		require.NotRegexp(t, `^/|://|:\d+$`, arg, "an example must not leave the test's folders and servers")
	}
	return arg
}

// storeOfVerb returns the store on which the verb's examples make sense.
func (s *scene) storeOfVerb() string {
	switch s.verb {
	case "repair":
		return golden.Unpack(s.t, "rocketmq-4.9.7/abort-badcrc")
	case "members recover":
		return golden.Unpack(s.t, "member-2b2160f4/killed")
	case "trace":
		s.provide(exampleID)
		return "served"
	}
	return s.shop
}

func (s *scene) copyStore(name, from string) { require.NoError(s.t, os.CopyFS(name, os.DirFS(from))) }

func (s *scene) writeFile(name, text string) {
	require.NoError(s.t, os.WriteFile(name, []byte(text), 0o600))
}

func (s *scene) startBucket() {
	backend := s3mem.New()
	require.NoError(s.t, backend.CreateBucket("archive"))
	server := httptest.NewServer(gofakes3.New(backend).Server())
	s.t.Cleanup(server.Close)
	s.t.Setenv("AWS_ENDPOINT_URL", server.URL)
	s.t.Setenv("AWS_ACCESS_KEY_ID", "access")
	s.t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
}

// startServers serves a copy of the shop in the folder "served", and returns the address of the name server.
func (s *scene) startServers() string {
	s.copyStore("served", s.shop)
	return startBroker(s.t, strings.Fields("--store served "+exampleSizes)...)
}

// sendTraced sends a message that leaves a trace, and returns its id.
func (s *scene) sendTraced() string {
	out := succeeds(s.t, "send", "-n", s.provide("namesrv:9876"), "-t", "Orders", "-k", "order-5000", "--trace", "--json", "{}")
	var row struct{ MsgID string }
	require.NoError(s.t, json.Unmarshal([]byte(out), &row))
	return row.MsgID
}
