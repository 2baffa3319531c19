package producer

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// The errors of a send. After ErrTimeout, a lost connection, an unreadable answer or the end of the context, a broker may have stored
// the message. After ErrConnect, ErrTooManyRequests, a routing error or a validation error, the last try stored nothing.
// [SendError].MayBeStored answers for all tries.
var (
	// ErrOptions is matched by all errors about invalid options.
	ErrOptions = errors.New("producer options")
	// ErrState means that the producer is not started.
	ErrState = errors.New("producer not running")
	// ErrClosed means that the producer is shut down.
	ErrClosed = errors.New("producer closed")
	// ErrInvalidMessage means that no broker would accept the message.
	ErrInvalidMessage = errors.New("invalid message")
	// ErrTooLarge means that a message or batch exceeds a limit. The error also matches ErrInvalidMessage.
	ErrTooLarge = errors.New("message too large")
	// ErrSelector means that a selector chose no queue.
	ErrSelector = errors.New("no queue selected")
	// ErrNoListener means that a transaction has no listener.
	ErrNoListener = errors.New("no transaction listener")
	// ErrUnconfirmed means that the broker has stored the message, but with a status other than [OK]. A crash of the broker may
	// lose it. The send also returns its [Result]. Sending the message again makes a second copy.
	ErrUnconfirmed = errors.New("the message is stored, but not confirmed")

	// ErrNoRoute means that neither the topic nor the default topic has a live broker.
	ErrNoRoute = client.ErrNoRoute
	// ErrNoNameServer means that no name server is configured or none answers.
	ErrNoNameServer = client.ErrNoNameServer
	// ErrDuplicateGroup means that the client instance already has a producer of the group.
	ErrDuplicateGroup = client.ErrDuplicateGroup
	// ErrConnect means that no connection to a broker could be made.
	ErrConnect = remoting.ErrConnect
	// ErrTimeout means that the time budget is spent.
	ErrTimeout = remoting.ErrTimeout
	// ErrTooManyRequests means that the limit of sends in flight is reached: slow down, batch, or raise it.
	ErrTooManyRequests = remoting.ErrTooManyRequests
)

// errResponse means that a broker's answer cannot be read; it may have stored the message.
var errResponse = errors.New("bad send response")

// SendError describes a failed or unconfirmed send.
type SendError struct {
	Topic string
	// MessageID is the message's unique id. Use it to check whether a copy was stored anyway.
	MessageID string
	// Tries counts the requests, Brokers names their targets, and Elapsed is the total time.
	Tries   int
	Brokers []string
	Elapsed time.Duration
	// Err is the last try's error.
	Err error
	// MayBeStored is true if the outcome of any try is unknown, as after a timeout or a change of leader.
	// It is also true with [ErrUnconfirmed].
	MayBeStored bool
}

// Error implements error.
func (e *SendError) Error() string {
	text := fmt.Sprintf("send to topic %s: %d tries in %d ms at [%.500s]: %v", e.Topic, e.Tries, e.Elapsed.Milliseconds(),
		strings.Join(e.Brokers, " "), e.Err)
	if errors.Is(e.Err, ErrNoRoute) {
		text += "; no broker takes this topic now: check that it exists, and that its broker or its group's leader runs"
	}
	unknown := e.MayBeStored && !errors.Is(e.Err, ErrUnconfirmed)
	if unknown && !strings.Contains(text, remoting.UnknownOutcome) {
		text += "; " + remoting.UnknownOutcome
	}
	return text
}

// Unwrap returns the last try's error.
func (e *SendError) Unwrap() error { return e.Err }
