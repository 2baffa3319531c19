package replica_test

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/timerlog"
)

func TestAPromotedCopyDeliversOnlyTheTimersThatItsJavaMasterLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		for _, wait := range []time.Duration{time.Second, time.Hour} {
			timed := &message.Message{Topic: "T", Body: []byte(wait.String())}
			timed.SetDeliverAt(time.Now().Add(wait))
			_, err := m.store.Put(t.Context(), timed)
			require.NoError(t, err)
		}
		report := func(c timerlog.Checkpoint) { m.answer(remoting.GetTimerCheckpoint, string(c.Append(nil)[:56])) }
		m.answer(remoting.GetBrokerConfig, masterSettings+"timerWheelEnable=true\n")
		report(timerlog.Checkpoint{})
		_, stop := m.follow(t, disk)

		m.with(func() { m.stalled = true })
		slot := fmt.Sprintf("TIMER_OUT_MS\x01%d\x02", time.Now().UnixMilli()-1000)
		_, err := m.store.Put(t.Context(), &message.Message{Topic: "T", Properties: message.Properties(slot)}) // stands for the first timer's delivery
		require.NoError(t, err)
		report(timerlog.Checkpoint{ReadTime: time.Now().UnixMilli(), LogEnd: 104, QueueOffset: 2, MasterQueueOffset: 2})
		_, err = timerlog.ReadCheckpoint(disk)
		require.ErrorIs(t, err, fs.ErrNotExist, "the copy lacks the delivery")
		m.with(func() { m.stalled = false })
		time.Sleep(time.Minute)
		require.Error(t, stop())

		o := small(disk)
		o.HoldDelayed = false
		promoted := open(t, "", o)
		time.Sleep(time.Hour)
		var got []string
		for r, err := range promoted.Messages("T", 0, 1) {
			require.NoError(t, err)
			got = append(got, string(r.Body))
		}
		require.Equal(t, []string{"1h0m0s"}, got)
	})
}
