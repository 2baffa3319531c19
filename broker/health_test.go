package broker_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// stopUncleanly stops a broker whose store cannot be closed.
func (w *world) stopUncleanly() {
	w.t.Helper()
	w.stopped = true
	require.Error(w.t, w.broker.Shutdown(context.Background()))
	require.NoError(w.t, <-w.served)
}

// onDisk runs f beside a broker with one message in a real folder.
func onDisk(t *testing.T, f func(t *testing.T, w *world, p *peer)) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not remove or move mapped files")
	}
	o := small("4.9")
	o.Store.FS, o.Dir = nil, filepath.Join(t.TempDir(), "store")
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "one")
		time.Sleep(5 * time.Second)
		require.True(t, w.broker.Ready())
		f(t, w, p)
	})
}

func TestSendsAreRefusedOnceTheLogFileIsGone(t *testing.T) {
	const first = "/commitlog/00000000000000000000"
	for name, remove := range map[string]func(dir string) error{
		"the store":          os.RemoveAll,
		"the log's folder":   func(dir string) error { return os.RemoveAll(dir + "/commitlog") },
		"the file":           func(dir string) error { return os.Remove(dir + first) },
		"moved away":         func(dir string) error { return os.Rename(dir+"/commitlog", dir+".log") },
		"replaced by a file": func(dir string) error { return os.Rename(dir+"/config/topics.json", dir+first) },
	} {
		t.Run(name, func(t *testing.T) {
			onDisk(t, func(t *testing.T, w *world, p *peer) {
				require.NoError(t, remove(w.opts.Dir))
				time.Sleep(2500 * time.Millisecond)
				resp := p.put(outgoing{topic: "T", body: "two"})
				require.NotEqual(t, remoting.Success, resp.Code)
				require.Contains(t, resp.Remark, "removed")
				require.False(t, w.broker.Ready())
				require.ErrorContains(t, w.broker.Store().Err(), first[1:])
				require.Equal(t, []string{"one"}, bodies(t, p.pull(pulling{group: "TOOLS_CONSUMER", topic: "T", tags: "*"})))
				w.stopUncleanly()
			})
		})
	}
}

func TestAStopReportsALogFileThatHasJustGone(t *testing.T) {
	onDisk(t, func(t *testing.T, w *world, _ *peer) {
		require.NoError(t, os.Remove(w.opts.Dir+"/commitlog/00000000000000000000"))
		w.stopUncleanly()
	})
}

func TestSendsAreRefusedWhileTheStoreIsElsewhere(t *testing.T) {
	onDisk(t, func(t *testing.T, w *world, p *peer) {
		dir := w.opts.Dir
		require.NoError(t, os.Rename(dir, dir+".old"))
		require.NoError(t, os.Mkdir(dir, 0o750))
		time.Sleep(3 * time.Second)
		require.Equal(t, remoting.ServiceNotAvailable, p.put(outgoing{topic: "T", body: "refused"}).Code)
		require.False(t, w.broker.Ready())
		require.NoError(t, os.Remove(dir))
		require.NoError(t, os.Rename(dir+".old", dir))
		time.Sleep(3 * time.Second)
		require.True(t, w.broker.Ready())
		p.puts("T", "two")
		require.Equal(t, []string{"one", "two"}, bodies(t, p.pull(pulling{group: "G", topic: "T", tags: "*"})))
	})
}

// killOnFullDisk leaves a store without topic settings, whose last message has found no room for its queue.
func killOnFullDisk(t *testing.T, o rocketstore.Options, body string) {
	s, err := rocketstore.Open("", &o)
	require.NoError(t, err)
	for range 100 {
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte(body), Properties: "KEYS\x01key\x02"})
		require.NoError(t, err)
	}
	for _, pending := range []message.Properties{"DELAY\x0118\x02", "TRAN_MSG\x01true\x02PGROUP\x01P\x02UNIQ_KEY\x011\x02"} {
		_, err = s.Put(t.Context(), &message.Message{Topic: "Owed", Body: []byte("x"), Properties: pending})
		require.NoError(t, err)
	}
	synctest.Wait()
	disk := o.FS.(*memfs.FS)
	disk.Limit(1)
	_, err = s.Put(t.Context(), &message.Message{Topic: "New", Body: []byte("last")})
	require.NoError(t, err)
	synctest.Wait()
	require.ErrorIs(t, s.Err(), rocketstore.ErrDiskFull)
	require.NoError(t, s.Abandon())
	disk.Limit(disk.Used())
}

// requireQueueIsServed asks what consumers and tools ask about a queue of n messages, while dispatch has no room.
func requireQueueIsServed(t *testing.T, p *peer, topic string, n int) {
	t.Helper()
	name, queue := remoting.String("topic", topic), remoting.Int("queueId", 0)
	require.Equal(t, strconv.Itoa(n), p.ask(remoting.GetMaxOffset, name, queue).Fields.Get("offset"))
	require.Equal(t, "0", p.ask(remoting.SearchOffsetByTimestamp, name, queue, remoting.Int("timestamp", 1)).Fields.Get("offset"))
	require.Len(t, bodies(t, p.ask(remoting.QueryMessage, name, remoting.String("key", "key"), remoting.Int("maxNum", 2),
		remoting.Int("beginTimestamp", 0), remoting.Int("endTimestamp", 1<<50))), 2)
	require.Equal(t, remoting.PullNotFound, p.pull(pulling{group: "Others", topic: topic, tags: "*", offset: int64(n)}).Code)
	var errs []error
	for _, err := range p.w.broker.Store().Messages(topic, 0, 0) {
		errs = append(errs, err)
	}
	require.Len(t, errs, n+1)
	require.Equal(t, make([]error, n), errs[:n])
	require.ErrorIs(t, errs[n], rocketstore.ErrDiskFull)
}

func TestBrokerStartsOnAFullDiskServesAndMakesRoom(t *testing.T) {
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		t.Run(line, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, body := small(line), strings.Repeat("x", 10_000)
				o.Store.SegmentSize, o.Store.Sparse = 128<<10, false
				killOnFullDisk(t, o.Store, body)
				o.Store.Retention = rocketstore.Retention{MaxAge: time.Minute, Hours: []int{4}, Location: time.UTC} // now only while it is full
				w := newWorld(t, o)
				p := w.peer()
				p.beat(heartbeat("client", "Newcomers", "CLUSTERING", 1, "T", "*"))
				require.Equal(t, []string{body}, bodies(t, p.pull(pulling{group: "Others", topic: "T", tags: "*", count: 1})))
				requireQueueIsServed(t, p, "T", 100)
				for _, topic := range []string{"T", "Unknown"} {
					require.Equal(t, remoting.ServiceNotAvailable, p.put(outgoing{topic: topic, body: "x"}).Code, topic)
				}

				time.Sleep(3 * time.Minute)
				p = w.peer()
				p.puts("T", "again")
				require.Equal(t, []string{"last"}, bodies(t, p.pull(pulling{group: "Others", topic: "New", tags: "*"})))
				for _, name := range []string{"config/topics.json", "config/subscriptionGroup.json"} {
					f, err := o.Store.FS.OpenFile(name, os.O_RDONLY, 0)
					require.NoError(t, err)
					saved, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
					require.NoError(t, err)
					require.Contains(t, string(saved), "Newcomers")
				}
			})
		})
	}
}

func TestALogFileThatWasCutShortIsNoticed(t *testing.T) {
	onDisk(t, func(t *testing.T, w *world, _ *peer) {
		require.NoError(t, os.Truncate(w.opts.Dir+"/commitlog/00000000000000000000", 4096))
		time.Sleep(2500 * time.Millisecond)
		require.False(t, w.broker.Ready())
		w.stopUncleanly()
	})
}

func TestBrokerStartsWhereNoFileCanBeCreated(t *testing.T) {
	o, disk := small("4.9"), crashfs.New(memfs.New())
	o.Store.FS, o.Store.SegmentSize = disk, 128<<10
	inWorld(t, o, func(t *testing.T, w *world) {
		w.peer().puts("T", "one")
		w.stop()
		disk.Fail(crashfs.OpCreate, "", syscall.ENOSPC)
		w.start()
		require.Equal(t, []string{"one"}, bodies(t, w.peer().pull(pulling{group: "G", topic: "T", tags: "*"})))
		_, err := disk.OpenFile("abort", os.O_RDONLY, 0)
		require.NoError(t, err)
		for range 2 { // after a crash, a topic that is not saved would have no route
			require.Equal(t, remoting.ServiceNotAvailable, w.peer().put(outgoing{topic: "New", body: "x"}).Code)
		}
		disk.Fail(crashfs.OpCreate, "", nil)
		w.peer().puts("New", "x")
	})
}
