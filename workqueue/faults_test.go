package workqueue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

func TestAnAttemptWithAShortInvisibleTimeCountsAfterAKill(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.rules.Invisible = 100 * time.Millisecond
		r.start("a")
		r.expect("a", 1)
		time.Sleep(2 * time.Second)
		r.kill()
		r.expect("a", 2)
	})
}

func TestANewMessageInheritsNothingFromACutJob(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.options.HoldDelayed = true
		r.start("cut")
		r.expect("cut", 1)
		r.ok(r.queue.Close(r.ctx))
		r.ok(r.store.Truncate(r.ctx, 0))
		r.put(0, "new")
		r.restart()
		r.expect("new", 1)
	})
}

func TestRolledJobsDoNotStartTheNextDeletion(t *testing.T) {
	bubble(t, func(r *rig) {
		const size = 4096
		r.options.SegmentSize, r.options.Retention = size, rocketstore.Retention{MaxBytes: size}
		r.start(slices.Repeat([]string{"a"}, 6)...)
		require.Len(r, r.receive(6), 6)
		r.send(&message.Message{Topic: "Noise", Body: make([]byte, size-200)})
		time.Sleep(time.Second)
		_, end := r.store.Bounds()
		require.Less(r, end, int64(8*size))
		r.jump(time.Hour)
		require.Len(r, r.drain(), 6)
	})
}
