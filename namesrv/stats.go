package namesrv

import (
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// figures count events since the start.
type figures struct {
	events [brokerExpired + 1]atomic.Int64 // by kind
	routes atomic.Int64                    // requests for a route
	absent atomic.Int64                    // requests for a route that was not found

	requests remoting.CodeCounter
}

// Stats are the figures of a server.
type Stats struct {
	// Topics, BrokerNames, Clusters and Brokers are the lengths of the tables. Brokers counts addresses.
	Topics, BrokerNames, Clusters, Brokers int
	// Connections is the number of open ones. Accepted, Refused and FrameErrors (closed because of invalid data) count
	// since the start.
	Connections                    int
	Accepted, Refused, FrameErrors int64
	// Requests counts requests by code. After 64 different unsupported codes, further ones count under -1.
	Requests map[int32]int64
	// Registered, Unregistered, Lost and Expired count the events.
	Registered, Unregistered, Lost, Expired int64
	// Routes counts requests for a route, RoutesAbsent those that were not answered with one.
	Routes, RoutesAbsent int64
}

// Stats returns the current figures.
func (s *Server) Stats() Stats {
	n := s.net.Stats()
	st := Stats{
		Connections: n.Connections, Accepted: n.Accepted, Refused: n.Refused, FrameErrors: n.FrameErrors,
		Registered: s.figures.events[brokerRegistered].Load(), Unregistered: s.figures.events[brokerUnregistered].Load(),
		Lost: s.figures.events[brokerLost].Load(), Expired: s.figures.events[brokerExpired].Load(),
		Routes: s.figures.routes.Load(), RoutesAbsent: s.figures.absent.Load(),
	}
	st.Topics, st.BrokerNames, st.Clusters, st.Brokers = s.tables.sizes()
	st.Requests = s.figures.requests.Load()
	return st
}
