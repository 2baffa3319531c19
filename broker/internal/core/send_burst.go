package core

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Burst stores sends that have arrived together under one lock of the log, with one wait for the disk. Each is checked, stored
// and counted as by [Sends.Send]. Like a batch, it is one send in progress. It ignores the limit of workers.
// One goroutine at a time may use it, again and again.
//
// On the wire, a request costs more than its message. A client that sends single messages without waiting for the answers puts
// many requests into one read of the socket. A burst shares the cost of storing among them, through the store's PutEach.
// Unlike in a batch, each send keeps its own queue and its own result.
type Burst struct {
	sends    *Sends
	requests []burstSend
	locks    []byte // those of the topics
	messages []message.Message
	outcomes []change.Outcome
}

type burstSend struct {
	SendRequest
	host       message.Host
	lacksSlave bool
	err        error
}

// NewBurst returns an empty burst.
func (c *Core) NewBurst() *Burst { return &Burst{sends: c.Sends} }

// MayJoinBurst reports whether a single message is neither prepared nor a retry, and waits for the disk if the broker does.
func MayJoinBurst(topic string, flag message.SysFlag, p message.Properties) bool {
	wait, _ := p.Get(message.PropertyWait)
	if change.AsksNotToWait(wait, p) || flag.Transaction() != 0 || strings.HasPrefix(topic, names.RetryPrefix) {
		return false
	}
	return !p.Mentions(message.PropertyTransactionPrepared)
}

// Add admits a send that may join a burst. Its body must stay valid until Store.
func (b *Burst) Add(ctx context.Context, who *Caller, s *SendRequest) error {
	if err := b.sends.admit(ctx, who, b.sends.ruleFor(s)); err != nil {
		return err
	}
	s.sender, s.owner = who.account, who.Owner()
	b.requests = append(b.requests, burstSend{SendRequest: *s, host: who.host()})
	return nil
}

// Store stores the added sends in their order, passes the result of each to done, and empties the burst.
func (b *Burst) Store(ticket *sequencer.Ticket, done func(i int, sent Sent, err error)) {
	c, began := b.sends, time.Now()
	b.put(ticket, began)
	took, next := time.Since(began), 0
	for i := range b.requests {
		s, sent := &b.requests[i], Sent{}
		if s.err == nil {
			o := &b.outcomes[next]
			sent, s.err = c.countOne(&s.SendRequest, &b.messages[next], s.QueueID, rocketstore.PutResult(o.Result), o.Err, s.lacksSlave)
			next++
		}
		c.releaseLight(&s.SendRequest, s.err == nil)
		switch {
		case s.err == nil:
			c.traffic.CountPut(took)
		case refusal.KindOf(s.err) == refusal.Busy:
			c.traffic.Busy.Add(1)
		default:
			c.traffic.SendsRefused.Add(1)
		}
		done(i, sent, s.err)
	}
	clear(b.requests)
	clear(b.messages)
	clear(b.outcomes)
	b.requests, b.messages, b.locks = b.requests[:0], b.messages[:0], b.locks[:0]
}

// put checks the sends, and stores those that pass.
func (b *Burst) put(ticket *sequencer.Ticket, now time.Time) {
	if len(b.requests) == 0 {
		return
	}
	c, o, owner := b.sends, b.sends.settings(), b.requests[0].owner
	if err := c.admission.Begin(owner, now, o.MaxSends, o.Stalled); err != nil {
		for i := range b.requests {
			b.requests[i].err = err
		}
		return
	}
	defer c.admission.End(owner)
	ctx := ticket.Await()
	for i := range b.requests {
		b.locks = append(b.locks, lockOf(b.requests[i].Topic))
	}
	slices.Sort(b.locks)
	for _, i := range slices.Compact(b.locks) {
		c.uses[i].RLock()
		defer c.uses[i].RUnlock()
	}
	for i := range b.requests {
		b.requests[i].err = b.check(&b.requests[i])
	}
	b.outcomes = slices.Grow(b.outcomes[:0], len(b.messages))[:len(b.messages)]
	c.parts().PutEach(ctx, b.messages, b.outcomes, true)
}

// check adds the message of a send, unless it is refused.
func (b *Burst) check(s *burstSend) error {
	c := b.sends
	if _, err := c.place(&s.SendRequest); err != nil {
		return err
	}
	m := c.messageOf(&s.SendRequest, s.host)
	s.lacksSlave = c.lacksSlave(&m)
	if _, err := c.complete(&s.SendRequest, &m); err != nil {
		return err
	}
	b.messages = append(b.messages, m)
	return nil
}
