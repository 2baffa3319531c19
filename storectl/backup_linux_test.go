package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// fakeS3 is gofakes3 with faults.
type fakeS3 struct {
	target  string // a URL with its flags, between spaces
	host    string
	refuses atomic.Bool
	busy    atomic.Bool  // answers the next request with 503
	packs   atomic.Int64 // requests for full packs until the victim is killed
	victim  chan *process
}

func startS3(t *testing.T) *fakeS3 {
	s, backend := &fakeS3{victim: make(chan *process, 1)}, s3mem.New()
	require.NoError(t, backend.CreateBucket("archive"))
	fake := gofakes3.New(backend).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/log/") && s.packs.Add(-1) == 0 {
			_ = (<-s.victim).Process.Kill()
		}
		if s.busy.Load() {
			s.busy.Store(false)
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		if s.refuses.Load() {
			http.Error(w, r.Host+r.Header.Get("Authorization"), http.StatusForbidden)
			return
		}
		fake.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	s.host = server.Listener.Addr().String()
	s.target = " s3://archive/shop --s3-access-key hush-access --s3-secret-key hush-secret --s3-endpoint " + server.URL + " "
	return s
}

// killAt runs a process, and kills it during its nth request for a full pack.
func (s *fakeS3) killAt(n int64, p *process) {
	s.packs.Store(n)
	s.victim <- p.start()
	p.ends(-1)
}

func putOrders(t *testing.T, dir string, n int64) {
	t.Helper()
	store, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 65536, QueueSegmentSize: 1000, IndexSlots: 20, IndexEntries: 40})
	require.NoError(t, err)
	for range n {
		_, err := store.Put(t.Context(), &message.Message{Topic: "Orders", Body: []byte(strings.Repeat("x", 10_000))})
		require.NoError(t, err)
	}
	require.NoError(t, store.Close(t.Context()))
}

func awaitPage(t *testing.T, addr, path, text string) {
	t.Helper()
	retryUntil(t, func() (bool, string) {
		page := figuresOf{t, addr}.get(path)
		return strings.Contains(page, text), page
	})
}

func TestAKilledUploadAndAKilledRestoreContinue(t *testing.T) {
	t.Parallel()
	s, home := startS3(t), golden.TempDir(t)
	store, restored := filepath.Join(home, "store"), filepath.Join(home, "new")
	putOrders(t, store, 50)
	time.Sleep(2 * time.Millisecond) // each restore fetches the packs of the last millisecond again
	putOrders(t, store, 1)
	for _, n := range []int64{1, 5} {
		s.killAt(n, newProcess(t, home, "backup store"+s.target+"--follow"))
	}
	succeeds(t, strings.Fields("backup "+store+s.target)...)
	succeeds(t, strings.Fields("backup verify"+s.target)...)
	require.Equal(t, 1, strings.Count(succeeds(t, strings.Fields("backup list --json"+s.target)...), "\n"))

	for _, n := range []int64{1, 5} {
		s.killAt(n, newProcess(t, home, "restore"+s.target+"new"))
		require.NoDirExists(t, restored)
	}
	require.Contains(t, succeeds(t, strings.Fields("restore"+s.target+restored)...), "resumed")
	require.NoDirExists(t, restored+".partial")
	succeeds(t, "check", restored)
	require.Equal(t, succeeds(t, "export", store), succeeds(t, "export", restored))
}

func TestAReaderOfABackupSaysThatItWaits(t *testing.T) {
	t.Parallel()
	s, store := startS3(t), golden.TempDir(t)
	putOrders(t, store, 1)
	succeeds(t, strings.Fields("backup "+store+s.target)...)
	for verb, want := range map[string]string{"cat": "storectl: ", "backup list --json": `{"remark":{"text":"`} {
		s.busy.Store(true)
		status, _, errOut := call(t, strings.Fields(verb+s.target)...)
		require.Equal(t, cli.StatusFine, status, errOut)
		require.Contains(t, errOut, want+"list s3://archive/shop/: the service answers 503 Service Unavailable; trying again")
	}
}

func TestAFollowingBackupOutlastsAnOutageAndUploadsTheRestAtASignal(t *testing.T) {
	t.Parallel()
	s, store := startS3(t), golden.TempDir(t)
	putOrders(t, store, 1)
	p := newProcess(t, "", "backup "+store+s.target+"--follow --backup-interval 20ms --http :0").start()
	addr := p.await("metrics and health on ")
	awaitPage(t, addr, "/metrics", "\nrocketstore_backup_uploaded_offset 1")
	putOrders(t, store, 1)
	awaitPage(t, addr, "/metrics", "\nrocketstore_backup_uploaded_offset 2") // so the first round has ended
	s.refuses.Store(true)
	putOrders(t, store, 1)
	awaitPage(t, addr, "/readyz", "ok\nwarning: the backup fails")
	awaitPage(t, addr, "/metrics", "\nrocketstore_backup_lag_bytes 1")
	s.refuses.Store(false)
	require.NotRegexp(t, "hush|"+s.host, p.signal(syscall.SIGTERM).ends(cli.StatusFine))
	restored := filepath.Join(golden.TempDir(t), "new")
	succeeds(t, strings.Fields("restore"+s.target+restored)...)
	require.Equal(t, succeeds(t, "export", store), succeeds(t, "export", restored))
}

func TestABrokerStaysReadyWhileItsBackupFailsAndEraseKnowsThatBackup(t *testing.T) {
	t.Parallel()
	s, store := startS3(t), golden.TempDir(t)
	putOrders(t, store, 2)
	s.refuses.Store(true)
	p := newProcess(t, "", "broker --port 0 --http :0 --log-level debug --backup-interval 20ms --store "+store+tinyBroker+" --backup"+s.target).start()
	addr := p.await("metrics and health on ")
	awaitPage(t, addr, "/readyz", "ok\nwarning: the backup fails")
	awaitPage(t, addr, "/metrics", "\nrocketstore_backup_warning 1")
	s.refuses.Store(false)
	awaitPage(t, addr, "/metrics", "\nrocketstore_backup_lag_bytes 0")
	require.NotRegexp(t, "hush|"+s.host, p.signal(syscall.SIGTERM).ends(cli.StatusFine))
	files, err := filepath.Glob(filepath.Join(store, "config", "*"))
	require.NoError(t, err)
	for _, name := range files {
		text, _ := os.ReadFile(name)
		require.NotRegexp(t, "hush|"+s.host, string(text))
	}

	for want, flags := range map[string][]string{"still holds": strings.Fields(s.target)[1:], "may still hold": nil} {
		status, out, errOut := call(t, append([]string{"erase", store, "--where", "queueOffset == 1"}, flags...)...)
		require.Equal(t, cli.StatusFindings, status, errOut)
		require.Contains(t, out, "cannot reach s3://archive/shop: the backup "+want)
	}
}

func TestEachLeaderOfAGroupContinuesOneBackup(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	s, all := startS3(t), newTestMembers(t, 3)
	putOrders(t, all[0].dir, 20)
	for _, m := range all {
		m.start(t, peersOf(all...), strings.Fields("--backup-interval 20ms --backup"+s.target)...)
	}
	awaitMembers(t, all...)
	for _, m := range all {
		retryUntil(t, func() (bool, string) {
			call(t, "members", "transfer", m.addr, "--peers", m.addr)
			page := m.metrics(t)
			return strings.Contains(page, "\nrocketstore_backup_lag_bytes 0\n") && strings.Contains(page, "\nrocketstore_backup_warning 0\n"), page
		})
	}
	for _, m := range all {
		m.stop()
	}
	restored := filepath.Join(golden.TempDir(t), "new")
	succeeds(t, strings.Fields("backup verify"+s.target)...)
	require.Equal(t, 1, strings.Count(succeeds(t, strings.Fields("backup list --json"+s.target)...), "\n"))
	succeeds(t, strings.Fields("restore"+s.target+restored)...)
	require.Equal(t, succeeds(t, "export", all[0].dir, "--topic", "Orders"), succeeds(t, "export", restored, "--topic", "Orders"))
	putOrders(t, restored, 1) // the restored store does not belong to a group
}
