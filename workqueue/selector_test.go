package workqueue_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestSQLFiltersSelectJobs(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.rules.Selector, r.rules.Filter = "price > 30 + 100", "paid"
		r.start()
		require.Contains(r, r.logged(), "is ignored")
		for _, m := range [][2]string{{"paid", "30"}, {"sent", "40"}, {"paid", "many"}, {"paid", "50"}} {
			p, err := message.NewProperties("TAGS", m[0], "price", m[1])
			r.ok(err)
			r.send(&message.Message{Topic: topic, Properties: p, Body: []byte(m[1])})
		}
		r.expect("50", 1)
		r.jump(time.Minute)
		require.Equal(r, []string{"50"}, r.drain())
		_, err := workqueue.Open(r.store, "t", "g", &workqueue.Options{Selector: "price >"})
		require.ErrorContains(r, err, "position 8")
	})
}
