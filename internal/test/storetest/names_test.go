package storetest

import (
	"context"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func openForNames(t *testing.T, fsys *memfs.FS, line string) *rocketstore.Store {
	t.Helper()
	s, err := rocketstore.Open("", &rocketstore.Options{FS: fsys, Dialect: line, SegmentSize: 1 << 20, QueueSegmentSize: 2000, NoIndex: true, RecordCRC: line == "5.3"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close(context.Background())) })
	return s
}

// commitEachWay returns the errors of the calls that store a group's offset.
func commitEachWay(ctx context.Context, s *rocketstore.Store, topic, group string) []error {
	b := s.NewBatch()
	b.SetOffset(topic, group, 0, 0)
	_, err := b.Commit(ctx)
	s.SetConsumerOffset(topic, group, 0, 0)
	return []error{err, s.SaveConsumerOffsets(), s.Cursor(topic, group, 0).Commit(commitlog.Record{Topic: []byte(topic)})}
}

func TestAllCallsAgreeOnGroupNames(t *testing.T) {
	s, topic := openForNames(t, memfs.New(), "5.3"), strings.Repeat("t", 127)
	for group, want := range map[string]string{
		"a|b%c": "", strings.Repeat("g", 120): "", message.EscapeName(""): "", message.EscapeName(names.TransactionGroup): "",
		"": "invalid group", "a.b": "EscapeName", "a@b": "EscapeName", strings.Repeat("g", 121): "the limit is 120",
		message.EscapeName(strings.Repeat(".", 74)): `..." has 121 bytes after escaping`,
	} {
		_, err := workqueue.Open(s, topic, group, nil)
		for _, err := range append(commitEachWay(t.Context(), s, topic, group), err) {
			if want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, want)
			}
		}
		_, stored := s.ConsumerOffset(topic, group, 0)
		require.Equal(t, want == "", stored, group)
	}
}

func TestStoredGroupKeepsItsInvalidName(t *testing.T) {
	for _, group := range []string{"a.b", strings.Repeat("g", 200)} {
		fsys := memfs.New()
		s := openForNames(t, fsys, "")
		(*assembly.Store)(s).SetOffset("T", group, 0, 0)
		require.NoError(t, s.Close(t.Context()))
		s = openForNames(t, fsys, "")
		require.Equal(t, make([]error, 3), commitEachWay(t.Context(), s, "U", group))
		require.EqualValues(t, 1, s.Cursor("U", group, 0).Offset())
	}
}

func TestRefusalOfATopicExplainsEscaping(t *testing.T) {
	s, long := openForNames(t, memfs.New(), ""), strings.Repeat("a", 123)+"."
	_, err := s.Put(t.Context(), &message.Message{Topic: "a.b"})
	require.ErrorContains(t, err, "message.EscapeName")
	_, err = s.Put(t.Context(), &message.Message{Topic: message.EscapeName(long)})
	require.ErrorIs(t, err, commitlog.ErrMessageIllegal)
	require.ErrorContains(t, err, long+`" has 128 bytes after escaping, the limit is 127`)
}

func TestHeadersSurviveEveryWayOfAMessage(t *testing.T) {
	headers := map[string][]byte{"": {}, "\x01\x02\xff": {0, 1, 2, 255, 0}, "TRAN_MSG": []byte("true"), "plain": []byte("text")}
	for _, name := range append(message.SystemProperties(), "POP_OWNER", "1ST_POP_TIME", "TIMER_OUT_MS", "TIMER_DEL_UNIQKEY") {
		if headers[name] == nil {
			headers[name] = []byte("99999")
		}
	}
	for way, prepare := range map[string]func(*message.Message){
		"plain": func(*message.Message) {},
		"delay": func(m *message.Message) { m.SetDelayLevel(1) },
		"timer": func(m *message.Message) { m.SetDeliverAt(time.Now().Add(3 * time.Second)) },
		"transaction": func(m *message.Message) {
			m.SysFlag, m.Properties = message.FlagPrepared, m.Properties+"PGROUP\x01p\x02TRAN_MSG\x01true\x02"
		},
	} {
		for _, line := range []string{"3.1", "4.9", "5.3"} {
			t.Run(way+"/"+line, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := &message.Message{Topic: message.EscapeName("%RETRY%orders.eu")}
					for name, value := range headers {
						m.SetHeader(name, value)
					}
					prepare(m)
					followToDeadLetters(t, openForNames(t, memfs.New(), line), m, headers)
				})
			})
		}
	}
}

func followToDeadLetters(t *testing.T, s *rocketstore.Store, m *message.Message, headers map[string][]byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	put, err := s.Put(ctx, m)
	require.NoError(t, err)
	if m.SysFlag == message.FlagPrepared {
		_, err = s.EndTransaction(ctx, rocketstore.TransactionEnd{ProducerGroup: "p", PreparedOffset: put.PhysicalOffset, Number: put.QueueOffset, Commit: true})
		require.NoError(t, err)
	}
	group := message.EscapeName("billing/eu")
	q, err := workqueue.Open(s, m.Topic, group, &workqueue.Options{MaxAttempts: 2})
	require.NoError(t, err)
	for range 2 {
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, headers, maps.Collect(jobs[0].Message.Headers()))
		require.NoError(t, jobs[0].Retry(ctx, 5*time.Second))
	}
	for r, err := range s.Tail(ctx, "%DLQ%"+group, 0, 0) {
		require.NoError(t, err)
		require.Equal(t, headers, maps.Collect(r.Headers()))
		return
	}
	t.Fatal("no dead letter")
}
