package producer_test

import (
	"cmp"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

func TestABatchGoesToTheQueueOfItsPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.broker("a")
		w.topic("T", 4, a)
		p := w.start(producer.Options{})
		batch := []*message.Message{msg("T", "x"), msg("T", "y")}
		for level, queue := range map[int32]string{0: "0", 2: "2", 3: "3", 9: "3"} {
			batch[0].SetPriority(level)
			_, err := p.SendBatch(t.Context(), batch)
			require.ErrorContains(t, err, "the priority differs")
			batch[1].SetPriority(level)
			_, err = p.SendBatch(t.Context(), batch)
			require.NoError(t, err)
			got := a.got()
			fields := got[len(got)-1].Fields
			require.Equal(t, queue, cmp.Or(fields.Get("e"), fields.Get("queueId")))
		}
	})
}
