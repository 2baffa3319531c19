package broker_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// With SYNC_FLUSH and a hung device, every sender gets a flush timeout, including the one that started the sync.
// Senders with WAIT=false do not wait.
func TestADeviceThatHangsHoldsUpNoSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := small("4.9")
		var device faultfs.Gate
		o.Store.FS = faultfs.On(o.Store.FS, faultfs.Sync, func(c faultfs.Call) error {
			if strings.Contains(c.Name, "commitlog") { // a new file starts under a temporary name
				device.Wait()
			}
			return c.Do()
		})
		unknown, err := o.SetProperties("flushDiskType=SYNC_FLUSH\nsyncFlushTimeout=50\nosPageCacheBusyTimeOutMills=600000\n")
		require.NoError(t, err)
		require.Empty(t, unknown)
		w := newWorld(t, o)
		put := func(m outgoing) int32 {
			m.topic = "T"
			began := time.Now()
			code := w.peer().put(m).Code
			if took := time.Since(began); took > 50*time.Millisecond {
				t.Errorf("answered after %v", took)
			}
			return code
		}
		require.Equal(t, remoting.Success, put(outgoing{body: "before"}))
		device.Shut()
		defer device.Open()
		for range 3 {
			require.Equal(t, remoting.FlushDiskTimeout, put(outgoing{body: "meanwhile"}))
		}
		codes := make(chan int32)
		for range 4 {
			go func() { codes <- put(outgoing{body: "together"}) }()
		}
		for range 4 {
			require.Equal(t, remoting.FlushDiskTimeout, <-codes)
		}
		require.Equal(t, remoting.Success, put(outgoing{body: "loose", properties: "WAIT\x01false\x02"}))
		require.Equal(t, 1, w.peer().countOf("T")) // consumers see nothing that a power cut could take
		device.Open()
		time.Sleep(time.Second)
		require.Equal(t, 9, w.peer().countOf("T")) // all are stored
	})
}

// The default is five seconds, as in RocketMQ.
func TestTheTimeForASyncIsFiveSeconds(t *testing.T) {
	o := broker.Options{Dir: t.TempDir()}
	text, err := o.Properties()
	require.NoError(t, err)
	require.Contains(t, text, "flushDiskType=SYNC_FLUSH\n")
	require.Contains(t, text, "syncFlushTimeout=5000\n")
}

func TestASendSurvivesAPowerCutByDefault(t *testing.T) {
	const retry = "WAIT\x01false\x02RETRY_TOPIC\x01Orders\x02" // as a consumer has received it
	sends := map[string]*remoting.Command{
		"plain":            outgoing{topic: "T", body: "x"}.request(remoting.SendMessageV2),
		"a retry, sent on": outgoing{topic: "T", body: "x", properties: retry}.request(remoting.SendMessageV2),
		"a batch of those": outgoing{topic: "T", body: string(batchBody("x", retry)), properties: "WAIT\x01false\x02"}.request(remoting.SendBatchMessage),
	}
	for name, send := range sends {
		for _, line := range []string{"3.1", "4.9"} {
			t.Run(name+"/"+line, func(t *testing.T) {
				o, disk := small(line), crashfs.New(memfs.New())
				o.Store.FS, o.Store.SegmentSize, o.Store.FlushEvery = disk, 64<<10, time.Hour
				inWorld(t, o, func(t *testing.T, w *world) {
					w.peer().expect(remoting.Success, send)
					o.Store.FS = disk.Image(0)
					left, err := rocketstore.Open("", &o.Store)
					require.NoError(t, err)
					defer func() { require.NoError(t, left.Abandon()) }()
					r, err := left.Message(t.Context(), "T", 0, 0)
					require.NoError(t, err)
					require.NotEqual(t, "false", r.Message().Property(message.PropertyWait), "the next sender would inherit it")
				})
			})
		}
	}
}
