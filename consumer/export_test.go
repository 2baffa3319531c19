package consumer

import (
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/client"
)

// ReadLocked decodes the answer to a request to lock queues, for the fuzz test.
func ReadLocked(b []byte) ([]Queue, error) { return readLocked(b) }

// AppendLocks is the body of a request to lock queues.
func AppendLocks(group, client string, queues []Queue) []byte {
	return appendLocks(nil, group, client, queues)
}

// ParseSubscription parses an expression.
func ParseSubscription(topic, expression string) (*client.Subscription, error) {
	return parseSubscription(topic, expression, slog.New(slog.DiscardHandler))
}
