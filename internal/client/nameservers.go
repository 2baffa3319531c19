package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
)

// nameServers holds the list of name servers. The client uses one until it fails, then tries the next.
type nameServers struct {
	client *Client

	mu      sync.Mutex
	servers []string
	current int // index of the server in use
}

// order returns the name servers, starting with the current one.
func (n *nameServers) order() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Concat(n.servers[n.current:], n.servers[:n.current])
}

// use makes addr the current server.
func (n *nameServers) use(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if i := slices.Index(n.servers, addr); i >= 0 {
		n.current = i
	}
}

// replace installs a new list. It keeps the current server if the list contains it.
func (n *nameServers) replace(servers []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var used string
	if len(n.servers) > 0 {
		used = n.servers[n.current]
	}
	n.servers = servers
	if n.current = slices.Index(servers, used); n.current < 0 {
		n.current = rand.IntN(max(len(servers), 1))
	}
}

// othersTimeout is the time that the remaining name servers share after one reports a topic as unknown.
const othersTimeout = time.Second

// route queries the name servers in turn until one knows the topic, because a restarted server has no routes yet. If none
// knows the topic, route returns the first TopicNotExist response.
func (n *nameServers) route(ctx context.Context, topic string) (*remoting.Command, error) {
	errs := []error{ErrNoNameServer}
	servers := n.order()
	if len(servers) == 0 { // the address server has not been read yet
		errs = append(errs, n.fetchList(ctx))
		servers = n.order()
	}
	var unknown *remoting.Command
	var until time.Time // deadline, once unknown is set
	for i, addr := range servers {
		if ctx.Err() != nil {
			errs = append(errs, ctx.Err())
			break
		}
		limit := n.client.opts.CallTimeout
		if unknown != nil {
			limit = min(limit, time.Until(until)/time.Duration(len(servers)-i))
		}
		resp, err := n.client.DoWithin(ctx, limit, addr, remoting.NewRequest(remoting.GetRouteByTopic, remoting.String("topic", topic)))
		switch {
		case err != nil && !HasCode(err, remoting.TopicNotExist):
			errs = append(errs, err)
			n.client.opts.Logger.Debug("name server", "addr", addr, "err", err)
		case resp.Code == remoting.Success:
			n.use(addr)
			return resp, nil
		case unknown == nil:
			n.use(addr)
			unknown = resp
			until = time.Now().Add(othersTimeout)
		}
	}
	if unknown != nil {
		return unknown, nil
	}
	return nil, errors.Join(errs...)
}

// The interval, timeout and size limit for reading the address server.
const (
	addressEvery   = 2 * time.Minute
	addressTimeout = 3 * time.Second
	addressLimit   = 64 << 10
)

// followAddressServer periodically reloads the list from the address server.
func (n *nameServers) followAddressServer() {
	ctx := n.client.ctx
	remoting.Every(ctx, 0, addressEvery, nil, func() {
		if err := n.fetchList(ctx); err != nil && ctx.Err() == nil {
			n.client.opts.Logger.Warn("cannot fetch the name server list", "url", n.client.opts.AddressServer, "err", err)
		}
	})
}

func (n *nameServers) fetchList(ctx context.Context) error {
	if n.client.opts.AddressServer == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.client.opts.AddressServer, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, addressLimit))
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	servers := network.ParseNameServers(string(text))
	if resp.StatusCode != http.StatusOK || len(servers) == 0 {
		return fmt.Errorf("status %d, %d name servers", resp.StatusCode, len(servers))
	}
	n.replace(servers)
	return nil
}
