package core

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Burst serves requests that have arrived together on one goroutine, with one wait for the disk. Each is admitted, stored and counted
// as if it were alone, and keeps its own result. One goroutine at a time may use a burst, again and again.
//
// On the wire, a request costs more than its message. A client that does not wait for its answers puts many requests into one read of
// the socket. A burst holds sends and ends of transactions, or else acknowledgements of one group for one topic.
//
// # Invariants
//
//   - No result is passed on before the wait for the disk. If that fails, so does each request that rests on it.
//   - Sends enter the log in their order. Ends go first, because a send may have to wait for the room that they free.
//   - A member of a broker group waits for the others in each write. So its bursts hold only what one write can store.
type Burst struct {
	core    *Core
	results []BurstResult // in the order of the calls that have added them
	sends   burstSends
	ends    []burstEnd
	acks    burstAcks
}

// BurstResult is the result of one request.
type BurstResult struct {
	Sent Sent // only for a send
	Err  error
}

type burstEnd struct {
	EndRequest
	place int // in the results
}

type burstAcks struct {
	by       Caller // the first one
	of       pop.Key
	receipts []Receipt
	places   []int
}

// NewBurst returns an empty burst.
func (c *Core) NewBurst() *Burst { return &Burst{core: c, sends: burstSends{Sends: c.Sends}} }

// SendJoinsBurst reports whether a burst takes a send. It takes no retry, and nothing that asks not to wait for the disk.
func (c *Core) SendJoinsBurst(topic string, flag message.SysFlag, p message.Properties, isBatch bool) bool {
	wait, _ := p.Get(message.PropertyWait)
	if change.AsksNotToWait(wait, p) || strings.HasPrefix(topic, names.RetryPrefix) {
		return false
	}
	return c.member == nil || !needsOwnWrite(flag, p, isBatch)
}

// EndsJoinBursts reports whether a burst takes the ends of transactions.
func (c *Core) EndsJoinBursts() bool { return c.member == nil }

// AddSend admits a send for [Sends.Send]. Its body must stay valid until Serve.
func (b *Burst) AddSend(ctx context.Context, who *Caller, s *SendRequest) error {
	if err := b.core.admit(ctx, who, b.sends.ruleFor(s)); err != nil {
		return err
	}
	b.sends.add(who, s, b.nextPlace())
	return nil
}

// AddEnd admits a request for [Transactions.End]. One whose outcome is unknown gets no result.
func (b *Burst) AddEnd(ctx context.Context, who *Caller, end EndRequest) error {
	if err := b.core.Transactions.admitEnd(ctx, who, &end); err != nil || end.Unknown {
		return err
	}
	b.ends = append(b.ends, burstEnd{end, b.nextPlace()})
	return nil
}

// AddAck admits a receipt for [Pops.Ack].
func (b *Burst) AddAck(ctx context.Context, who *Caller, group, topic string, r Receipt) error {
	if err := b.core.Pops.admitReceipts(ctx, who, group, topic, r); err != nil {
		return err
	}
	a, k := &b.acks, pop.Key{Topic: topic, Group: group}
	if len(a.receipts) == 0 {
		a.by, a.of = *who, k
	}
	if k != a.of {
		return errors.New("a burst has acknowledgements for only one group and topic")
	}
	a.receipts, a.places = append(a.receipts, r), append(a.places, b.nextPlace())
	return nil
}

// nextPlace makes room for a result, and returns its position.
func (b *Burst) nextPlace() int {
	b.results = append(b.results, BurstResult{})
	return len(b.results) - 1
}

// Len returns the number of results that Serve will have.
func (b *Burst) Len() int { return len(b.results) }

// Serve carries out the added requests, passes each result to done, and empties the burst. The end of ctx stops only acknowledgements.
func (b *Burst) Serve(ctx context.Context, ticket *sequencer.Ticket, done func(place int, r *BurstResult)) {
	a := &b.acks
	for i, err := range b.core.Pops.ack(ctx, &a.by, a.of, a.receipts) {
		b.results[a.places[i]].Err = err
	}
	b.store(ticket)
	for i := range b.results {
		done(i, &b.results[i])
	}
	clear(b.results)
	clear(b.ends)
	b.results, b.ends = b.results[:0], b.ends[:0]
	*a = burstAcks{receipts: a.receipts[:0], places: a.places[:0]}
}

// store carries out the ends and the sends. All sends count as one in progress, and the limit of workers does not apply.
func (b *Burst) store(ticket *sequencer.Ticket) {
	ctx, store, began := context.Background(), b.core.parts(), time.Now()
	for _, end := range b.ends {
		_, b.results[end.place].Err = store.StartEndTransaction(ctx, transaction.End(end.TransactionEnd))
	}
	how := assembly.Started
	if len(b.ends) == 0 && b.sends.fitOneWrite() {
		how = assembly.Fresh // that write waits itself
	}
	if owner, begun := b.sends.begin(began, b.results); begun {
		defer b.sends.admission.End(owner)
		b.sends.put(ticket.Await(), how, b.results)
	}
	var unsynced error
	if how == assembly.Started {
		ticket.Pass()
		unsynced = store.AwaitStarted(ctx)
	}
	b.sends.finishAll(time.Since(began), unsynced, b.results)
	for _, end := range b.ends {
		err := b.results[end.place].Err
		if transaction.RestsOnLog(err) {
			err = cmp.Or(unsynced, err)
		}
		b.results[end.place].Err = b.core.Transactions.answerEnd(&end.EndRequest, err)
	}
}
