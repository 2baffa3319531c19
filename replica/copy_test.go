package replica_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/replica"
)

// javaMaster imitates a real master in memory. It takes a first report of 0 to mean its newest segment.
type javaMaster struct {
	store *rocketstore.Store
	pipe  *testport.Pipe

	mu          sync.Mutex
	bodies      map[int32]string // responses by request code
	boot        int64
	down        bool // the HA port is closed
	stalled     bool // the HA port sends only heartbeats
	knowsQueues bool // otherwise every queue counts as deleted
	reports     []int64
}

const masterSettings = "listenPort=1\nhaListenPort=2\nmappedFileSizeCommitLog=16384\nmappedFileSizeConsumeQueue=400\n" +
	"maxHashSlotNum=16\nmaxIndexNum=1000\ncompactionMappedFileSize=3400\ncompactionCqMappedFileSize=560\n"

func startJavaMaster(t *testing.T) *javaMaster {
	m := &javaMaster{store: newStore(t), pipe: testport.NewPipe(), boot: time.Now().UnixMilli(), bodies: map[int32]string{
		remoting.GetBrokerConfig:          masterSettings,
		remoting.GetAllTopicConfig:        `{"topicConfigTable":{"T":{"topicName":"T"}}}`,
		remoting.GetAllSubscriptionGroups: `{"subscriptionGroupTable":{"G":{"groupName":"G"}}}`,
		remoting.GetAllConsumerOffset:     `{"offsetTable":{}}`,
		remoting.GetAllDelayOffset:        `{"offsetTable":{}}`,
	}}
	server, err := remoting.NewServer(&remoting.ServerOptions{Handler: m.handle})
	require.NoError(t, err)
	go func() { _ = server.Serve(t.Context(), m.pipe) }()
	t.Cleanup(func() {
		server.Close()
		time.Sleep(time.Minute) // lets the feeds end
	})
	return m
}

func (m *javaMaster) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// answer changes a response, and gives a running copy time to fetch it.
func (m *javaMaster) answer(code int32, body string) {
	m.with(func() { m.bodies[code] = body })
	time.Sleep(15 * time.Second)
}

func (m *javaMaster) handle(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
	m.mu.Lock()
	defer m.mu.Unlock()
	resp := req.Reply(remoting.Success)
	switch req.Code {
	case remoting.GetBrokerRuntimeInfo:
		start, end := m.store.Bounds()
		resp.Body = fmt.Appendf(nil, `{"table":{"commitLogMinOffset":"%d","commitLogMaxOffset":"%d","bootTimestamp":"%d","brokerVersionDesc":"V4_9_7"}}`,
			start, end, m.boot)
	case remoting.ViewMessageByID:
		if resp.Body, _ = (*assembly.Store)(m.store).RawAt(req.Fields.Reader().Int64("offset")); resp.Body == nil {
			resp.Code = remoting.SystemError
		}
	case remoting.GetMaxOffset:
		var end int64
		if m.knowsQueues {
			q, _ := m.store.Queue(req.Fields.Get("topic"), req.Fields.Reader().Int32("queueId"))
			end = q.Max
		}
		resp.Fields.Set("offset", strconv.FormatInt(end, 10))
	default:
		resp.Body = []byte(m.bodies[req.Code])
	}
	return resp
}

func (m *javaMaster) dial(ctx context.Context, addr string) (conn net.Conn, err error) {
	if addr == "master:1" {
		return m.pipe.Dial(ctx, addr)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.down {
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	go m.feed(far)
	return near, nil
}

func (m *javaMaster) feed(conn net.Conn) {
	defer conn.Close()
	readReport := func() (at int64, err error) {
		err = binary.Read(conn, binary.BigEndian, &at)
		m.with(func() { m.reports = append(m.reports, at) })
		return at, err
	}
	at, err := readReport()
	if at == 0 {
		at = endOf(m.store) / segment * segment
	}
	for ; err == nil; _, err = readReport() {
		var down, stalled bool
		m.with(func() { down, stalled = m.down, m.stalled })
		if down {
			return
		}
		var chunk []byte
		if !stalled {
			_ = m.store.ReadRaw(at, 5000, func(b []byte) error { chunk = slices.Clone(b); return nil })
		}
		_, _ = conn.Write(append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(at)), uint32(len(chunk))), chunk...))
		at += int64(len(chunk))
		if len(chunk) == 0 {
			time.Sleep(time.Second)
		}
	}
}

func (m *javaMaster) copyTo(disk mappedfile.FS) *replica.Copy {
	return &replica.Copy{Master: "master:1", Dial: m.dial, Store: rocketstore.Options{FS: disk}, UntilCaughtUp: true}
}

// follow runs a copy in the background. The returned function stops it and returns its error.
func (m *javaMaster) follow(t *testing.T, disk mappedfile.FS) (*replica.Copy, func() error) {
	c, ended := m.copyTo(disk), make(chan error, 1)
	c.UntilCaughtUp = false
	ctx, cancel := context.WithCancel(t.Context())
	go func() { ended <- c.Run(ctx) }()
	time.Sleep(2 * time.Second)
	return c, func() error { cancel(); return <-ended }
}

func load(t *testing.T, disk mappedfile.FS, table config.Table) {
	t.Helper()
	synctest.Wait()
	_, err := config.Load(disk, table)
	require.NoError(t, err)
}

func savedOffset(t *testing.T, disk mappedfile.FS) int {
	var offsets config.ConsumerOffsets
	load(t, disk, &offsets)
	at, _ := offsets.At("T", "G", 0)
	return int(at)
}

func offsetTable(at int) string { return fmt.Sprintf(`{"offsetTable":{"T@G":{0:%d}}}`, at) }

func TestCopyGetsTheWholeLogOfAJavaMaster(t *testing.T) {
	for _, n := range []int{0, 1, 40, 100} {
		inBubble(t, fmt.Sprint(n, " messages"), func(t *testing.T) {
			m, disk := startJavaMaster(t), memfs.New()
			put(t, m.store, "a", n)
			if n == 100 {
				expire(t, m.store)
			}
			require.NoError(t, m.copyTo(disk).Run(t.Context()))
			put(t, m.store, "b", 20)
			require.NoError(t, m.copyTo(disk).Run(t.Context()))
			checkpoint, _, err := recovery.ReadCheckpoint(disk)
			require.NoError(t, err)
			require.Positive(t, checkpoint.Physic, "otherwise recovery reads the whole log")
			requireSameLog(t, m.store, open(t, "", small(disk)))
		})
	}
}

func TestCopyContinuesAfterAPowerCutAtAnyStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startJavaMaster(t)
		put(t, m.store, "a", 35)
		m.answer(remoting.GetAllConsumerOffset, offsetTable(35))
		whole := crashfs.New(memfs.New())
		require.NoError(t, m.copyTo(whole).Run(t.Context()))
		for step := 1; step < whole.Steps(); step += longtest.Size(7, 1) {
			disk := crashfs.New(memfs.New())
			disk.CrashAfter(step)
			m.with(func() { m.reports = []int64{0} })
			_ = m.copyTo(disk).Run(t.Context()) // fails with the disk
			synctest.Wait()
			var acknowledged int64
			m.with(func() { acknowledged = slices.Max(m.reports) })
			survivor := open(t, "", small(disk.Image(uint64(step))))
			const firstRequest = 1 // of an empty copy
			require.LessOrEqual(t, acknowledged, max(endOf(survivor), firstRequest), "step %d", step)
			require.NoError(t, survivor.Abandon())
			image := disk.Image(uint64(step))
			require.NoError(t, m.copyTo(image).Run(t.Context()), "step %d", step)
			require.Equal(t, 35, savedOffset(t, image))
			s := open(t, "", small(image))
			requireSameLog(t, m.store, s)
			require.NoError(t, s.Abandon())
		}
	})
}

func TestCopyShowsItsLagAndReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		c, stop := m.follow(t, disk)
		m.with(func() { m.down = true })
		put(t, m.store, "a", 40)
		time.Sleep(time.Minute)
		require.Equal(t, replica.Connecting, c.Status().State)
		require.Greater(t, c.Status().Lag, 50*time.Second)
		m.with(func() { m.down = false })
		time.Sleep(time.Minute)
		got, end := c.Status(), endOf(m.store)
		require.Positive(t, got.Reconnects)
		require.Equal(t, replica.Status{State: replica.Following, Synced: end, MasterEnd: end, Reconnects: got.Reconnects}, got)
		require.ErrorIs(t, stop(), context.Canceled)
		requireSameLog(t, m.store, open(t, "", small(disk)))
	})
}

func TestADivergedCopyAcknowledgesOnlyCommonRecords(t *testing.T) {
	for name, tail := range masterTails {
		inBubble(t, name, func(t *testing.T) {
			m, disk := startJavaMaster(t), memfs.New()
			common := put(t, m.store, "a", 20)
			commonEnd := endOf(m.store)
			require.NoError(t, m.copyTo(disk).Run(t.Context()))
			backup := open(t, "", small(disk))
			put(t, backup, "b", 20)
			require.NoError(t, backup.Close(t.Context()))
			put(t, m.store, tail.word, tail.n)
			m.answer(remoting.GetAllConsumerOffset, offsetTable(9))
			var diverged *replica.DivergedError
			require.ErrorAs(t, m.copyTo(disk).Run(t.Context()), &diverged)
			require.Equal(t, common, diverged.Common.PhysicalOffset)
			require.Zero(t, savedOffset(t, disk))
			m.with(func() { require.LessOrEqual(t, slices.Max(m.reports), commonEnd) })

			other := startJavaMaster(t)
			put(t, other.store, tail.word, tail.n)
			require.ErrorAs(t, other.copyTo(disk).Run(t.Context()), &diverged)
			require.Nil(t, diverged.Common)
		})
	}
}

func TestCopyNoticesThatRetentionOvertookIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startJavaMaster(t)
		put(t, m.store, "a", 3)
		_, stop := m.follow(t, memfs.New())
		synctest.Wait()
		m.with(func() { m.stalled = true })
		put(t, m.store, "a", 100)
		expire(t, m.store)
		time.Sleep(time.Minute)
		require.ErrorIs(t, stop(), replica.ErrBehind)
	})
}

func TestOtherKindsOfBrokersAreRefusedByName(t *testing.T) {
	for want, settings := range map[string]string{
		"controller mode": masterSettings + "enableControllerMode=true",
		"DLedger mode":    masterSettings + "enableDLegerCommitLog=true",
		"is a slave":      masterSettings + "brokerRole=SLAVE",
		"no open HA port": masterSettings + "dialect=4.9",
		"is forwarded":    "listenPort=9\nmappedFileSizeCommitLog=16384",
	} {
		inBubble(t, want, func(t *testing.T) {
			m := startJavaMaster(t)
			m.answer(remoting.GetBrokerConfig, settings)
			err := m.copyTo(memfs.New()).Run(t.Context())
			require.ErrorIs(t, err, replica.ErrUnsupported)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestACopyOfAnotherSegmentSizeIsNoDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		o := small(disk)
		o.SegmentSize *= 2
		other := open(t, "", o)
		put(t, other, "a", 1)
		require.NoError(t, other.Close(t.Context()))
		err := m.copyTo(disk).Run(t.Context())
		require.ErrorIs(t, err, rocketstore.ErrOptions)
		require.ErrorContains(t, err, "copy into an empty directory")
	})
}

func TestOnlyChangedTablesAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), crashfs.New(memfs.New())
		m.follow(t, disk)
		before := len(disk.Events())
		m.answer(remoting.GetAllTopicConfig, `{"topicConfigTable":{"T":{},"U":{}}}`)
		var topics config.Topics
		load(t, disk, &topics)
		require.Equal(t, 2, topics.Table.Len())
		var replaced []string
		for _, e := range disk.Events()[before:] {
			if e.Op == crashfs.OpRename {
				replaced = append(replaced, e.NewName)
			}
		}
		require.Equal(t, []string{"config/topics.json.bak", "config/topics.json"}, replaced)
	})
}

func TestADeletedTopicLosesItsQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		put(t, m.store, "a", 3)
		m.answer(remoting.GetAllConsumerOffset, offsetTable(2))
		m.follow(t, disk)
		m.answer(remoting.GetAllTopicConfig, `{"topicConfigTable":{}}`)
		require.Zero(t, savedOffset(t, disk))
		left, err := disk.ReadDir("consumequeue")
		require.NoError(t, err)
		require.Empty(t, left)
	})
}

func TestOffsetsFallOnlyAfterAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		put(t, m.store, "a", 10)
		m.follow(t, disk)
		m.answer(remoting.GetAllConsumerOffset, offsetTable(9))
		m.with(func() { m.boot, m.bodies[remoting.GetAllConsumerOffset] = time.Now().UnixMilli(), offsetTable(5) })
		time.Sleep(time.Minute)
		require.Equal(t, 9, savedOffset(t, disk), "the master restarted with old offsets")
		m.answer(remoting.GetAllConsumerOffset, offsetTable(2))
		require.Equal(t, 2, savedOffset(t, disk), "a reset")
		m.answer(remoting.GetAllConsumerOffset, offsetTable(99))
		require.Equal(t, 10, savedOffset(t, disk), "the end of the queue")
	})
}

func TestOlderOffsetsOfTheMasterDoNotUndoABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		put(t, m.store, "a", 10)
		require.NoError(t, m.copyTo(disk).Run(t.Context()))
		b := m.store.NewBatch()
		b.SetOffset("T", "G", 0, 7)
		_, err := b.Commit(t.Context())
		require.NoError(t, err)
		m.answer(remoting.GetAllConsumerOffset, offsetTable(2))
		require.NoError(t, m.copyTo(disk).Run(t.Context()))
		require.Equal(t, 7, savedOffset(t, disk))
	})
}

func TestOffsetsWaitForTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		put(t, m.store, "a", 10)
		c, _ := m.follow(t, disk)
		synctest.Wait()
		m.with(func() { m.stalled = true })
		put(t, m.store, "retry", 1)
		m.answer(remoting.GetAllConsumerOffset, offsetTable(9))
		require.Zero(t, savedOffset(t, disk))
		require.Positive(t, c.Status().Lag)
		m.with(func() { m.stalled = false })
		time.Sleep(time.Minute)
		require.Equal(t, 9, savedOffset(t, disk))
	})
}

// The copy takes its master's progress, but a promotion believes the log, which has no delivery.
func TestAPromotedCopyDeliversWhatItsMasterHasSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		for _, body := range []string{"skipped", "waiting"} {
			_, err := m.store.Put(t.Context(), &message.Message{Topic: "T", Body: []byte(body), Properties: "DELAY\x011\x02"})
			require.NoError(t, err)
		}
		m.answer(remoting.GetAllDelayOffset, `{"offsetTable":{1:1}}`)
		require.NoError(t, m.copyTo(disk).Run(t.Context()))
		var saved config.DelayOffsets
		_, err := config.Load(disk, &saved)
		require.NoError(t, err)
		offset, _ := saved.Table.Get(1)
		require.EqualValues(t, 1, offset)

		promoted := open(t, "", &rocketstore.Options{FS: disk})
		time.Sleep(time.Minute)
		var bodies []string
		for r, err := range promoted.Messages("T", 0, 0) {
			require.NoError(t, err)
			bodies = append(bodies, string(r.Body))
		}
		require.Equal(t, []string{"skipped", "waiting"}, bodies)
	})
}
