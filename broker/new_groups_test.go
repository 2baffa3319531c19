package broker_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/namesrv"
)

// meteredConn counts the bytes that it sends.
type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func TestANewGroupSendsAndWritesNothingAboutTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, err := namesrv.New(nil)
		require.NoError(t, err)
		pipe, o := testport.NewPipe(), small("4.9")
		go func() { _ = names.Serve(t.Context(), pipe) }()
		var sent, replaced atomic.Int64
		o.Store.FS = faultfs.On(o.Store.FS, faultfs.Rename, faultfs.Count(&replaced))
		o.NameServers, o.Dial = []string{"one:9876"}, func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := pipe.Dial(ctx, addr)
			return meteredConn{c, &sent}, err
		}
		asker, err := remoting.NewClient(&remoting.ClientOptions{Dial: pipe.Dial})
		require.NoError(t, err)
		w := newWorld(t, o)
		p, before := w.peer(), replaced.Load()
		for i := range 20 {
			sent.Store(0)
			p.beat(heartbeat("c", fmt.Sprint("g", i), "CLUSTERING", 1, "T", "*"))
			require.Less(t, sent.Load(), int64(1000))
			resp, err := asker.Call(t.Context(), "one:9876", with(remoting.GetRouteByTopic, "topic", fmt.Sprintf("%%RETRY%%g%d", i)))
			require.NoError(t, err)
			require.Equal(t, remoting.Success, resp.Code)
		}
		require.Equal(t, before, replaced.Load())
		asker.Close()
		w.stop()
		require.NoError(t, names.Shutdown(t.Context()))
	})
}

func TestANewGroupIsSavedBeforeItsFirstRetryOrAfterASecond(t *testing.T) {
	for name, event := range map[string]func(p *peer){
		"time":      func(*peer) { time.Sleep(1100 * time.Millisecond) },
		"send":      func(p *peer) { p.puts("%RETRY%g", "a") },
		"send back": func(p *peer) { p.send(back(0, "g", 1)) },
	} {
		inWorld(t, small("4.9"), func(t *testing.T, w *world) {
			p := w.peer()
			p.puts("T", "a")
			p.beat(heartbeat("c", "g", "CLUSTERING", 1, "T", "*"))
			event(p)
			topics, groups := new(config.Topics), new(config.SubscriptionGroups)
			for _, table := range []config.Table{topics, groups} {
				_, err := config.Load(w.opts.Store.FS, table)
				require.NoError(t, err)
			}
			_, hasTopic := topics.Table.Get("%RETRY%g")
			_, hasGroup := groups.Table.Get("g")
			require.True(t, hasTopic && hasGroup, name)
		})
	}
}
