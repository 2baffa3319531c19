//go:build interop

package interop_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// runAcrossRestart ends the broker while a producer, a simple consumer and a push consumer work. A timer, a transaction and
// an unacknowledged message are open at that moment. The same client objects must go on, and both groups must get every
// message whose send succeeded.
func runAcrossRestart(t *testing.T, b *grpcBroker, c grpcClient, signal syscall.Signal, language string) {
	createTypedTopic(t, b.addr, "Restart", "MIXED")
	c = c.on("Restart")
	producer, simple, push := c.start(t, "producer"), c.start(t, "simple"), c.start(t, "push", fields{"group": "pushed"})
	producer.send(t, "abandoned")
	simple.with(fields{"abandon": "yes"}).await(t, 1)
	push.await(t, 1)

	var sent sentBodies
	stopSending := keepCalling(t, func(n int) {
		if body := strconv.Itoa(n); producer.try("send", fields{"body": body}) == nil {
			sent.add(body)
		}
	})
	keepCalling(t, func(int) { _ = simple.try("receive") }) // fails while the broker is down
	awaitSends := func() {
		want := len(sent.all()) + 20
		eventually(t, patience, b.process, "20 more sends", func() bool { return len(sent.all()) >= want })
	}
	awaitSends()
	producer.with(fields{"due": strconv.FormatInt(time.Now().Unix()+5, 10)}).send(t, "timer")
	producer.with(fields{"transaction": "open"}).send(t, "transaction")
	b.end(t, signal)
	b.start(t)
	awaitSends()
	stopSending()
	if language == "python" || language == "go" {
		c.start(t, "producer") // their old producers may take five minutes to open the stream for checks again
	}

	want := append(sent.all(), "abandoned", "timer", "transaction")
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		lost := [][]string{
			undelivered(want, c.driver.deliveries(simple.fields["name"])[1:]), // the abandoned delivery does not count
			undelivered(want, c.driver.deliveries(push.fields["name"])),
		}
		if len(lost[0])+len(lost[1]) == 0 {
			break
		}
		require.Less(t, time.Since(began), patience, "the simple consumer lacks %v, the push consumer %v", lost[0], lost[1])
	}
	t.Logf("%d messages, %d and %d deliveries", len(want), len(simple.seen(t)), len(push.seen(t)))
}

func undelivered(bodies []string, got []grpcDelivery) []string {
	return slices.DeleteFunc(slices.Clone(bodies), func(body string) bool {
		return slices.ContainsFunc(got, func(m grpcDelivery) bool { return m.body == body })
	})
}

// keepCalling calls step with rising numbers, until stop is called or the test ends.
func keepCalling(t *testing.T, step func(n int)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var loop sync.WaitGroup
	loop.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			step(n)
			time.Sleep(loadPause)
		}
	})
	stop = func() {
		cancel()
		loop.Wait()
	}
	t.Cleanup(stop)
	return stop
}

type sentBodies struct {
	mu   sync.Mutex
	list []string
}

func (s *sentBodies) add(body string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, body)
}

func (s *sentBodies) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.list)
}
