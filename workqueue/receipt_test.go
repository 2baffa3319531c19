package workqueue_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/message"
)

// remote is a worker that uses the jobs as a broker does.
type remote struct {
	*rig
	*jobs.Queue
}

func (r *rig) startRemote(bodies ...string) remote {
	r.openStore()
	order := board.Unordered
	if r.rules.Ordered {
		order = board.InRuns
	}
	q, err := (*assembly.Store)(r.store).Jobs().Open(topic, group, jobs.Config{MaxAttempts: func() int { return 9 }, Order: order})
	r.ok(err)
	r.put(0, bodies...)
	return remote{r, q}
}

func (r remote) pop(want string) jobs.Receipt {
	r.Helper()
	got, err := r.Receive(r.ctx, &jobs.Request{Max: 1, Invisible: time.Minute, NoWait: true}, nil)
	r.ok(err)
	require.Len(r, got, 1)
	require.Equal(r, want, string(got[0].Message.Body))
	return got[0].Handle()
}

func (r remote) ack(receipt jobs.Receipt) error {
	l, err := r.Find(r.ctx, receipt)
	if err != nil {
		return err
	}
	return l.Ack(r.ctx)
}

func TestTheReceiptOfARecordedJobOutlastsAKill(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		receipt := r.startRemote("a").pop("a")
		time.Sleep(time.Second)
		r.ok(r.store.Abandon())
		w := r.startRemote()
		r.ok(w.ack(receipt))
		require.ErrorIs(r, w.ack(receipt), jobs.ErrSettled)
		r.restart()
		r.finished()
	})
}

func TestAReceiptFindsTheJobThatRetentionHasMoved(t *testing.T) {
	bubble(t, func(r *rig) {
		w := r.startRemote("a")
		receipt := w.pop("a")
		for range 2 {
			_, end := r.store.Bounds()
			require.Greater(r, r.expire().LogStart, end)
		}
		r.ok(w.ack(receipt))
		r.restart()
		r.finished()
	})
}

func TestADeletedJobDoesNotBlockItsOrderedQueue(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered, r.options.Retention.NoKeptFiles = true, true
		r.startRemote("a").pop("a")
		for range 2 {
			r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment/2)})
		}
		r.put(0, "b")
		time.Sleep(time.Second)
		_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
		r.ok(err)
		r.ok(r.store.Abandon())
		r.jump(time.Hour)
		r.startRemote().pop("b")
	})
}

func TestRetentionKeepsTheOrderOfAnAbandonedRun(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		w := r.startRemote()
		fill := func() {
			r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment-280)})
		}
		for _, body := range []string{"a", "b"} {
			r.put(0, body+strings.Repeat(" ", 200))
			fill()
			fill()
		}
		got, err := w.Receive(r.ctx, &jobs.Request{Max: 2, Invisible: time.Second}, nil)
		r.ok(err)
		require.Len(r, got, 2)
		r.ok(w.Close(r.ctx))
		r.jump(time.Hour)
		for range 8 { // the two jobs go into different passes
			_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 6 * segment})
			r.ok(err)
			fill()
		}
		require.Empty(r, r.bodies(topic))
		r.openQueue(topic, group)
		require.Equal(r, []string{"a", "b"}, strings.Fields(strings.Join(r.drain(), "")))
	})
}

func TestAnOrderedPopDoesNotWaitForAJobThatWasPoppedWithoutOrder(t *testing.T) {
	bubble(t, func(r *rig) {
		r.startRemote("a", "b").pop("a")
		r.ok(r.store.Close(r.ctx))
		r.rules.Ordered = true
		r.startRemote().pop("b")
	})
}

// The filter holds the round while the next message arrives. It runs outside a bubble, because the round has a lock.
func TestAMessageThatArrivesDuringAnEmptyRoundWakesItsReceiver(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	store := fill(t, 0, 0, nil)
	q, err := (*assembly.Store)(store).Jobs().Open(topic, group, jobs.Config{MaxAttempts: func() int { return 9 }})
	require.NoError(t, err)
	put := func(body string) {
		_, err := store.Put(ctx, &message.Message{Topic: topic, Body: []byte(body)})
		if err != nil {
			t.Error(err)
		}
		time.Sleep(50 * time.Millisecond) // for dispatch
	}
	request := &jobs.Request{Max: 1, Invisible: time.Hour, Match: func(m *message.Message) bool {
		if string(m.Body) == "skipped" {
			put("wanted")
		}
		return string(m.Body) != "skipped"
	}}
	put("first")
	_, err = q.Receive(ctx, request, nil)
	require.NoError(t, err)
	var putting sync.WaitGroup
	defer putting.Wait()
	putting.Go(func() {
		time.Sleep(time.Second) // until the group rests
		put("skipped")
	})
	got, err := q.Receive(ctx, request, nil)
	require.NoError(t, err)
	require.Equal(t, "wanted", string(got[0].Message.Body))
}
