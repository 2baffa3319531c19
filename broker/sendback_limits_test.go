package broker_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

func TestAMessageAboveTheSizeLimitOfTodayIsRetriedAndDies(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inWorld(t, small(dialect), func(t *testing.T, w *world) {
			large := strings.Repeat("x", 3000)
			w.peer().puts("T", large)
			w.stop()
			w.opts.Store.MaxMessageSize = 1000
			w.start()
			p := w.peer()
			p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
			require.Equal(t, remoting.MessageIllegal, p.put(outgoing{topic: "T", body: large}).Code, "a new one")

			require.Equal(t, remoting.Success, p.send(back(p.offsetOf("T"), "CG", 1)).Code)
			time.Sleep(2 * time.Second)
			require.Equal(t, large, string(p.newest("%RETRY%CG").Body))
			require.Equal(t, remoting.Success, p.send(back(p.offsetOf("%RETRY%CG"), "CG", -1)).Code)
			require.Equal(t, large, string(p.newest("%DLQ%CG").Body))

			// A consumer in order sends the whole message.
			resent := outgoing{topic: "%RETRY%CG", body: large, reconsume: 17, most: 16, properties: "RETRY_TOPIC\x01T\x02DELAY\x0119\x02"}
			require.Equal(t, remoting.Success, p.put(resent).Code)
			require.Equal(t, 2, p.countOf("%DLQ%CG"))
		})
	}
}

func TestAMessageWithoutRoomForTheMarksOfARetryBecomesADeadLetter(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inWorld(t, small(dialect), func(t *testing.T, w *world) {
			p := w.peer()
			p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
			const most = 1<<15 - 1
			long := "UNIQ_KEY\x01u\x02K\x01" + strings.Repeat("x", most-150) + "\x02"
			for n := len(long); ; n++ { // the longest list that the broker takes
				if p.put(outgoing{topic: "T", body: "full", properties: message.Properties(long[:len(long)-1] + strings.Repeat("x", n-len(long)) + "\x02")}).Code != remoting.Success {
					break
				}
			}
			before := p.newest("T")
			require.Equal(t, remoting.Success, p.send(back(p.offsetOf("T"), "CG", 0)).Code)
			time.Sleep(time.Minute)
			require.Zero(t, p.countOf("%RETRY%CG"))
			require.Equal(t, 1, p.countOf("%DLQ%CG"))
			dead := p.newest("%DLQ%CG")
			require.Equal(t, "full", string(dead.Body))
			require.Equal(t, propertyOf(before, "K"), propertyOf(dead, "K"))

			// A consumer in order sends it with marks that there is no room for.
			resent := outgoing{
				topic: "%RETRY%CG", body: "full", reconsume: 17, most: 16,
				properties: before.Properties + "ORIGIN_MESSAGE_ID\x0100000000000000000000000000000000\x02RETRY_TOPIC\x01T\x02DELAY\x0119\x02",
			}
			require.Equal(t, remoting.Success, p.put(resent).Code)
			require.Equal(t, 2, p.countOf("%DLQ%CG"))
		})
	}
}
