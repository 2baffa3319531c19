package register

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// reachEvery is the longest pause between two attempts to reach a name server, and the time for an answer that takes no work.
const reachEvery = 2 * time.Second

// keptAlive returns the options for connections to name servers.
func keptAlive(c remoting.ClientOptions) *remoting.ClientOptions {
	if c.Dial == nil { // keep-alive finds a connection that the name server closed while the network was down
		d := &net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: reachEvery, Interval: reachEvery, Count: 15}}
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return d.DialContext(ctx, "tcp", addr) }
	}
	return &c
}

// unreachable reports whether a call failed in the network. Repeating it soon puts no load on the name server.
func unreachable(err error, took time.Duration) bool {
	op, ok := errors.AsType[*net.OpError](err)
	dialFailed := ok && op.Op == "dial"
	connectWasSlow := errors.Is(err, remoting.ErrConnect) && took >= retryFirst
	return dialFailed || connectWasSlow
}

// Reach tests each second whether a member reaches a name server. Registrations are too rare for that.
type Reach struct{ answering atomic.Int32 }

// Answering reports whether a name server has answered its last test.
func (r *Reach) Answering() bool { return r.answering.Load() > 0 }

// Start begins the tests, and returns the function that ends them.
func (r *Reach) Start(nameServers []string, o remoting.ClientOptions) (stop func()) {
	client, err := remoting.NewClient(keptAlive(o))
	if err != nil {
		o.Logger.Error("cannot test the name servers", "err", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, addr := range nameServers {
		all.Go(func() { r.watch(ctx, client, addr) })
	}
	return func() {
		cancel()
		all.Wait()
		client.Close()
	}
}

func (r *Reach) watch(ctx context.Context, client *remoting.Client, addr string) {
	for counted := int32(0); ctx.Err() == nil; {
		began, answers := time.Now(), int32(1)
		// Any answer will do. This lookup is cheap, and no name server logs it.
		req := remoting.NewRequest(remoting.GetKVConfig, remoting.String("namespace", "rocketstore"), remoting.String("key", "probe"))
		attempt, cancel := context.WithTimeout(ctx, reachEvery)
		if _, err := client.Call(attempt, addr, req); err != nil {
			client.Reset(addr)
			answers = 0
		}
		cancel()
		r.answering.Add(answers - counted)
		counted = answers
		wait.For(ctx, retryFirst-time.Since(began))
	}
}
