package transfer

import (
	"bytes"
	"compress/zlib"
	"context"
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/format/compress"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/mqtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

func prepared(t *testing.T, r *Record) []outgoing {
	t.Helper()
	s := &Sender{skipped: map[string]int64{}, Warn: func(error) {}}
	messages, err := s.prepareAll(t.Context(), 0, r)
	require.NoError(t, err)
	return messages
}

func TestABodyThatUnpacksPast16MiBIsSent(t *testing.T) {
	var packed bytes.Buffer
	w, _ := zlib.NewWriterLevel(&packed, zlib.BestSpeed)
	_, err := w.Write(make([]byte, compress.MaxPlain+1))
	require.NoError(t, errors.Join(err, w.Close()))
	r := &Record{Record: *sample(0)}
	r.Body, r.SysFlag = packed.Bytes(), message.FlagCompressed
	require.Equal(t, compress.MaxPlain+1, len(prepared(t, r)[0].msg.Body)) //nolint:testifylint // Len would print the body
}

func TestABatchRecordIsSentAsItsMessages(t *testing.T) {
	r := &Record{Record: *sample(0)}
	r.Body, r.SysFlag = nil, message.FlagInnerBatch|message.FlagNeedUnwrap
	for _, body := range []string{"a", "b"} {
		r.Body = (&batchbody.Item{Body: []byte(body)}).AppendTo(r.Body)
	}
	messages := prepared(t, r)
	require.Len(t, messages, 2)
	require.Equal(t, "ab", string(messages[0].msg.Body)+string(messages[1].msg.Body))
	require.False(t, messages[0].last, "a cursor must not pass half a record")
}

func TestOnlyWaitingDelayedMessagesAreSent(t *testing.T) {
	r := &Record{Record: *sample(0), timer: TimerWaiting}
	r.Topic, r.Properties = []byte(names.ScheduleTopic), []byte("DELAY\x011\x02REAL_TOPIC\x01T\x02REAL_QID\x010\x02")
	require.Len(t, prepared(t, r), 1)
	r.timer = TimerFinished
	require.Empty(t, prepared(t, r))
}

func TestNothingArrivesEarlyAtABrokerWithoutTimers(t *testing.T) {
	for version, want := range map[int32][]string{remoting.Version497: {"DELAY"}, remoting.Version500: {"TIMER_DELIVER_MS", "TIMER_DELIVER_MS"}} {
		network, got := mqtest.New(t), make(chan string, 2)
		network.ServeNames("names:1").Set("T", 1, "a", "broker:1")
		network.Serve("broker:1", func(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
			if waits := regexp.MustCompile("DELAY|TIMER_DELIVER_MS").FindString(req.Fields.Get("i")); waits != "" {
				got <- waits
			}
			resp := req.Reply(remoting.Success, remoting.String("msgId", "id"), remoting.Int("queueId", 0), remoting.Int("queueOffset", 0))
			resp.Version = version
			return resp
		})
		p, err := producer.New(&producer.Options{
			Group: "P", NameServers: []string{"names:1"}, SendTimeout: time.Minute,
			ClientOptions: producer.ClientOptions{Dial: network.Dial},
		})
		require.NoError(t, err)
		require.NoError(t, p.Start(t.Context()))
		delayed, timed := &Record{Record: *sample(0), timer: TimerWaiting}, &Record{Record: *sample(1), timer: TimerWaiting}
		const target = "REAL_TOPIC\x01T\x02REAL_QID\x010\x02"
		delayed.Topic, delayed.Properties, delayed.due = []byte(names.ScheduleTopic), []byte(target), time.Now().Add(time.Hour).UnixMilli()
		timed.Topic, timed.Properties = []byte(names.TimerTopic), fmt.Appendf(nil, "%sTIMER_OUT_MS\x01%d\x02", target, delayed.due)
		s := &Sender{Producer: p, Cursor: &SendCursor{}, Save: func(*SendCursor) error { return nil }, Warn: func(error) {}, Remark: func(string) {}}
		totals, err := s.Run(t.Context(), func(yield func(*Record, error) bool) { _ = yield(delayed, nil) && yield(timed, nil) })
		require.NoError(t, errors.Join(err, p.Shutdown(t.Context())))
		require.Equal(t, []int64{int64(len(want)), int64(2 - len(want))}, []int64{totals.Sent, totals.Failed})
		for _, property := range want {
			require.Equal(t, property, <-got)
		}
	}
}

func TestBrokersGetNoIDOrNameOfAJob(t *testing.T) {
	r := &Record{Record: *sample(0)}
	r.Properties = []byte("_SYS_JOB_ID\x010:-2\x02_SYS_JOB_NAME\x01g n\x02_SYS_JOB_ORIGINAL\x010:-3\x02_SYS_ORIGINAL\x010 1 2\x02")
	require.NotContains(t, prepared(t, r)[0].msg.Properties, "_SYS_")
}
