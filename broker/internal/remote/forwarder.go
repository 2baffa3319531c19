package remote

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

const (
	electionWait   = 5 * time.Second // how long a client's requests wait for a leader
	forwardPause   = 50 * time.Millisecond
	forwardTimeout = 10 * time.Second // for the leader's response
	laneIdle       = 5 * time.Second  // after which a client's connection to the leader closes
)

// Forwarder passes requests from a follower to its leader, on one connection for each client. It outlives the follower's front,
// because the member may itself win the election that a request waits for.
type Forwarder struct {
	client *remoting.Client // its addresses are those of the clients
	log    *slog.Logger
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu    sync.Mutex
	lanes map[string]*lane // by the client's address
}

// lane holds the requests of one client. The limits of the client's connection bound them.
type lane struct {
	waiting []*transit // guarded by the forwarder's lock
	added   chan struct{}
}

// transit is a request on its way to the leader.
type transit struct {
	remoting.Pending
	req     remoting.Command
	attempt *sync.WaitGroup
	resp    *remoting.Command // nil as long as no leader can have stored it
	done    chan struct{}
}

// NewForwarder returns a forwarder whose dial connects to the leader for the client at an address.
func NewForwarder(dial func(ctx context.Context, client string) (net.Conn, error), log *slog.Logger) *Forwarder {
	f := &Forwarder{log: log, lanes: map[string]*lane{}}
	f.client, _ = remoting.NewClient(&remoting.ClientOptions{Dial: dial, Logger: log}) // only limits can be invalid
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// Close gives up the remaining requests. The fronts must have stopped.
func (f *Forwarder) Close() {
	f.cancel()
	f.client.Close()
	f.tasks.Wait()
}

// goesToLeader reports whether a follower passes on a request that it cannot serve.
func (x *call) goesToLeader(r routing) bool {
	unheard := x.forwards && mayBeOneway(x.req)
	return r.toLeader || unheard
}

// mayBeOneway reports whether the sender may never read a refusal. The Go client does not mark its oneway requests.
func mayBeOneway(req *remoting.Command) bool { return req.IsOneway() || req.Language == remoting.Go }

// forward returns the leader's response to a request that has passed the follower's access rules, or nil if it reached no leader.
// The request goes on if its client disconnects or ctx ends, so its body must never change.
func (f *Forwarder) forward(ctx context.Context, client string, req *remoting.Command) *remoting.Command {
	e := &transit{req: *req, done: make(chan struct{})}
	turn := req.Ticket().Await()
	f.enqueue(client, e)
	sequencer.Pass(turn)
	select {
	case <-e.done:
		return e.resp
	case <-ctx.Done():
		return e.unknownOutcome()
	}
}

func (f *Forwarder) enqueue(client string, e *transit) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.lanes[client]
	if l == nil {
		l = &lane{added: make(chan struct{}, 1)}
		f.lanes[client] = l
		f.tasks.Go(func() { f.run(client, l) })
	}
	l.waiting = append(l.waiting, e)
	wait.Signal(l.added)
}

// run serves a lane until it is idle. After electionWait without a leader, each request gets only one attempt.
func (f *Forwarder) run(client string, l *lane) {
	leaderless := false
	for list := f.next(client, l); len(list) > 0; list = f.next(client, l) {
		deadline := time.Now().Add(electionWait)
		left, err := f.attempt(client, list)
		for len(left) > 0 && !leaderless && time.Now().Before(deadline) && wait.For(f.ctx, forwardPause) {
			left, err = f.attempt(client, left)
		}
		if len(left) > 0 && !leaderless {
			f.log.Warn("cannot pass a client's requests to a leader: its oneway sends are lost", "peer", client, "err", err)
		}
		leaderless = len(left) > 0
		for _, e := range left {
			close(e.done)
		}
	}
}

// next waits for the requests of a lane. If none come, it removes the lane.
func (f *Forwarder) next(client string, l *lane) (list []*transit) {
	wait.Until(f.ctx, l.added, laneIdle)
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(l.added) > 0 {
		<-l.added
	}
	list, l.waiting = l.waiting, nil
	if len(list) == 0 {
		delete(f.lanes, client)
		f.client.Disconnect(client)
	}
	return list
}

// attempt sends requests in their order, and asks for responses even to oneway ones. It returns those that are surely not stored.
func (f *Forwarder) attempt(client string, list []*transit) (left []*transit, err error) {
	ctx, cancel := context.WithTimeout(f.ctx, forwardTimeout)
	defer cancel()
	var open sync.WaitGroup
	for _, e := range list {
		e.attempt = &open
		open.Add(1)
		if err = f.client.Begin(ctx, client, &e.req, &e.Pending, e); errors.Is(err, remoting.ErrFrame) {
			e.Answered(e.req.Refuse(remoting.MessageIllegal, "%v", err), nil)
		} else if err != nil {
			e.Answered(nil, err)
			break
		}
	}
	open.Wait()
	for _, e := range list {
		if e.resp == nil {
			left = append(left, e)
		} else {
			close(e.done)
		}
	}
	if len(left) > 0 {
		f.client.Disconnect(client)
	}
	return left, err
}

// Answered implements [remoting.Waiter].
func (e *transit) Answered(resp *remoting.Command, err error) {
	defer e.attempt.Done()
	switch {
	case errors.Is(err, remoting.ErrConnect), errors.Is(err, remoting.ErrNotSent):
	case err != nil:
		e.resp = e.unknownOutcome()
	case !remoting.FromFollower(resp):
		e.resp = resp
	}
}

func (e *transit) unknownOutcome() *remoting.Command {
	outcome := core.UnknownOutcome
	if routes[e.req.Code].toLeader {
		outcome = "the change may have been made: look, or repeat it"
	}
	return e.req.Refuse(remoting.ServiceNotAvailable, "the leader of the group has not answered; %s", outcome)
}
