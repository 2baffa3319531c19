package broker

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// reachEvery is the longest pause between two attempts to reach a name server, and the time for an answer that takes no work.
const reachEvery = 2 * time.Second

// nameServerClient returns the options for connections to name servers.
func (o *Options) nameServerClient() *remoting.ClientOptions {
	c := *cmp.Or(o.Client, &remoting.ClientOptions{})
	c.TLS, c.Logger, c.OnClose = cmp.Or(o.NameServerTLS, c.TLS), o.Logger, nil
	if c.Dial == nil { // keep-alive finds a connection that the name server closed while the network was down
		d := &net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: reachEvery, Interval: reachEvery, Count: 15}}
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return d.DialContext(ctx, "tcp", addr) }
	}
	return &c
}

// unreachable reports whether a call failed in the network. Repeating it soon puts no load on the name server.
func unreachable(err error, took time.Duration) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" || errors.Is(err, remoting.ErrConnect) && took >= retryFirst
}

// reach tests each second whether a member reaches a name server. Registrations are too rare for that.
type reach struct{ answering atomic.Int32 }

// findable returns the function for replicated.Options.Findable. It is nil without name servers.
func (r *reach) findable(o *Options) func() bool {
	if len(o.NameServers) == 0 {
		return nil
	}
	return func() bool { return r.answering.Load() > 0 }
}

// start begins the tests, and returns the function that ends them.
func (r *reach) start(o *Options) (stop func()) {
	client, err := remoting.NewClient(o.nameServerClient())
	if err != nil {
		o.Logger.Error("cannot test the name servers", "err", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, addr := range o.NameServers {
		all.Go(func() { r.watch(ctx, client, addr) })
	}
	return func() {
		cancel()
		all.Wait()
		client.Close()
	}
}

func (r *reach) watch(ctx context.Context, client *remoting.Client, addr string) {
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
		sleep(ctx, retryFirst-time.Since(began), nil)
	}
}
