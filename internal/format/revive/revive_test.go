package revive_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/revive"
)

// A real 5.3.3 broker wrote these bodies.
const (
	checkPoint = `{"bm":0,"bn":"broker-a","c":"GA","d":[0],"it":15000,"n":1,"pt":1798123222562,"q":2,"reviveTime":1798123237562,"ro":0,"so":0,"t":"TNORMAL"}`
	ack        = `{"ao":0,"bn":"broker-a","c":"GA","pt":1798123222562,"q":2,"so":0,"t":"TNORMAL"}`
)

func TestRecordsAreWrittenAsRocketMQWritesThem(t *testing.T) {
	for tag, body := range map[string]string{"ck": checkPoint, "ack": ack} {
		r, err := revive.Decode(tag, []byte(body))
		require.NoError(t, err)
		require.Equal(t, body, string(r.AppendTo(nil)))
		require.Equal(t, "TNORMAL@2@0@GA@1798123222562@broker-a@"+tag, r.UniqueKey())
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("ck", []byte(checkPoint))
	f.Add("ack", []byte(ack))
	f.Add("bAck", []byte(`{"ao":-1,"aol":[0,2],"c":"G","t":"T"}`))
	f.Fuzz(func(t *testing.T, tag string, body []byte) {
		if r, err := revive.Decode(tag, body); err == nil {
			again, err := revive.Decode(r.Tag(), r.AppendTo(nil))
			require.NoError(t, err)
			require.Equal(t, r.Offsets, again.Offsets)
		}
	})
}

func FuzzDecodeOrders(f *testing.F) {
	f.Add([]byte(`{"table":{"T@G":{0:{"popTime":5,"i":10000,"o":[2,1],"ot":{2:7},"oc":{3:1},"cm":1,"a":"id"}}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if orders, err := revive.DecodeOrders(text); err == nil {
			_, err = revive.DecodeOrders(orders.AppendTo(nil))
			require.NoError(t, err)
		}
	})
}

func FuzzDecodeStored(f *testing.F) {
	f.Add([]byte("\x00\x00\x01\xa2\xc2\xc7\xc6fworkers@Jobs@\x00\x00\x00\x00@\x00\x00\x00\x00\x00\x00\x00\x01"), []byte(`{"popTime":1,"suspend":true}`))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if s, err := revive.DecodeStored(key, value); err == nil {
			require.Equal(t, string(key[8:len(key)-14]), s.Group+"@"+s.Topic)
			require.GreaterOrEqual(t, min(s.Offset, int64(s.QueueID)), int64(0))
		}
	})
}
