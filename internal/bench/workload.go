package bench

import (
	"context"
	"strconv"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

// Workload creates the messages of a benchmark. They are always the same, so that stores filled with them can be compared.
// The zero value has the defaults.
type Workload struct {
	Topic  string // default "Bench"
	Queues int32  // used in turn; default 4
	Body   int    // bytes
	NoKeys bool   // without KEYS, so that the index has nothing to do
	Keys   int64  // number of different keys; default: one for each message

	body []byte // shared by all messages
}

// Message returns message number n. All messages share one body.
func (w *Workload) Message(n int64) *message.Message {
	if len(w.body) != w.Body {
		w.body = w.BodyOf()
	}
	m := &message.Message{Topic: w.topic(), Body: w.body, QueueID: int32(n % int64(max(w.Queues, 1)))}
	if w.Queues == 0 {
		m.QueueID = int32(n % 4)
	}
	more := ""
	if !w.NoKeys {
		more = message.PropertyKeys + "\x01" + w.Key(n) + "\x02"
	}
	m.Properties = message.Properties(more + message.PropertyTags + "\x01tag\x02")
	return m
}

func (w *Workload) topic() string {
	if w.Topic == "" {
		return "Bench"
	}
	return w.Topic
}

// Key returns the key of message number n.
func (w *Workload) Key(n int64) string {
	if w.Keys > 0 {
		n %= w.Keys
	}
	return "k" + strconv.FormatInt(n, 10)
}

// BodyOf returns the body of all messages: bytes that do not compress, the same each time.
func (w *Workload) BodyOf() []byte {
	b := make([]byte, w.Body)
	state := uint64(7)
	for i := range b {
		state = state*6364136223846793005 + 1442695040888963407
		b[i] = byte(state >> 56)
	}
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
