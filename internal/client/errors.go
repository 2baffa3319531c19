package client

import (
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/network"
)

// The errors of this package. Calls may also return errors from package remoting or from the context.
var (
	// ErrClosed means that the client is closed.
	ErrClosed = errors.New("client closed")
	// ErrNoNameServer means that no name server is configured, or none answers.
	ErrNoNameServer = errors.New("no name server")
	// ErrNoRoute means that no name server knows the topic, or that none of its brokers is alive.
	ErrNoRoute = errors.New("no route info of this topic")
	// ErrNoBroker means that no address is known for a broker.
	ErrNoBroker = errors.New("broker address unknown")
	// ErrDuplicateGroup means that the client already has a producer or consumer of the group.
	ErrDuplicateGroup = errors.New("group already registered in this client")
	// ErrNoOffset means that the group has no offset stored for a queue.
	ErrNoOffset = errors.New("no offset stored")
)

// HasCode reports whether err is a broker's refusal with one of the codes.
func HasCode(err error, codes ...int32) bool {
	refusal, ok := errors.AsType[*network.BrokerError](err)
	return ok && slices.Contains(codes, refusal.Code)
}
