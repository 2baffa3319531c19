package broker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/namesrv"
)

// withNameServer runs f with a broker that reaches its name server through dial, and counts the dials. After 1000
// attempts dialing blocks, so that a broker without backoff cannot stop the clock.
func withNameServer(t *testing.T, dial func() (net.Conn, error), f func(t *testing.T, w *world, dials *atomic.Int64)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		o := small("4.9")
		o.NameServers = []string{"one:9876"}
		o.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
			if dials.Add(1) > 1000 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return dial()
		}
		f(t, newWorld(t, o), &dials)
	})
}

func TestAFailureOutsideTheNetworkIsRetriedOnceInAPeriod(t *testing.T) {
	refused := func() (net.Conn, error) { return nil, errors.New("the certificate is refused") }
	withNameServer(t, refused, func(t *testing.T, w *world, dials *atomic.Int64) {
		time.Sleep(time.Hour)
		require.Greater(t, dials.Load(), int64(100))
		require.Less(t, dials.Load(), int64(140))
		w.peer().puts("T", "a") // and holds up nobody
	})
}

func TestANameServerThatDropsConnectionsIsNotAskedWithoutAPause(t *testing.T) {
	drops := func() (net.Conn, error) {
		near, far := net.Pipe()
		return near, far.Close()
	}
	withNameServer(t, drops, func(t *testing.T, _ *world, dials *atomic.Int64) {
		time.Sleep(time.Hour)
		require.Greater(t, dials.Load(), int64(100))
		require.Less(t, dials.Load(), int64(140))
	})
}

func TestANameServerThatNeverAnswersHoldsUpNobodyForLong(t *testing.T) {
	silent := func() (net.Conn, error) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		return near, nil
	}
	withNameServer(t, silent, func(t *testing.T, w *world, _ *atomic.Int64) {
		for _, topic := range []string{"T", "U"} {
			began := time.Now()
			w.peer().puts(topic, "a")
			require.LessOrEqual(t, time.Since(began), time.Second)
		}
		began := time.Now()
		w.stop()
		require.LessOrEqual(t, time.Since(began), 3*time.Second)
	})
}

func TestABrokerThatCannotRegisterIsNotReadyAndSaysWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		narrow := &namesrv.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		_, err := narrow.SetProperties("frameMaxLength=4000")
		require.NoError(t, err)
		names, err := namesrv.New(narrow)
		require.NoError(t, err)
		pipe, o := testport.NewPipe(), small("4.9")
		go func() { _ = names.Serve(t.Context(), pipe) }()
		o.NameServers, o.Dial = []string{"one:9876"}, pipe.Dial
		w := newWorld(t, o)
		require.Empty(t, w.broker.Problem())
		p := w.peer()
		for i := range 10 {
			p.puts(fmt.Sprintf("%0127d", i), "a")
		}
		time.Sleep(time.Minute) // until a registration has all topics
		require.False(t, w.broker.Ready())
		require.Regexp(t, `one:9876: .* of \d+ bytes.*compressedRegister`, w.broker.Problem())
		for i := range 10 {
			p.ask(remoting.DeleteTopicInBroker, remoting.String("topic", fmt.Sprintf("%0127d", i)))
		}
		require.Empty(t, w.broker.Problem())
		w.stop()
		require.NoError(t, names.Shutdown(t.Context()))
		require.Regexp(t, `WARN.*length \d+ is not 4 to 4000`, log.String())
	})
}
