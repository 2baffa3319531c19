package register

import (
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// Identity names a broker in its cluster.
type Identity struct {
	Cluster, Name string
	ID            int64
	Addr, HAAddr  string        // host:port for clients and for slaves
	GRPC          meta.Endpoint // zero without gRPC
}

// Fields returns the header fields that identify the broker.
func (i Identity) Fields() remoting.Fields {
	return remoting.Fields{
		remoting.String("brokerName", i.Name), remoting.String("brokerAddr", i.Addr),
		remoting.String("clusterName", i.Cluster), remoting.Int("brokerId", i.ID),
	}
}

// RegistrationOf returns topics in the form that name servers, slaves and tools read.
func RegistrationOf(l meta.Listing) *route.Registration {
	all := route.Registration{DataVersion: route.DataVersion{Counter: l.Version.Counter, Timestamp: l.Version.Timestamp, StateVersion: l.Version.StateVersion}}
	for _, t := range l.Topics {
		all.Topics = append(all.Topics, route.TopicConfig(t))
	}
	return &all
}

// request builds a registration.
func (n *Registrar) request(topics meta.Listing) (*remoting.Command, error) {
	self, registration := n.opts.Identity(), RegistrationOf(topics)
	if n.opts.NoAttributes {
		for i := range registration.Topics {
			registration.Topics[i].Attributes = nil
		}
	}
	if self.GRPC.Port != 0 {
		registration.FilterServers = []string{formatEndpoint(self.GRPC)}
	}
	body, err := registration.Append(nil, route.RegistrationForm{Version: remoting.Version, Compressed: n.opts.Compress})
	if err != nil {
		return nil, err
	}
	req := remoting.NewRequest(remoting.RegisterBroker, self.Fields()...)
	req.Fields = append(req.Fields, remoting.String("haServerAddr", self.HAAddr),
		remoting.Bool("compressed", n.opts.Compress), remoting.Int("bodyCrc32", int64(route.Checksum(body))))
	req.Body = body
	return req, nil
}
