package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestATopicWithoutAFolderIsNotCreated(t *testing.T) {
	o := small("5.3")
	o.Store.FS = faultfs.WithRules(memfs.New(), faultfs.Rules{IgnoreCase: true, WindowsNames: true})
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		p.expect(remoting.Success, creation("Orders", ""))
		for topic, why := range map[string]string{"orders": "differ only in letter case", "a|b": "Windows forbids", "NUL": "for a device"} {
			require.Contains(t, p.expect(remoting.InvalidParameter, creation(topic, "")), why)
		}
	})
}

// The store refuses to read such a queue, but RocketMQ answers that it is empty.
func TestAQueueWithAnImpossibleNameIsEmpty(t *testing.T) {
	inWorld(t, small("5.3"), func(t *testing.T, w *world) {
		p := w.peer()
		for topic, id := range map[string]int64{"a.b": 0, "T": -1} {
			queue := []remoting.Field{remoting.String("topic", topic), remoting.Int("queueId", id), remoting.Int("timestamp", 1)}
			for _, code := range []int32{remoting.GetMaxOffset, remoting.GetMinOffset, remoting.SearchOffsetByTimestamp} {
				resp := p.ask(code, queue...)
				require.Equal(t, remoting.Success, resp.Code, resp.Remark)
				require.Equal(t, "0", resp.Fields.Get("offset"))
			}
		}
		p.expect(remoting.QueryNotFound, remoting.NewRequest(remoting.QueryMessage, remoting.String("topic", "a.b"), remoting.String("key", "k"),
			remoting.Int("maxNum", 1), remoting.Int("beginTimestamp", 0), remoting.Int("endTimestamp", 1<<50)))
	})
}
