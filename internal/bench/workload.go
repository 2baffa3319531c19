package bench

import (
	"context"
	"math/rand/v2"
	"strconv"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

// Workload creates the messages of a benchmark, for four queues of the topic "Bench" in turn. They are always the same, so that
// stores filled with them can be compared.
type Workload struct {
	Body int // bytes

	body []byte // shared by all messages
}

// Message returns message number n. All messages share one body.
func (w *Workload) Message(n int64) *message.Message {
	if len(w.body) != w.Body {
		w.body = w.BodyOf()
	}
	properties := message.PropertyKeys + "\x01" + w.Key(n) + "\x02" + message.PropertyTags + "\x01tag\x02"
	return &message.Message{Topic: "Bench", QueueID: int32(n % 4), Body: w.body, Properties: message.Properties(properties)}
}

// Key returns the key of message number n.
func (w *Workload) Key(n int64) string { return "k" + strconv.FormatInt(n, 10) }

// BodyOf returns the body of all messages: bytes that do not compress, the same each time.
func (w *Workload) BodyOf() []byte {
	b := make([]byte, w.Body)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}

// Fill puts n messages and waits until each is in its queue and in the index. It returns the end of the log.
// Only the last put waits for the disk, and its sync covers the others.
func (w *Workload) Fill(ctx context.Context, s *rocketstore.Store, n int64) (end int64, err error) {
	for i := range n {
		put := s.PutLoose
		if i == n-1 {
			put = s.Put
		}
		r, err := put(ctx, w.Message(i))
		if err != nil {
			return end, err
		}
		end = r.PhysicalOffset + int64(r.Size)
	}
	return end, s.WaitDispatched(ctx, end)
}
