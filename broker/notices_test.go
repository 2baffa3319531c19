package broker_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

func TestChangesThatComeTogetherAreToldTogether(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		const members = 100
		peers := make([]*peer, members)
		for i := range peers {
			peers[i] = w.peer()
			peers[i].beat(heartbeat(fmt.Sprintf("c%03d", i), "CG", "CLUSTERING", 1, "T", "*"))
		}
		require.LessOrEqual(t, len(peers[0].told()), 3)
		for _, p := range peers[1:] {
			p.lose()
		}
		told := peers[0].told()
		require.NotEmpty(t, told)
		require.LessOrEqual(t, len(told), 3)
		require.JSONEq(t, `{"consumerIdList":["c000"]}`, string(peers[0].members("CG").Body))
	})
}

func TestNoticesForAClientThatDoesNotReadTakeOneGoroutine(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", strings.Repeat("x", 250<<10))
		deaf, err := w.pipe.Dial(context.Background(), "broker")
		require.NoError(t, err)
		defer deaf.Close()
		beat := remoting.NewRequest(remoting.Heartbeat)
		beat.Body = heartbeat("deaf", "CG", "CLUSTERING", 1, "T", "*")
		text, err := remoting.AppendFrame(nil, beat)
		require.NoError(t, err)
		for range 8 { // their answers fill the connection's buffer
			text, err = remoting.AppendFrame(text, pulling{topic: "T", flags: subscribes}.request())
			require.NoError(t, err)
		}
		_, err = deaf.Write(text)
		require.NoError(t, err)
		synctest.Wait()
		for i := range 50 {
			p.beat(heartbeat("p", "CG", "CLUSTERING", int64(i+2), "T", "*", fmt.Sprint("U", i), "*"))
			time.Sleep(20 * time.Millisecond)
		}
		synctest.Wait()
		stacks := make([]byte, 4<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		require.LessOrEqual(t, strings.Count(string(stacks), "(*Broker).sendOneway("), 1)
		require.Len(t, p.told(), 50, "the others hear of each change")
	})
}
