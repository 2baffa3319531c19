// Package register keeps a broker and its topics known to the name servers.
package register

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// Topics is what a broker registers.
type Topics interface {
	// Version changes with the topics.
	Version() config.DataVersion
	// Published returns the topics, or why the broker must not register now.
	Published() (meta.Listing, error)
	// SetOrder receives the name server's list of ordered topics.
	SetOrder(ordered map[string]string) error
}

// Options configure a [Registrar].
type Options struct {
	NameServers            []string
	Client                 remoting.ClientOptions
	Identity               func() Identity
	Topics                 Topics
	Serving                *remoting.Serving // the broker's listeners
	Every, Timeout         time.Duration     // between two registrations, and for one
	Compress, NoAttributes bool              // the form of the topics
	Logger                 *slog.Logger
}

// Registrar registers the broker with each name server independently, so that a slow one delays no other.
type Registrar struct {
	ctx     context.Context // ends when the broker stops
	opts    Options
	client  *remoting.Client
	servers []*nameServer
	sites   knownSites
}

// nameServer is the registration state for one name server.
type nameServer struct {
	addr  string
	kick  chan struct{} // a token requests an immediate registration
	tried chan struct{} // closed after the first attempt

	sending    service.Turn     // held while a registration is in progress
	unanswered atomic.Bool      // the last registration may still be on its way
	has        []meta.TopicSpec // what the name server has confirmed with route.FieldHasAll; guarded by sending

	mu     sync.Mutex
	known  *config.DataVersion // the last registered version of the topics; nil while unregistered
	failed error               // of the last regular attempt; nil after any success
}

var errNoAnswer = errors.New("no answer yet")

// New returns a registrar that works until ctx ends.
func New(ctx context.Context, opts *Options) (*Registrar, error) {
	n := &Registrar{ctx: ctx, opts: *opts, sites: knownSites{byTopic: map[string][]meta.Site{}}}
	o := keptAlive(opts.Client)
	o.OnClose = n.lost
	var err error
	n.client, err = remoting.NewClient(o)
	for _, addr := range opts.NameServers {
		n.servers = append(n.servers, &nameServer{addr: addr, kick: make(chan struct{}, 1), tried: make(chan struct{}), sending: service.NewTurn(), failed: errNoAnswer})
	}
	return n, err
}

// Run keeps the broker registered until the registrar's context ends.
func (n *Registrar) Run() {
	var all sync.WaitGroup
	for _, s := range n.servers {
		all.Go(func() { n.keepRegistered(s) })
	}
	all.Wait()
}

// startWait limits how long a starting broker waits for the name servers.
const startWait = 3 * time.Second

// Await waits for the first attempt at each name server, but no longer than startWait.
func (n *Registrar) Await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	for _, s := range n.servers {
		select {
		case <-s.tried:
		case <-ctx.Done():
			return
		}
	}
}

// retryFirst is the minimum interval between registrations. After failures, the interval doubles up to the regular
// period, or up to reachEvery while the name server is unreachable.
const retryFirst = time.Second

// keepRegistered registers with one name server at startup, periodically, on request and after failures. The backoff
// also applies to a server that accepts connections and drops them.
func (n *Registrar) keepRegistered(s *nameServer) {
	pause := retryFirst
	var warned time.Time
	for first := true; ; first = false {
		interval := n.opts.Every
		least := min(retryFirst, interval)
		began := time.Now()
		err := s.sending.Do(n.ctx, func() error { return n.register(n.ctx, s, nil) })
		if first {
			close(s.tried)
		}
		if err != nil && n.ctx.Err() == nil {
			if time.Since(warned) >= interval {
				n.opts.Logger.Warn("registration failed", "namesrv", s.addr, "err", err)
				warned = time.Now()
			}
			if unreachable(err, time.Since(began)) {
				pause = min(pause, reachEvery)
			}
			interval = min(pause, interval)
			least, pause = interval, 2*interval
		} else {
			pause, warned = retryFirst, time.Time{}
		}
		if !wait.For(n.ctx, least) || !wait.Until(n.ctx, s.kick, interval-least) {
			return
		}
	}
}

// lost schedules a registration, because a name server drops a broker whose connection closes.
func (n *Registrar) lost(addr string, _ *remoting.Conn) {
	for _, s := range n.servers {
		if s.addr != addr {
			continue
		}
		s.mu.Lock()
		s.known = nil
		s.mu.Unlock()
		if n.ctx.Err() == nil {
			wait.Signal(s.kick)
		}
	}
}

// changedWait limits how long a request waits for the name servers to learn of a new topic.
const changedWait = time.Second

// Changed registers at once after a change of the topics, and returns when all name servers know, or after a second.
func (n *Registrar) Changed() {
	if !n.opts.Serving.Ready() || len(n.servers) == 0 {
		return // the first registration will include the change
	}
	version := n.opts.Topics.Version()
	ctx, cancel := context.WithTimeout(n.ctx, changedWait)
	defer cancel()
	var all sync.WaitGroup
	for _, s := range n.servers {
		all.Go(func() {
			err := s.sending.Do(ctx, func() error { return n.register(ctx, s, &version) })
			if err != nil && n.ctx.Err() == nil {
				n.opts.Logger.Warn("registration failed", "namesrv", s.addr, "err", err)
				wait.Signal(s.kick)
			}
		})
	}
	all.Wait()
}

// register sends the topics, unless the name server already has the needed version. A nil version always sends.
// The caller holds s.sending.
func (n *Registrar) register(ctx context.Context, s *nameServer, needed *config.DataVersion) error {
	if n.opts.Serving.Ended() {
		return nil // the broker may already have unregistered
	}
	if known := s.state(); needed != nil && known != nil && known.Counter >= needed.Counter {
		return nil
	}
	version := n.opts.Topics.Version()
	resp, err := n.publish(ctx, s, needed != nil)
	s.mu.Lock()
	first := s.known == nil
	if err == nil {
		s.known, s.failed = &version, nil
	} else if needed == nil { // the wait after a change is too short to prove a failure
		s.failed = err
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	if first {
		n.opts.Logger.Info("registered", "namesrv", s.addr, "as", n.opts.Identity().Addr)
	}
	return n.applyOrder(resp.Body)
}

// publish sends all topics, so that no change is lost. After a change, our own name server gets only the new ones if it can.
// RocketMQ's may be set to delete the topics that any registration lacks.
func (n *Registrar) publish(ctx context.Context, s *nameServer, afterChange bool) (resp *remoting.Command, err error) {
	all, err := n.opts.Topics.Published()
	if err != nil {
		return nil, err
	}
	hasAll := func() bool { return resp != nil && resp.Fields.Get(route.FieldHasAll) == "true" }
	if added := all.AddedSince(s.has); afterChange && len(added) > 0 && s.state() != nil {
		resp, err = n.submit(ctx, s, meta.Listing{Version: all.Version, Topics: added}, true)
	}
	if err == nil && !hasAll() {
		resp, err = n.submit(ctx, s, all, false)
	}
	s.has = nil
	if hasAll() {
		s.has = all.Topics
	}
	return resp, err
}

// submit builds and sends a registration, and returns the answer if that is a success.
func (n *Registrar) submit(ctx context.Context, s *nameServer, topics meta.Listing, onlyNew bool) (*remoting.Command, error) {
	req, err := n.request(topics)
	if err != nil {
		return nil, err
	}
	req.Fields = append(req.Fields, remoting.Bool(route.FieldOnlyNew, onlyNew))
	resp, err := n.send(ctx, s, req)
	switch {
	case errors.Is(err, remoting.ErrConnect):
		return nil, err
	case err != nil: // a name server hangs up on a frame above its limit, without a word
		advice := "set compressedRegister=true"
		if n.opts.Compress {
			advice = "raise its com.rocketmq.remoting.frameMaxLength"
		}
		return nil, fmt.Errorf("no answer to a registration of %d bytes: %w; if the name server takes less (by default %d), delete topics or %s",
			len(req.Body), err, remoting.MaxFrame, advice)
	case resp.Code != remoting.Success:
		return nil, fmt.Errorf("name server returned code %d: %s", resp.Code, resp.Remark)
	}
	return resp, nil
}

// Problem returns why the broker cannot register, or "" if a name server has accepted the last attempt or there is none.
func (n *Registrar) Problem() string {
	var reasons []string
	for _, s := range n.servers {
		s.mu.Lock()
		err := s.failed
		s.mu.Unlock()
		if err == nil {
			return ""
		}
		reasons = append(reasons, words.ShortSprintf("cannot register with the name server %s: %v", s.addr, err))
	}
	return strings.Join(reasons, "; ")
}

// send sends a registration. After a timeout it drops the connection, because TCP's pauses between retransmissions grow to
// two minutes, and would outlast the outage.
func (n *Registrar) send(ctx context.Context, s *nameServer, req *remoting.Command) (*remoting.Command, error) {
	deadline := time.Now().Add(n.opts.Timeout)
	attempt, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	s.unanswered.Store(true)
	resp, err := n.client.Call(attempt, s.addr, req)
	if err == nil {
		s.unanswered.Store(false)
	} else if !time.Now().Before(deadline) {
		n.client.Reset(s.addr)
	}
	return resp, err
}

// applyOrder applies the name server's list of ordered topics.
func (n *Registrar) applyOrder(body []byte) error {
	if len(body) == 0 {
		return nil
	}
	ordered, err := route.ParseTable(body)
	if err != nil {
		return err
	}
	return n.opts.Topics.SetOrder(ordered) // the next registration publishes the change
}

func (s *nameServer) state() *config.DataVersion {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// Registered returns the number of name servers that know the broker.
func (n *Registrar) Registered() (count int) {
	for _, s := range n.servers {
		if s.state() != nil {
			count++
		}
	}
	return count
}

const unregisterTimeout = 3 * time.Second

// Unregister removes the broker from all name servers.
func (n *Registrar) Unregister(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, unregisterTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, s := range n.servers {
		if s.state() == nil {
			continue
		}
		all.Go(func() {
			err := s.sending.Do(ctx, func() error {
				_, err := n.client.Call(ctx, s.addr, remoting.NewRequest(remoting.UnregisterBroker, n.opts.Identity().Fields()...))
				return err
			})
			if err != nil {
				n.opts.Logger.Warn("cannot unregister", "namesrv", s.addr, "err", err)
			}
		})
	}
	all.Wait()
}

// Close disconnects. A registration that arrived after that could displace the broker's successor.
func (n *Registrar) Close() {
	for _, s := range n.servers {
		if s.unanswered.Load() {
			n.client.Reset(s.addr)
		}
	}
	n.client.Close()
}

// QueuesOf returns a topic's queues from the first name server that knows the topic. Each server gets one second.
func (n *Registrar) QueuesOf(ctx context.Context, topic string) (queues []route.QueueData, failed error) {
	for _, s := range n.servers {
		t, err := n.routeAt(ctx, time.Second, s.addr, topic)
		if err == nil {
			return t.Queues, nil
		}
		failed = err
	}
	return nil, failed
}
