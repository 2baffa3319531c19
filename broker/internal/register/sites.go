package register

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// A registration has no field for a gRPC port. A broker lists it as a filter server, with one of these schemes. Every name
// server returns that list with each route, and drops it with the broker. Only class filters, gone since 4.3, used it.
const (
	plainScheme = "grpc"
	tlsScheme   = "grpcs"
)

func formatEndpoint(e meta.Endpoint) string {
	scheme := plainScheme
	if e.TLS {
		scheme = tlsScheme
	}
	return scheme + "://" + net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
}

func parseEndpoint(text string) (_ meta.Endpoint, ok bool) {
	scheme, addr, _ := strings.Cut(text, "://")
	host, digits, _ := net.SplitHostPort(addr)
	port, err := strconv.ParseUint(digits, 10, 16)
	validAddr := err == nil && port != 0 && host != ""
	knownScheme := scheme == plainScheme || scheme == tlsScheme
	return meta.Endpoint{Host: host, Port: uint16(port), TLS: scheme == tlsScheme}, validAddr && knownScheme
}

const (
	lookupTime    = time.Second // for all name servers together; clients wait three
	maxKnownSites = 10_000      // topics
)

// knownSites holds the last answers of the name servers.
type knownSites struct {
	first atomic.Int64 // index of the name server to ask first

	mu      sync.Mutex
	byTopic map[string][]meta.Site
}

// Sites returns the brokers that have a topic. While no name server answers, it returns the last result.
func (n *Registrar) Sites(ctx context.Context, topic string) ([]meta.Site, error) {
	sites, err := n.askForSites(ctx, topic)
	k := &n.sites
	k.mu.Lock()
	defer k.mu.Unlock()
	switch last, known := k.byTopic[topic]; {
	case err != nil && known:
		return last, nil
	case len(sites) == 0:
		delete(k.byTopic, topic)
	case known || len(k.byTopic) < maxKnownSites:
		k.byTopic[strings.Clone(topic)] = sites
	}
	return sites, err
}

func (n *Registrar) askForSites(ctx context.Context, topic string) (_ []meta.Site, failed error) {
	first, answered := int(n.sites.first.Load()), false
	for i := range n.servers {
		at := (first + i) % len(n.servers)
		t, err := n.routeAt(ctx, lookupTime/time.Duration(len(n.servers)), n.servers[at].addr, topic)
		if err == nil {
			n.sites.first.Store(int64(at))
			return sitesOf(t, n.opts.Identity().Addr), nil
		}
		_, unknown := errors.AsType[unknownTopicError](err)
		answered, failed = answered || unknown, err
	}
	if answered {
		return nil, nil
	}
	return nil, failed
}

// unknownTopicError is the remark of a name server that has no route.
type unknownTopicError string

func (e unknownTopicError) Error() string { return string(e) }

// routeAt asks one name server for a topic's route.
func (n *Registrar) routeAt(ctx context.Context, limit time.Duration, addr, topic string) (t *route.Topic, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	resp, err := n.client.Call(ctx, addr, remoting.NewRequest(remoting.GetRouteByTopic, remoting.String("topic", topic)))
	switch {
	case err != nil:
	case resp.Code == remoting.TopicNotExist:
		err = unknownTopicError(resp.Remark)
	case resp.Code != remoting.Success:
		err = errors.New(resp.Remark)
	default:
		t, err = route.ParseTopic(resp.Body)
	}
	if err != nil {
		return nil, fmt.Errorf("name server %s: %w", addr, err)
	}
	return t, nil
}

// sitesOf converts a route for the broker at the address self.
func sitesOf(t *route.Topic, self string) (sites []meta.Site) {
	endpoints := map[string][]meta.Endpoint{}
	for _, b := range t.Brokers {
		for _, id := range slices.Sorted(maps.Keys(b.Addrs)) {
			for _, text := range t.FilterServers[b.Addrs[id]] {
				if e, ok := parseEndpoint(text); ok && !onForeignLoopback(e, b.Addrs[id], self) {
					endpoints[b.BrokerName] = append(endpoints[b.BrokerName], e)
				}
			}
		}
	}
	for _, q := range t.Queues {
		sites = append(sites, meta.Site{
			Broker: q.BrokerName, Perm: q.Perm, Endpoints: endpoints[q.BrokerName],
			ReadQueues: min(q.ReadQueueNums, meta.MaxQueues), WriteQueues: min(q.WriteQueueNums, meta.MaxQueues),
		})
	}
	return sites
}

// onForeignLoopback reports whether a port is open only within another machine. Its address would lead to the wrong broker.
func onForeignLoopback(e meta.Endpoint, owner, self string) bool {
	loopback := func(host string) bool {
		ip, _ := netip.ParseAddr(host)
		return ip.IsLoopback()
	}
	ownerHost, _, _ := net.SplitHostPort(owner)
	selfHost, _, _ := net.SplitHostPort(self)
	return loopback(e.Host) && !loopback(ownerHost) && ownerHost != "localhost" && ownerHost != selfHost
}
