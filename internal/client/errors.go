package client

import (
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/remoting"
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

// BrokerError is an error response from a broker or a name server.
type BrokerError struct {
	// Code is the response code. Remark is the server's explanation.
	Code   int32
	Remark string
	// Addr is the server's address. Request is the request code.
	Addr    string
	Request int32
}

// Error implements error.
func (e *BrokerError) Error() string {
	return fmt.Sprintf("request %d to %s: code %d: %s", e.Request, e.Addr, e.Code, e.Remark)
}

// success returns a [BrokerError] unless the response is SUCCESS.
func success(addr string, req, resp *remoting.Command) error {
	if resp.Code == remoting.Success {
		return nil
	}
	return &BrokerError{Code: resp.Code, Remark: resp.Remark, Addr: addr, Request: req.Code}
}
