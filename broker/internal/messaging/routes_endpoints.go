package messaging

import (
	"cmp"
	"context"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Limits of the endpoints in a request, which a route repeats for each queue.
const (
	maxAddresses = 64
	maxHost      = 255 // bytes
	maxIP        = 47  // bytes
)

// clusterMemory is what a service remembers of other brokers.
type clusterMemory struct {
	shared  atomic.Bool  // a broker of another name has served gRPC
	closed  sync.Map     // the names of those without gRPC that were logged
	recalls share.Ledger // on their way to other brokers
}

func (s *Service) trackOthers(sites []meta.Site) {
	if slices.ContainsFunc(sites, func(site meta.Site) bool { return site.Broker != s.core.Settings().Name && len(site.Endpoints) > 0 }) {
		s.cluster.shared.Store(true)
	}
}

func checkEndpoints(used *pb.Endpoints) error {
	if n := len(used.GetAddresses()); n > maxAddresses {
		return refuse(pb.Code_ILLEGAL_ACCESS_POINT, "%d endpoints, at most %d are allowed", n, maxAddresses)
	}
	for _, a := range used.GetAddresses() {
		if a.GetHost() == "" || len(a.GetHost()) > maxHost || a.GetPort() < 1 || a.GetPort() > math.MaxUint16 {
			return refuse(pb.Code_ILLEGAL_ACCESS_POINT, "invalid endpoint %.80q with port %d: want HOST:PORT", a.GetHost(), a.GetPort())
		}
	}
	return nil
}

// ownEndpoints returns where a client reaches this broker. The address that it has used is right even behind a port mapping.
//
// A client that lists the members of a group gets that list back. Each member leads to the leader, and the client's gRPC
// library changes to the next address at once, whereas a new route would take up to 30 s.
func (s *Service) ownEndpoints(ctx context.Context, used *pb.Endpoints) *pb.Endpoints {
	r, o := &s.opts.Routing, s.core.Settings()
	var listed []meta.Endpoint
	for _, a := range used.GetAddresses() {
		listed = append(listed, meta.Endpoint{Host: a.GetHost(), Port: uint16(a.GetPort())})
	}
	if len(listed) == 1 && !r.Fixed {
		e := endpointsOf(listed)
		if used.GetScheme() == pb.AddressScheme_DOMAIN_NAME { // clients compare endpoints as values
			e.Scheme = used.GetScheme()
		}
		return e
	}
	members := []meta.Endpoint{r.Self}
	if len(listed) > 1 && r.InBrokerGroup {
		sites, _ := r.Sites(ctx, o.Cluster) // each broker has this topic; after a failure, s.cluster decides
		s.trackOthers(sites)
		if !r.Fixed && !s.cluster.shared.Load() && canList(listed) {
			return endpointsOf(listed)
		}
		if i := slices.IndexFunc(sites, func(site meta.Site) bool { return site.Broker == o.Name }); i >= 0 {
			members = append(members, sites[i].Endpoints...)
		}
	}
	return published(members, used)
}

// published returns the first of a broker's endpoints. A client that has used several gets all, in a stable order.
func published(members []meta.Endpoint, used *pb.Endpoints) *pb.Endpoints {
	if len(used.GetAddresses()) < 2 || !canList(members) {
		return endpointsOf(members[:1])
	}
	return endpointsOf(slices.Compact(slices.SortedFunc(slices.Values(members), func(a, b meta.Endpoint) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
	})))
}

// canList reports whether all hosts are IP addresses of one family. Clients take no other list.
func canList(list []meta.Endpoint) bool {
	scheme := schemeOf(list[0].Host)
	return scheme != pb.AddressScheme_DOMAIN_NAME && !slices.ContainsFunc(list, func(e meta.Endpoint) bool {
		return len(e.Host) > maxIP || schemeOf(e.Host) != scheme
	})
}

func endpointsOf(list []meta.Endpoint) *pb.Endpoints {
	all := &pb.Endpoints{Scheme: schemeOf(list[0].Host)}
	for _, e := range list {
		all.Addresses = append(all.Addresses, &pb.Address{Host: e.Host, Port: int32(e.Port)})
	}
	return all
}

func schemeOf(host string) pb.AddressScheme {
	switch ip, _ := netip.ParseAddr(strings.Trim(host, "[]")); {
	case ip.Is4():
		return pb.AddressScheme_IPv4
	case ip.Is6():
		return pb.AddressScheme_IPv6
	}
	return pb.AddressScheme_DOMAIN_NAME
}
