package broker_test

import (
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

type realQueue struct {
	Topic                string
	QueueID              int32
	MinOffset, MaxOffset int64
	Messages             [][]any // queue offset, physical offset, size, body length, body MD5, tags, keys
}

// realAnswers is what the real broker answers on a store of testdata/archived.
type realAnswers struct {
	Queues []realQueue
	Pulls  []struct {
		Topic   string
		QueueID int32
		Entries [][]any // offset, code, remark, next, min, max, count, first queue offset
	}
}

// tieredTakeover moves the tiered folder out of the real store, and returns the real broker's settings for it.
func tieredTakeover(t *testing.T) (broker.Options, realAnswers) {
	dir := golden.Unpack(t, golden.Tiered)
	require.NoError(t, os.Rename(filepath.Join(dir, "tiered"), dir+"-cold"))
	return takeover(t, "tiered", dir)
}

func takeover(t *testing.T, kind, dir string) (o broker.Options, _ realAnswers) {
	var expected struct {
		Config map[string]any
		Opened struct{ AfterStart realAnswers }
	}
	b, err := os.ReadFile("../testdata/archived/" + kind + "-5.3.3.expected.json.gz")
	require.NoError(t, err)
	z, err := gzip.NewReader(bytes.NewReader(b))
	require.NoError(t, err)
	require.NoError(t, json.NewDecoder(z).Decode(&expected))
	o.Dir = dir
	if kind == "tiered" {
		expected.Config["tieredStoreFilePath"] = filepath.ToSlash(o.Dir + "-cold")
	}
	var text []byte
	for name, value := range expected.Config {
		text = fmt.Appendf(text, "%s=%v\n", name, value)
	}
	_, err = o.SetProperties(string(text))
	require.NoError(t, err)
	return o, expected.Opened.AfterStart
}

func TestTieredStorageIsServedAsByTheRealBroker(t *testing.T) {
	o, want := tieredTakeover(t)
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		for i, q := range want.Queues {
			offset := func(code int32, time int64) int64 {
				resp := p.ask(code, remoting.String("topic", q.Topic), remoting.Int("queueId", int64(q.QueueID)), remoting.Int("timestamp", time))
				return resp.Fields.Reader().Int64("offset")
			}
			require.Equal(t, q.MinOffset, offset(remoting.GetMinOffset, 0))
			require.Equal(t, q.MaxOffset, offset(remoting.GetMaxOffset, 0))
			var times []int64
			for at, e := range want.Pulls[i].Entries {
				resp := p.pull(pulling{group: "G", topic: q.Topic, queue: q.QueueID, offset: int64(at), count: 32, flags: 4, tags: "*"})
				// In a pull, RocketMQ may give the bounds of only the part that answers.
				require.Equal(t, fmt.Sprintln(e[1], q.MinOffset, q.MaxOffset), fmt.Sprintln(resp.Code, resp.Fields.Get("minOffset"), resp.Fields.Get("maxOffset")), e)
				if resp.Code != remoting.Success {
					require.Equal(t, fmt.Sprint(e[3]), resp.Fields.Get("nextBeginOffset"))
					continue
				}
				require.Equal(t, strconv.Itoa(at+len(records(t, resp))), resp.Fields.Get("nextBeginOffset"))
				r, err := commitlog.Decode(resp.Body)
				require.NoError(t, err)
				m := q.Messages[at]
				require.Equal(t, fmt.Sprintln(m[0], m[2], m[4]), fmt.Sprintf("%d %d %x\n", r.QueueOffset, r.Size, md5.Sum(r.Body)))
				times = append(times, r.StoreTimestamp)
				require.EqualValues(t, slices.Index(times, r.StoreTimestamp), offset(remoting.SearchOffsetByTimestamp, r.StoreTimestamp))
			}
			require.Len(t, times, len(q.Messages))
		}
		first := p.pull(pulling{group: "G", topic: "AmberAudit", count: 1, flags: 4, tags: "*"})
		require.Contains(t, p.call(remoting.Success, remoting.QueryMessage,
			"topic", "AmberAudit", "key", "a0", "maxNum", "32", "beginTimestamp", "0", "endTimestamp", "9000000000000"), string(first.Body))
	})
}

func TestTheLogSaysWhatBecomesOfTieredStorage(t *testing.T) {
	const served, none = "tiered storage is served; this broker uploads no new messages", "no tiered storage of this broker is found"
	log := openingLog(t, broker.Options{Name: "b", Dir: golden.Unpack(t, golden.Tiered)})
	require.Contains(t, log, served)
	require.NotRegexp(t, "does not read.*tiered", log)

	o, _ := tieredTakeover(t)
	_, err := broker.New(t.Context(), &broker.Options{Name: "b", Dir: o.Dir})
	require.ErrorContains(t, err, "AmberAudit, AmberOrders may be missing")
	o.Name = "renamed"
	require.Contains(t, openingLog(t, o), served)
	o.Dir = t.TempDir()
	require.Contains(t, openingLog(t, o), none, "a new broker must not adopt its neighbour's messages")

	_, err = o.SetProperties("tieredBackendServiceProvider=com.example.S3")
	require.ErrorContains(t, err, "other providers are not read")
}
