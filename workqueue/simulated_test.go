package workqueue_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/workqueue"
)

// The simulation has found the faults that these tests show.

func TestGroupIsDeletedWhileAReplacedJobRuns(t *testing.T) {
	inAllOrders(t, func(r *rig) {
		r.putJob("old", workqueue.PutOptions{Name: "n"})
		job := r.expect("old", 1)
		r.putJob("new", workqueue.PutOptions{Name: "n", Replace: true})
		r.ok(r.store.ConsumerGroup(group).Delete(r.ctx))
		require.ErrorIs(r, job.Ack(r.ctx), workqueue.ErrExpired)
	})
}
