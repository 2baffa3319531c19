package broker_test

import (
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// hungTopics is a device on which only topics.json hangs.
type hungTopics struct{ *hungDevice }

func (d hungTopics) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if strings.Contains(name, "topics.json") {
		d.wait()
	}
	return d.FS.OpenFile(name, flag, perm)
}

func TestSavingTheTopicsHoldsUpNoHeartbeatOrSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := small("4.9")
		device := newHungDevice(o.Store.FS)
		o.Store.FS = hungTopics{device}
		w := newWorld(t, o)
		client, admin := w.peer(), w.peer()
		work := func() {
			client.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
			client.puts("T", "a")
		}
		work()
		device.stop()
		saved := make(chan int32, 1)
		go func() { saved <- admin.ask(remoting.CreateTopic, topicFields("U", 1, 1, 6)...).Code }()
		synctest.Wait()
		work()
		require.Empty(t, saved)
		device.goOn()
		require.Equal(t, remoting.Success, <-saved)
	})
}
