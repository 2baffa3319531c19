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
		r.rules.Selector, r.rules.Filter = "price > 30", "paid"
		r.start()
		for _, m := range [][2]string{{"paid", "30"}, {"sent", "40"}, {"paid", "many"}, {"paid", "30.5"}} {
			p, err := message.NewProperties("TAGS", m[0], "price", m[1])
			r.ok(err)
			r.send(&message.Message{Topic: topic, Properties: p, Body: []byte(m[1])})
		}
		r.expect("30.5", 1)
		r.jump(time.Minute)
		require.Equal(r, []string{"30.5"}, r.drain())
		_, err := workqueue.Open(r.store, "t", "g", &workqueue.Options{Selector: "price >"})
		require.ErrorContains(r, err, "position 8")
		require.ErrorContains(r, r.refusal(workqueue.Options{Selector: "region LIKE 'eu%'"}), "STARTSWITH")
		require.ErrorContains(r, r.refusal(workqueue.Options{Filter: "paid, sent"}), "join whole tags with ||")
	})
}
