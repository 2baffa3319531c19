package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

// Producer is the interface through which a client calls a registered producer.
type Producer interface {
	// CheckTransaction handles a broker's check of the prepared message m. The answer goes to addr and repeats fields of
	// req. It must not block.
	CheckTransaction(addr string, req *remoting.Command, m *message.Received)
	// TakeReply receives the reply to a request message and reports whether the producer was waiting for it.
	TakeReply(m *message.Received) bool
}

// Consumer is the interface through which a client calls a registered consumer.
type Consumer interface {
	// Heartbeat returns the consumer's part of the next heartbeat.
	Heartbeat() ConsumerData
	// MembersChanged is called when the group's members, topics or queues change. It must not block.
	MembersChanged()
	// Serve handles administrative requests: offset reset, status, running info and direct consumption.
	Serve(ctx context.Context, req *remoting.Command) *remoting.Command
}

// Client is one client instance. Its methods may be called from many goroutines.
type Client struct {
	opts  network.ClientOptions // set by New, then read-only
	id    string
	rpc   *remoting.Client
	names *nameServers
	ids   *convention.IDGenerator

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	work       sync.WaitGroup
	beat       chan struct{} // holds one token: send heartbeats now
	refreshNow chan struct{} // holds one token: refresh the routes now
	lostAt     atomic.Int64  // when a broker connection was last lost, Unix nanoseconds
	electionAt atomic.Int64  // when a master with slaves last failed, Unix nanoseconds
	startOnce  sync.Once     // starts the loops

	routes  routes
	findAll atomic.Bool // track all brokers, not only the brokers of topics in use

	mu         sync.RWMutex
	producers  map[string]Producer
	consumers  map[string]Consumer
	met        map[string]greeting      // by broker address
	handshakes map[string]chan struct{} // by broker address; closed when the first heartbeat finishes
}

// New returns a client that connects on first use. An error matches [ErrOptions].
func New(o *network.ClientOptions) (*Client, error) {
	opts, err := withDefaults(o)
	if err != nil {
		return nil, err
	}
	c := &Client{
		opts: opts, id: idOf(&opts), ids: convention.NewIDGenerator(opts.IP), beat: make(chan struct{}, 1),
		refreshNow: make(chan struct{}, 1),
		producers:  map[string]Producer{}, consumers: map[string]Consumer{}, met: map[string]greeting{},
		handshakes: map[string]chan struct{}{},
	}
	c.routes.flights = map[string]*flight{}
	c.routes.brokers.Store(&map[string]map[int64]string{})
	c.rpc, err = remoting.NewClient(&remoting.ClientOptions{
		Dial: opts.Dial, TLS: opts.TLS, Handler: c.handle, Credentials: opts.Credentials, OnClose: c.connectionLost,
		ConnectTimeout: opts.ConnectTimeout, MaxAsync: opts.MaxAsync, MaxOneway: opts.MaxOneway, Idle: opts.Idle,
		SocketBuffer: opts.SocketBuffer, Logger: opts.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	c.names = &nameServers{client: c}
	c.names.replace(opts.NameServers)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// start launches the background loops when the first producer or consumer registers.
func (c *Client) start() {
	c.startOnce.Do(func() {
		c.work.Go(c.refreshLoop)
		c.work.Go(c.heartbeatLoop)
		if c.opts.AddressServer != "" {
			c.work.Go(c.names.followAddressServer)
		}
	})
}

// ID returns the client id, ip@instance[@unit].
func (c *Client) ID() string { return c.id }

// Namespace returns the prefix for topic and group names.
func (c *Client) Namespace() Namespace { return Namespace(c.opts.Namespace) }

// Options returns the options with defaults applied.
func (c *Client) Options() network.ClientOptions { return c.opts }

// UniqueID returns a new unique id.
func (c *Client) UniqueID() string { return c.ids.Next() }

// AppendUniqueID appends a new unique id to b.
func (c *Client) AppendUniqueID(b []byte, now time.Time) []byte { return c.ids.Append(b, now) }

// RegisterProducer adds a producer under its group, namespace included. Errors match [ErrDuplicateGroup] or [ErrClosed].
func (c *Client) RegisterProducer(group string, p Producer) error {
	return register(c, c.producers, group, p)
}

// RegisterConsumer adds a consumer under its group, namespace included. Errors match [ErrDuplicateGroup] or [ErrClosed].
func (c *Client) RegisterConsumer(group string, k Consumer) error {
	return register(c, c.consumers, group, k)
}

func register[T any](c *Client, members map[string]T, group string, member T) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return ErrClosed
	}
	if _, exists := members[group]; exists {
		return fmt.Errorf("%w: %s", ErrDuplicateGroup, group)
	}
	members[group] = member
	c.start()
	c.kickHeartbeat()
	return nil
}

// UnregisterProducer removes a group's producer and notifies the brokers. Failures are only logged.
func (c *Client) UnregisterProducer(ctx context.Context, group string) {
	unregister(ctx, c, c.producers, "producerGroup", group)
}

// UnregisterConsumer removes a group's consumer and notifies the brokers, which notify the other members.
func (c *Client) UnregisterConsumer(ctx context.Context, group string) {
	unregister(ctx, c, c.consumers, "consumerGroup", group)
}

// unregister removes a group from members and from all connected brokers. Other brokers dropped it with the connection.
//
// It outlasts ctx, because the response also shows that the broker has read all earlier oneway requests. Close would drop those that
// are still in a connection's buffer, such as the outcome of a transaction.
func unregister[T any](ctx context.Context, c *Client, members map[string]T, field, group string) {
	c.mu.Lock()
	_, exists := members[group]
	delete(members, group)
	c.mu.Unlock()
	if !exists {
		return
	}
	var all sync.WaitGroup
	for _, addr := range c.routes.addrs() {
		if !c.rpc.Connected(addr) {
			continue
		}
		all.Go(func() {
			req := remoting.NewRequest(remoting.UnregisterClient, remoting.String("clientID", c.id), remoting.String(field, group))
			err := grace.Do(ctx, grace.Unknown, func(ctx context.Context) error {
				_, err := c.DoWithin(ctx, c.opts.CallTimeout, addr, req)
				return err
			})
			if err != nil {
				c.opts.Logger.Debug("not unregistered", "group", group, "broker", addr, "err", err)
			}
		})
	}
	all.Wait()
}

// Close stops the loops, closes the connections and waits for all goroutines. Pending requests fail. Unregister producers
// and consumers first. Close must not be called from a callback or a [Consumer] method. A second call does nothing.
func (c *Client) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.rpc.Close()
	c.work.Wait()
}

// handle serves requests from brokers.
func (c *Client) handle(ctx context.Context, conn *remoting.Conn, req *remoting.Command) *remoting.Command {
	switch req.Code {
	case remoting.CheckTransactionState:
		c.dispatchCheck(conn, req)
		return nil
	case remoting.NotifyConsumerIDsChanged:
		if k := c.consumer(req.Fields.Get("consumerGroup")); k != nil {
			k.MembersChanged()
		}
		return nil
	case remoting.PushReplyMessage:
		return c.deliverReply(ctx, conn, req)
	case remoting.ResetConsumerOffset, remoting.GetConsumerStatus, remoting.GetConsumerRunningInfo, remoting.ConsumeMessageDirectly:
		group := cmp.Or(req.Fields.Get("group"), req.Fields.Get("consumerGroup"))
		if k := c.consumer(group); k != nil {
			return k.Serve(ctx, req)
		}
		return req.Refuse(remoting.SystemError, "the consumer group [%s] is not in client %s", group, c.id)
	}
	return remoting.NotSupported(req)
}

func (c *Client) consumer(group string) Consumer {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.consumers[group]
}

func (c *Client) producer(group string) Producer {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.producers[group]
}

// dispatchCheck passes a transaction check to the producer of the message's group.
func (c *Client) dispatchCheck(conn *remoting.Conn, req *remoting.Command) {
	for m, err := range DecodeRecords(req.Body, c.opts.MaxBody) {
		if err != nil { // never decide on a damaged body; the broker checks again
			c.opts.Logger.Warn("transaction check has an unreadable message", "broker", conn.RemoteAddr(), "err", err)
			return
		}
		group, _ := m.Properties.Get(message.PropertyProducerGroup)
		if p := c.producer(group); p != nil {
			p.CheckTransaction(conn.Dialed(), req, m)
		} else {
			c.opts.Logger.Warn("transaction check for an unregistered group", "group", group, "broker", conn.RemoteAddr())
		}
		return
	}
}

// deliverReply passes a reply to the waiting producer. It acknowledges the reply first, because the producer may close
// the client at once. The broker would then report the reply as lost.
func (c *Client) deliverReply(ctx context.Context, conn *remoting.Conn, req *remoting.Command) *remoting.Command {
	m, err := readReply(req, c.opts.MaxBody)
	if err != nil {
		return req.Refuse(remoting.SystemError, "%v", err)
	}
	// A late reply is acknowledged too, because a retry would not help.
	if err := conn.Respond(ctx, req, req.Reply(remoting.Success)); err != nil {
		c.opts.Logger.Debug("reply not acknowledged", "broker", conn.RemoteAddr(), "err", err)
	}
	c.mu.RLock()
	producers := slices.Collect(maps.Values(c.producers))
	c.mu.RUnlock()
	if !slices.ContainsFunc(producers, func(p Producer) bool { return p.TakeReply(m) }) {
		c.opts.Logger.Warn("reply has no pending request", "topic", m.Topic)
	}
	return nil
}

// readReply decodes a pushed reply, which has the same fields as a send.
func readReply(req *remoting.Command, maxBody int) (*message.Received, error) {
	f := req.Fields.Reader()
	m := &message.Received{StoreTimestamp: f.OptInt64("storeTimestamp", 0)}
	m.Topic = f.Text("topic")
	m.QueueID, m.Flag = f.OptInt32("queueId", 0), f.OptInt32("flag", 0)
	m.SysFlag = message.SysFlag(f.OptInt32("sysFlag", 0))
	m.BornTimestamp = f.OptInt64("bornTimestamp", 0)
	m.ReconsumeTimes = f.OptInt32("reconsumeTimes", 0)
	m.Properties = message.Properties(req.Fields.Get("properties"))
	m.BornHost, _ = message.ParseHost(req.Fields.Get("bornHost")) // informational; old brokers omit the hosts
	m.StoreHost, _ = message.ParseHost(req.Fields.Get("storeHost"))
	m.BodyCRC = message.CRC(req.Body)
	body, err := Decompress(req.Body, m.SysFlag, maxBody)
	m.Body = body
	return m, errors.Join(f.Err(), err)
}
