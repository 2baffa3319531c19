//go:build interop

package interop_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
)

const (
	timedTopic = "Timed"
	day        = 24 * time.Hour
)

// shifts is a directory on which our broker and a real one take turns, at the address pairMaster.
type shifts struct {
	*replicaPair
	settings map[string]string // of both brokers
	ours     *broker.Broker    // nil unless it runs
	arrived  map[string]int    // deliveries to timedTopic by body
	next     int64             // the first queue offset that is not in arrived
}

func newShifts(t *testing.T, l wireLine) *shifts {
	client, err := remoting.NewClient(nil)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return &shifts{
		replicaPair: &replicaPair{
			t: t, line: l, namesrv: startOurs(t, namesrv.Options{}).addr, masterDir: t.TempDir(), client: client, master: &javaProcess{log: &tail{}},
		},
		arrived: map[string]int{},
		settings: map[string]string{
			"mappedFileSizeCommitLog": strconv.Itoa(pairSegment), "mappedFileSizeConsumeQueue": "60000", "maxHashSlotNum": "1000",
			"maxIndexNum": "4000", "recallMessageEnable": "true", "waitTimeMillsInSendQueue": "60000", "osPageCacheBusyTimeOutMills": "60000",
		},
	}
}

func (s *shifts) dialect() string { return strings.Replace(s.line.version[:3], "5.5", "5.3", 1) }

func (s *shifts) beginOurs() {
	o := &broker.Options{Name: "broker-a", Dir: s.masterDir, NameServers: []string{s.namesrv}}
	o.Store.Dialect = s.dialect()
	for name, value := range s.settings {
		_, err := o.SetProperties(name + "=" + value)
		require.NoError(s.t, err)
	}
	b, err := broker.Start(s.t.Context(), o)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = b.Shutdown(s.t.Context()) })
	s.ours = b
}

// beginReal starts the real broker, with more settings.
func (s *shifts) beginReal(more map[string]string) {
	all := map[string]string{"storePathRootDir": s.masterDir, "storePathCommitLog": filepath.Join(s.masterDir, "commitlog")}
	maps.Copy(all, s.settings)
	maps.Copy(all, more)
	s.startMaster = func() *javaProcess { return s.line.startBroker(s.t, s.namesrv, all) }
	s.bootMaster()
}

// end stops the broker that runs.
func (s *shifts) end(kill bool) {
	s.client.Disconnect(pairMaster)
	switch {
	case s.ours == nil && kill:
		s.stop(s.master, syscall.SIGKILL)
	case s.ours == nil:
		s.stop(s.master, syscall.SIGTERM)
	case kill:
		require.NoError(s.t, s.ours.Store().Abandon())
		_ = s.ours.Shutdown(s.t.Context()) // frees the port, and can save nothing
		require.FileExists(s.t, filepath.Join(s.masterDir, "abort"))
	default:
		require.NoError(s.t, s.ours.Shutdown(s.t.Context()))
	}
	s.ours = nil
}

func (s *shifts) sendAt(key string, body []byte, due time.Time) (*remoting.Command, error) {
	const fields = "a=PG b=%s c=TBW102 d=1 e=0 f=0 g=1 h=0 i=UNIQ_KEY\x01%s\x02TIMER_DELIVER_MS\x01%d"
	return s.request(pairMaster, remoting.SendMessageV2, fmt.Sprintf(fields, timedTopic, key, due.UnixMilli()), body)
}

// set sends a timed message and returns the fields of the response.
func (s *shifts) set(body string, after time.Duration) remoting.Fields {
	resp, err := s.sendAt(body, []byte(body), time.Now().Add(after))
	require.NoError(s.t, err)
	return resp.Fields
}

func (s *shifts) recall(sent remoting.Fields) {
	s.must(remoting.RecallMessage, "producerGroup=PG topic="+timedTopic+" recallHandle="+sent.Get("recallHandle"))
}

// count records a delivery, which must not be early.
func (s *shifts) count(r *commitlog.Record) {
	if due, err := strconv.ParseInt(r.Message().Property("TIMER_DELIVER_MS"), 10, 64); err == nil {
		require.GreaterOrEqual(s.t, r.StoreTimestamp, due, "%s", r.Body)
	}
	s.arrived[string(r.Body)]++
	s.next = r.QueueOffset + 1
}

// await pulls from the broker until a message has arrived.
func (s *shifts) await(body string) {
	s.t.Helper()
	eventually(s.t, answerTime, s.master, body, func() bool {
		resp, err := s.request(pairMaster, remoting.PullMessage, fmt.Sprintf("consumerGroup=G topic=%s queueId=0 queueOffset=%d maxMsgNums=32 "+
			"sysFlag=4 commitOffset=0 suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG", timedTopic, s.next), nil)
		for at := 0; err == nil && at < len(resp.Body); {
			r, err := commitlog.Decode(resp.Body[at:])
			require.NoError(s.t, err)
			s.count(&r)
			at += int(r.Size)
		}
		return s.arrived[body] > 0
	})
}

// drain opens the directory two years later, and counts all further deliveries.
func (s *shifts) drain() {
	store, err := rocketstore.Open(s.masterDir, &rocketstore.Options{Now: func() int64 { return time.Now().Add(730 * day).UnixMilli() }})
	require.NoError(s.t, err)
	eventually(s.t, answerTime, s.master, "no timer waits", func() bool { return store.Stats().Timers == 0 })
	require.NoError(s.t, store.Checkpoint(s.t.Context())) // readers see a delivery only after its sync
	for r, err := range store.Messages(timedTopic, 0, s.next) {
		require.NoError(s.t, err)
		s.count(&r)
	}
	require.NoError(s.t, store.Close(s.t.Context()))
}

// requireBodies compares counted messages with the bodies that must have arrived, once unless repeats are allowed.
func requireBodies(t *testing.T, got map[string]int, repeats bool, bodies ...string) {
	t.Helper()
	want := map[string]int{}
	for _, body := range bodies {
		want[body] = 1
		if repeats {
			want[body] = max(got[body], 1)
		}
	}
	require.Equal(t, want, got)
}

// inShifts runs a subtest in a network namespace.
func inShifts(t *testing.T, l wireLine, name string, test func(*testing.T, *shifts)) {
	t.Run(l.version+"_"+name, func(t *testing.T) {
		t.Parallel()
		if inNamespace(t) {
			test(t, newShifts(t, l))
		}
	})
}
