package transfer

import (
	"bytes"
	"compress/zlib"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

func prepared(t *testing.T, r *Record) []outgoing {
	t.Helper()
	s := &Sender{Delayed: true, skipped: map[string]int64{}, Warn: func(error) {}}
	messages, err := s.prepareAll(0, r)
	require.NoError(t, err)
	return messages
}

func TestABodyThatUnpacksPast16MiBIsSent(t *testing.T) {
	var packed bytes.Buffer
	w, _ := zlib.NewWriterLevel(&packed, zlib.BestSpeed)
	_, err := w.Write(make([]byte, inspect.MaxPlainBody+1))
	require.NoError(t, errors.Join(err, w.Close()))
	r := &Record{Record: *sample(0)}
	r.Body, r.SysFlag = packed.Bytes(), message.FlagCompressed
	require.Equal(t, inspect.MaxPlainBody+1, len(prepared(t, r)[0].msg.Body)) //nolint:testifylint // Len would print the body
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
