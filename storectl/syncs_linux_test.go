package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

// Each verb runs as a process, at 10 and at 1,000 items. The count has its own syncs, and those of the broker that it sends to.
// A verb may sync its files and folders, and once for a few hundred items. The bounds leave room for the syncs in the background.
func TestVerbsShareTheirSyncs(t *testing.T) {
	t.Parallel()
	const sizes = " --segment-size 1048576 --queue-segment-size 60000 --index-slots 100 --index-entries 4000"
	verbs := []struct {
		line, source string // source is the store that the verb finds in the folder "store"
		want         string // in the output; N is the number of items
		at10, at1000 int64  // the most syncs
	}{
		{"tx export --half store new" + sizes, "prepared", "exported", 48, 60},
		{"resend store --topic T --in-place --cursor cursor --json", "plain", `"sent":N,`, 30, 50},
		{"send -n BROKER -t T --file lines --json", "", `"sent":N,`, 10, 100},
		{"import -n BROKER plain.jsonl --json", "", `"sent":N,`, 10, 100},
		{"resend store --topic T -n BROKER --json", "plain", `"sent":N,`, 10, 100},

		{"resend store --group g --to-group g -n BROKER --json", "dead", `"sent":N,`, 15, 100},
		{"send -n BROKER -t T --file lines --json --delay 1", "", `"sent":N,`, 10, 100},
		{"send -n BROKER -t T --count ITEMS --json body", "", `"sent":N,`, 10, 100},
		{"import new plain.jsonl --json" + sizes, "", `"records":N,`, 64, 75},
		{"group redrive store -g g --json", "dead", `"redriven":N`, 47, 60},
		{"erase store --topic T --yes", "plain", "", 20, 30},
		{"convert store --to new --dialect 5.3", "plain", "", 36, 50},
		{"rebuild store --to new", "plain", "", 30, 40},
		{"snapshot store --to new", "plain", "", 28, 40},
		{"repair store cut 0", "plain", "", 41, 50},
		{"backup store file://HERE/new", "plain", "", 22, 35},
		{"restore file://HERE/bucket new", "", "restored", 65, 75},
		{"follow MASTER new --until-caught-up", "plain", "", 52, 65},
	}
	verbs = verbs[:longtest.Size(5, len(verbs))]
	for _, n := range []int{10, 1000} {
		inputs, items := inputsOf(t, n), strconv.Itoa(n)
		for _, v := range verbs {
			t.Run(items+"/"+v.line, func(t *testing.T) {
				t.Parallel()
				dir := golden.TempDir(t)
				store := filepath.Join(dir, "store")
				for _, name := range []string{"plain.jsonl", "lines", "bucket"} {
					require.NoError(t, os.Symlink(filepath.Join(inputs, name), filepath.Join(dir, name)))
				}
				if v.source != "" {
					require.NoError(t, os.CopyFS(store, os.DirFS(filepath.Join(inputs, v.source))))
				}
				var syncs atomic.Int64
				line := strings.NewReplacer("HERE", dir, "ITEMS", items).Replace(v.line)
				if strings.Contains(line, "BROKER") {
					namesrv := startCountingBroker(t, &syncs)
					line = strings.Replace(line, "BROKER", namesrv+" --timeout 1m", 1)
				}
				if strings.Contains(line, "MASTER") {
					master := startMaster(t, store)
					line = strings.Replace(line, "MASTER", master, 1)
				}
				out := runCountingSyncs(newProcess(t, dir, line), statusOf(line), &syncs)
				require.Contains(t, out, strings.Replace(v.want, "N", items, 1))
				t.Log(syncs.Load(), "syncs")
				most := v.at10
				if n > 10 {
					most = v.at1000
				}
				require.Positive(t, syncs.Load())
				require.LessOrEqual(t, syncs.Load(), most)
			})
		}
	}
}

// inputsOf returns a folder with stores, an export, a backup and a text file, each of n items.
func inputsOf(t *testing.T, n int) string {
	t.Helper()
	dir := golden.TempDir(t)
	for _, source := range []struct {
		name, dialect, topic string
		properties           message.Properties
	}{
		{"plain", "4.9", "T", ""},
		{"dead", "4.9", "%DLQ%g", "RETRY_TOPIC\x01T\x02"},
		{"prepared", "3.1", "T", "TRAN_MSG\x01true\x02PGROUP\x01p\x02"},
	} {
		s, err := rocketstore.Open(filepath.Join(dir, source.name), &rocketstore.Options{
			Dialect: source.dialect, Sync: rocketstore.SyncInterval, SegmentSize: 1 << 20, QueueSegmentSize: 60000,
			StateSegmentSize: 48000, RedoSegmentSize: 40000, IndexSlots: 100, IndexEntries: 4000,
		})
		require.NoError(t, err)
		for i := range n { // the born times differ, so no batch can hold the messages
			m := &message.Message{Topic: source.topic, Body: fmt.Append(nil, i), BornTimestamp: int64(1 + i), Properties: source.properties}
			_, err := s.Put(t.Context(), m)
			require.NoError(t, err)
		}
		s.SetConsumerOffset("T", "g", 0, 0)
		require.NoError(t, s.Close(t.Context()))
	}
	plain := filepath.Join(dir, "plain")
	require.NoError(t, os.WriteFile(plain+".jsonl", []byte(mustWork(t, "export", plain)), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "lines"), []byte(numberedLines(1, n)), 0o600))
	mustWork(t, "backup", plain, "file://"+filepath.Join(dir, "bucket"))
	return dir
}

func startMaster(t *testing.T, dir string) (addr string) {
	t.Helper()
	return rocketstoretest.StartWith(t, &rocketstoretest.Options{Broker: broker.Options{HA: true, Dir: dir}}).BrokerAddr()
}

// startCountingBroker starts a broker with the default policy, and counts the syncs of its files. Each takes a moment,
// as on a disk, because only the sends that arrive meanwhile share the next one.
func startCountingBroker(t *testing.T, syncs *atomic.Int64) (namesrv string) {
	t.Helper()
	var started atomic.Bool
	disk := faultfs.Wrap(memfs.New(), func(c faultfs.Call) error {
		isSync := c.Op == faultfs.Sync || c.Op == faultfs.SyncRange
		if isSync && started.Load() {
			syncs.Add(1)
			time.Sleep(2 * time.Millisecond)
		}
		return c.Do()
	})
	store := rocketstore.Options{FS: disk, SegmentSize: 1 << 20, QueueSegmentSize: 60000, IndexSlots: 100, IndexEntries: 4000, HoldDelayed: true}
	mq := rocketstoretest.StartWith(t, &rocketstoretest.Options{Topics: []string{"T"}, Broker: broker.Options{Store: store}})
	mustWork(t, "send", "-n", mq.NameServerAddr(), "-t", "T", "--timeout", "1m", "creates the files")
	c, err := client.New(&network.ClientOptions{NameServers: mq.NameServers()})
	require.NoError(t, err)
	defer c.Close()
	create := remoting.NewRequest(remoting.CreateSubscriptionGroup)
	create.Body = []byte(`{"groupName":"g"}`)
	_, err = c.Do(t.Context(), mq.BrokerAddr(), create)
	require.NoError(t, err)
	started.Store(true)
	t.Cleanup(func() { started.Store(false) })
	return mq.NameServerAddr()
}

// runCountingSyncs runs a process to its successful end, and returns its output. The kernel reports each of its syncs.
func runCountingSyncs(p *process, status int, syncs *atomic.Int64) string {
	var listener int
	var filterErr, startErr error
	var starter, counter sync.WaitGroup
	starter.Go(func() {
		runtime.LockOSThread() // the filter stays on this thread, which ends with the goroutine
		listener, filterErr = filterSyncs()
		if filterErr == nil {
			startErr = p.Start()
		}
	})
	starter.Wait()
	if filterErr != nil {
		p.t.Skip("this kernel cannot report system calls:", filterErr)
	}
	var ended atomic.Bool
	counter.Go(func() {
		defer func() { _ = unix.Close(listener) }()
		for !ended.Load() {
			if continueSync(listener) {
				syncs.Add(1)
			}
		}
	})
	defer counter.Wait()
	defer ended.Store(true)
	require.NoError(p.t, startErr)
	return p.ends(status)
}

// filterSyncs makes the syncs of this thread and its children wait for the returned descriptor; see seccomp_unotify(2).
func filterSyncs() (listener int, _ error) {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the call
	for _, call := range []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_MSYNC, unix.SYS_SYNCFS} {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// continueSync waits briefly for a sync, lets it run, and reports whether there was one. A sync that a signal interrupts comes again.
func continueSync(listener int) bool {
	const waitMillis = 5
	ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
	_, err := unix.Poll(ready, waitMillis)
	if err != nil || ready[0].Revents&unix.POLLIN == 0 {
		return false
	}
	var request [10]uint64 // struct seccomp_notif, which begins with its id
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		return false
	}
	response := struct { // struct seccomp_notif_resp
		id, value    uint64
		errno, flags uint32
	}{id: request[0], flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	_, _, errno = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response)))
	return errno == 0
}
