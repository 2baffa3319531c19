package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
)

// registrar registers the broker with each name server independently, so that a slow one delays no other.
type registrar struct {
	broker  *Broker
	client  *remoting.Client
	servers []*nameServer
}

// nameServer is the registration state for one name server.
type nameServer struct {
	addr  string
	kick  chan struct{} // a token requests an immediate registration
	tried chan struct{} // closed after the first attempt

	sending    chan struct{} // holds a token while a registration is in progress
	unanswered atomic.Bool   // the last registration may still be on its way

	mu    sync.Mutex
	known *config.DataVersion // the last registered version of the topics; nil while unregistered
}

func newRegistrar(b *Broker) (*registrar, error) {
	n := &registrar{broker: b}
	o := b.opts.nameServerClient()
	o.OnClose = n.lost
	var err error
	n.client, err = remoting.NewClient(o)
	for _, addr := range b.opts.NameServers {
		n.servers = append(n.servers, &nameServer{addr: addr, kick: make(chan struct{}, 1), tried: make(chan struct{}), sending: make(chan struct{}, 1)})
	}
	return n, err
}

// start starts the registration loops.
func (n *registrar) start() {
	for _, s := range n.servers {
		n.broker.tasks.Go(func() { n.keepRegistered(s) })
	}
}

// startWait limits how long Start waits for the name servers.
const startWait = 3 * time.Second

// await waits for the first attempt at each name server, but no longer than startWait.
func (n *registrar) await(ctx context.Context) {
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
func (n *registrar) keepRegistered(s *nameServer) {
	b, pause := n.broker, retryFirst
	var warned time.Time
	for first := true; ; first = false {
		wait := b.opts.RegisterEvery
		least := min(retryFirst, wait)
		began := time.Now()
		err := n.register(b.ctx, s, nil)
		if first {
			close(s.tried)
		}
		if err != nil && b.ctx.Err() == nil {
			if time.Since(warned) >= wait {
				b.opts.Logger.Warn("registration failed", "namesrv", s.addr, "err", err)
				warned = time.Now()
			}
			if unreachable(err, time.Since(began)) {
				pause = min(pause, reachEvery)
			}
			wait = min(pause, wait)
			least, pause = wait, 2*wait
		} else {
			pause, warned = retryFirst, time.Time{}
		}
		if !sleep(b.ctx, least, nil) || !sleep(b.ctx, wait-least, s.kick) {
			return
		}
	}
}

// sleep waits for the duration or for a token in kick. It returns false if ctx ends.
func sleep(ctx context.Context, wait time.Duration, kick <-chan struct{}) bool {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-kick:
	case <-ctx.Done():
		return false
	}
	return true
}

// lost schedules a registration, because a name server drops a broker whose connection closes.
func (n *registrar) lost(addr string, _ *remoting.Conn) {
	for _, s := range n.servers {
		if s.addr != addr {
			continue
		}
		s.mu.Lock()
		s.known = nil
		s.mu.Unlock()
		if n.broker.ctx.Err() == nil {
			select {
			case s.kick <- struct{}{}:
			default:
			}
		}
	}
}

// changedWait limits how long a request waits for the name servers to learn of a new topic.
const changedWait = time.Second

// changed registers at once after a change of the topics, and returns when all name servers know, or after a second.
func (n *registrar) changed() {
	b := n.broker
	if !b.serving.Ready() || len(n.servers) == 0 {
		return // the first registration will include the change
	}
	version := b.topics.version()
	ctx, cancel := context.WithTimeout(b.ctx, changedWait)
	defer cancel()
	var all sync.WaitGroup
	for _, s := range n.servers {
		all.Go(func() {
			if err := n.register(ctx, s, &version); err != nil && b.ctx.Err() == nil {
				b.opts.Logger.Warn("registration failed", "namesrv", s.addr, "err", err)
				select {
				case s.kick <- struct{}{}:
				default:
				}
			}
		})
	}
	all.Wait()
}

// register sends all topics, unless the name server already has the needed version. A nil version always sends.
func (n *registrar) register(ctx context.Context, s *nameServer, needed *config.DataVersion) error {
	if err := s.lock(ctx); err != nil {
		return err
	}
	defer s.unlock()
	b := n.broker
	if b.serving.Ended() {
		return nil // the broker may already have unregistered
	}
	if known := s.state(); needed != nil && known != nil && known.Counter >= needed.Counter {
		return nil
	}
	version := b.topics.version()
	req, err := b.registration()
	if err != nil {
		return err
	}
	resp, err := n.send(ctx, s, req)
	if err != nil {
		return err
	}
	if resp.Code != remoting.Success {
		return fmt.Errorf("name server returned code %d: %s", resp.Code, resp.Remark)
	}
	s.mu.Lock()
	first := s.known == nil
	s.known = &version
	s.mu.Unlock()
	if first {
		b.opts.Logger.Info("registered", "namesrv", s.addr, "as", b.advertisedAddr())
	}
	return n.applyOrder(resp.Body)
}

// send sends a registration. After a timeout it drops the connection, because TCP's pauses between retransmissions grow to
// two minutes, and would outlast the outage.
func (n *registrar) send(ctx context.Context, s *nameServer, req *remoting.Command) (*remoting.Command, error) {
	deadline := time.Now().Add(n.broker.opts.RegisterTimeout)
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
func (n *registrar) applyOrder(body []byte) error {
	if len(body) == 0 || n.broker.follows() {
		return nil
	}
	ordered, err := route.ParseTable(body)
	if err != nil {
		return err
	}
	return n.broker.topics.setOrder(ordered) // the next registration publishes the change
}

// lock waits until no other registration is in progress, or until ctx ends.
func (s *nameServer) lock(ctx context.Context) error {
	select {
	case s.sending <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *nameServer) unlock() { <-s.sending }

func (s *nameServer) state() *config.DataVersion {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// registered returns the number of name servers that know the broker.
func (n *registrar) registered() (count int) {
	for _, s := range n.servers {
		if s.state() != nil {
			count++
		}
	}
	return count
}

// identity returns the header fields that identify the broker.
func (b *Broker) identity() remoting.Fields {
	return remoting.Fields{
		remoting.String("brokerName", b.opts.Name), remoting.String("brokerAddr", b.advertisedAddr()),
		remoting.String("clusterName", b.opts.Cluster), remoting.Int("brokerId", b.opts.ID),
	}
}

// registration builds request 103.
func (b *Broker) registration() (*remoting.Command, error) {
	form := route.RegistrationForm{Version: remoting.Version, Compressed: b.opts.CompressRegistration}
	all := b.topics.registration(b.live().Permission, b.rules)
	if b.follows() { // only the leader's topics may reach the routes
		all = &route.Registration{DataVersion: route.DataVersion{Timestamp: b.began.UnixMilli()}}
	}
	if b.term != nil {
		if err := b.term.Verify(); err != nil {
			return nil, err
		}
		all.DataVersion.StateVersion = int64(b.term.Number()) // of two masters, name servers keep the higher one
	}
	if form.Compressed && !b.rules.ReportsAsV5 { // 4.x name servers cannot read attributes in this form
		for i := range all.Topics {
			all.Topics[i].Attributes = nil
		}
	}
	body, err := all.Append(nil, form)
	if err != nil {
		return nil, err
	}
	host := *b.host.Load()
	req := remoting.NewRequest(remoting.RegisterBroker, b.identity()...)
	haPort := b.opts.HAPort
	if haPort == 0 {
		haPort = int(host.Port) + 1
	}
	req.Fields = append(req.Fields, remoting.String("haServerAddr", joinHostPort(b.opts.AdvertisedHA, haPort)),
		remoting.Bool("compressed", form.Compressed), remoting.Int("bodyCrc32", int64(route.Checksum(body))))
	req.Body = body
	return req, nil
}

const unregisterTimeout = 3 * time.Second

// unregister removes the broker from all name servers.
func (n *registrar) unregister(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, unregisterTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, s := range n.servers {
		if s.state() == nil {
			continue
		}
		all.Go(func() {
			err := s.lock(ctx)
			if err == nil {
				defer s.unlock()
				_, err = n.client.Call(ctx, s.addr, remoting.NewRequest(remoting.UnregisterBroker, n.broker.identity()...))
			}
			if err != nil {
				n.broker.opts.Logger.Warn("cannot unregister", "namesrv", s.addr, "err", err)
			}
		})
	}
	all.Wait()
}

// close disconnects. A registration that arrived after that could displace the broker's successor.
func (n *registrar) close() {
	for _, s := range n.servers {
		if s.unanswered.Load() {
			n.client.Reset(s.addr)
		}
	}
	n.client.Close()
}

// queuesOf returns a topic's queues from the first name server that knows the topic. Each server gets one second.
func (n *registrar) queuesOf(ctx context.Context, topic string) (queues []route.QueueData, failed error) {
	for _, s := range n.servers {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		resp, err := n.client.Call(attempt, s.addr, remoting.NewRequest(remoting.GetRouteByTopic, remoting.String("topic", topic)))
		cancel()
		if err == nil && resp.Code != remoting.Success {
			err = errors.New(resp.Remark)
		}
		var t *route.Topic
		if err == nil {
			t, err = route.ParseTopic(resp.Body)
		}
		if err == nil {
			return t.Queues, nil
		}
		failed = fmt.Errorf("name server %s: %w", s.addr, err)
	}
	return nil, failed
}
