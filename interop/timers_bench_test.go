//go:build interop

package interop_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// Both brokers get the same sends, which also warm up the JVM. The time runs from the due time until the queue has them all.
func TestDrainRate(t *testing.T) {
	n, err := strconv.Atoi(os.Getenv("INTEROP_TIMERS_BENCH"))
	if err != nil {
		t.Skip("set INTEROP_TIMERS_BENCH to the number of timers")
	}
	if !inNamespace(t) {
		return
	}
	t.Setenv("_JAVA_OPTIONS", "-Xmx4g -XX:TieredStopAtLevel=4") // it holds all messages of a slot in memory
	took := map[string]float64{}
	for _, who := range []string{"ours", "real"} {
		t.Run(who, func(t *testing.T) {
			s := newShifts(t, wireLines()[2])
			maps.Copy(s.settings, map[string]string{
				"mappedFileSizeCommitLog": "268435456", "mappedFileSizeConsumeQueue": "6000000", "maxHashSlotNum": "5000000", "maxIndexNum": "20000000",
				"flushDiskType": "ASYNC_FLUSH",
			})
			if who == "ours" {
				s.beginOurs()
			} else {
				s.beginReal(nil)
			}
			took[who] = s.timeDrain(n).Seconds()
			t.Logf("%s: %d timers of 128 bytes in %.2f s, %.0f a second", who, n, took[who], float64(n)/took[who])
			s.end(true)
		})
	}
	t.Logf("ours is %.1f times as fast", took["real"]/took["ours"])
}

func (s *shifts) timeDrain(n int) time.Duration {
	s.set("first", 0)
	// RocketMQ begins without a delay if the time is a whole second.
	due := time.Now().Add(30*time.Second + time.Duration(n)*90*time.Microsecond).Truncate(time.Second)
	var senders sync.WaitGroup
	errs, body := make([]error, 64), make([]byte, 128)
	for w := range errs {
		senders.Go(func() {
			for i := w; i < n && errs[w] == nil; i += len(errs) {
				_, errs[w] = s.sendAt(fmt.Sprintf("%032X", i), body, due)
			}
		})
	}
	senders.Wait()
	require.NoError(s.t, errors.Join(errs...))
	require.Greater(s.t, time.Until(due), 5*time.Second, "the sends took too long for a measurement; use a quiet machine")
	time.Sleep(time.Until(due))
	for s.must(remoting.GetMaxOffset, "queueId=0 topic="+timedTopic).Fields.Reader().Int64("offset") <= int64(n) {
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(due)
}
