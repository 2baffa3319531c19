package rocketstoretest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
)

// Cluster is a name server with one broker. Its methods may be called from many goroutines.
type Cluster struct {
	names     *namesrv.Server
	namesAddr string
	waitNames func() error // waits until the name server has stopped serving
	broker    *broker.Broker
}

// Open starts a cluster outside a test, for example in TestMain. When it returns, clients find the broker and its
// topics. The cluster runs until [Cluster.Close].
func Open(ctx context.Context, o *Options) (*Cluster, error) {
	opts := o.withDefaults()
	c := &Cluster{}
	err := c.startNameServer(ctx, &opts)
	if err != nil {
		return nil, fmt.Errorf("name server: %w", err)
	}
	opts.Broker.NameServers = append(c.NameServers(), opts.Broker.NameServers...)
	if c.broker, err = broker.Start(ctx, &opts.Broker); err != nil {
		return nil, errors.Join(fmt.Errorf("broker: %w", err), c.stopNameServer(ctx))
	}
	for _, topic := range opts.Topics {
		if err := c.CreateTopic(ctx, topic, defaultQueues); err != nil {
			return nil, errors.Join(err, c.Close(ctx))
		}
	}
	return c, nil
}

// NameServerAddr returns the name server's host:port. Clients call it namesrvAddr or NAMESRV_ADDR.
func (c *Cluster) NameServerAddr() string { return c.namesAddr }

// NameServers returns the name server's address as a list, the form that Go clients take.
func (c *Cluster) NameServers() []string { return []string{c.namesAddr} }

// BrokerAddr returns the broker's host:port. Clients learn it from the name server; admin tools may ask for it.
func (c *Cluster) BrokerAddr() string { return c.broker.Addr() }

// GRPCAddr returns the host:port for the gRPC clients of RocketMQ 5, or "" unless Options.Broker.GRPC is set.
func (c *Cluster) GRPCAddr() string { return c.broker.GRPCAddr() }

// Store returns the broker's store, so that a test can see what was sent without running a consumer.
func (c *Cluster) Store() *rocketstore.Store { return c.broker.Store() }

// CreateTopic creates a topic, or changes its number of queues. It sends the request of "mqadmin updateTopic", unsigned.
func (c *Cluster) CreateTopic(ctx context.Context, topic string, queues int) error {
	client, err := remoting.NewClient(nil)
	if err != nil {
		return err
	}
	defer client.Close()
	const readWrite = 6
	answer, err := client.Call(ctx, c.BrokerAddr(), remoting.NewRequest(remoting.CreateTopic, remoting.String("topic", topic),
		remoting.Int("readQueueNums", int64(queues)), remoting.Int("writeQueueNums", int64(queues)), remoting.Int("perm", readWrite)))
	if err == nil && answer.Code != remoting.Success {
		err = errors.New(answer.Remark)
	}
	if err != nil {
		return fmt.Errorf("create topic %q: %w", topic, err)
	}
	return nil
}

// Close stops both servers. It is safe to call twice.
func (c *Cluster) Close(ctx context.Context) error {
	return errors.Join(c.broker.Shutdown(ctx), c.stopNameServer(ctx))
}

func (c *Cluster) startNameServer(ctx context.Context, o *Options) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(o.Broker.BindAddress, strconv.Itoa(o.NameServerPort)))
	if err != nil {
		return err
	}
	if c.names, err = namesrv.New(&namesrv.Options{Logger: o.Broker.Logger}); err != nil {
		return errors.Join(err, l.Close())
	}
	c.namesAddr = l.Addr().String()
	served := make(chan error, 1)
	go func() { served <- c.names.Serve(context.WithoutCancel(ctx), l) }()
	c.waitNames = sync.OnceValue(func() error { return <-served })
	return nil
}

func (c *Cluster) stopNameServer(ctx context.Context) error {
	err := c.names.Shutdown(ctx)
	if served := c.waitNames(); !errors.Is(served, namesrv.ErrClosed) { // ErrClosed: it stopped before it began to serve
		return errors.Join(err, served)
	}
	return err
}
