package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// checker implements [rocketstore.Checker]. It sends transaction checks (39) to connected producers, which respond
// with request 37. The store calls it from one goroutine.
type checker struct {
	broker *Broker
	stuck  map[*remoting.Conn]time.Time // connections that blocked a check; no check waits for them until this time
}

// configureChecks routes the store's transaction checks through this broker, unless the options have their own Checker.
func (b *Broker) configureChecks(o *rocketstore.Options) {
	b.noChecks.Store(b.opts.NoTransactionChecks)
	c := &o.Checks
	if c.Checker == nil {
		c.Checker = &checker{b, map[*remoting.Conn]time.Time{}}
		c.CanAsk = b.clients.hasProducer
	}
	if c.MaxAge == 0 {
		c.MaxAge = o.Retention.MaxAge
	}
	enabled := c.Enabled
	c.Enabled = func() bool { return b.ready.Load() && !b.noChecks.Load() && (enabled == nil || enabled()) }
	if c.Slave == nil {
		c.Slave = func() bool { return b.opts.ID != 0 }
	}
}

// SetTransactionChecks turns transaction checks on or off, starting with the next round.
func (b *Broker) SetTransactionChecks(on bool) { b.noChecks.Store(!on) }

// Limits of one check: the producers to try, the wait for a producer that does not read, and the time before waiting
// for that producer again. Waiting delays all other checks.
const (
	maxAsked  = 8
	askWait   = 500 * time.Millisecond
	stuckTime = 10 * time.Second
)

// Check sends the check to one producer of the group. The producers take turns.
func (k *checker) Check(ctx context.Context, r rocketstore.CheckRequest) error {
	topic := sentTo(string(r.Record.Topic), message.Properties(r.Record.Properties))
	producers := k.broker.clients.producersOf(r.Group, maxAsked, func(c *remoting.Conn, accessKey string) bool {
		return k.broker.mayReceiveCheck(c, accessKey, topic)
	})
	if len(producers) == 0 {
		return rocketstore.ErrNoProducer
	}
	req := k.broker.checkRequest(&r)
	now, cancel := context.WithCancel(ctx)
	cancel() // a canceled context still sends if the buffer has room
	for _, c := range producers {
		if c.Oneway(now, req) == nil {
			return nil
		}
	}
	maps.DeleteFunc(k.stuck, func(_ *remoting.Conn, until time.Time) bool { return !time.Now().Before(until) })
	failed := rocketstore.ErrNoProducer
	for _, c := range producers {
		if _, known := k.stuck[c]; known {
			continue
		}
		soon, cancel := context.WithTimeout(ctx, askWait)
		err := c.Oneway(soon, req)
		cancel()
		if err == nil {
			return nil
		}
		failed = fmt.Errorf("%w: %w", failed, err)
		k.stuck[c] = time.Now().Add(stuckTime)
	}
	return failed
}

// checkRequest builds request 39. Older clients ignore the newer fields. A compressed message stays compressed.
func (b *Broker) checkRequest(r *rocketstore.CheckRequest) *remoting.Command {
	req := remoting.NewRequest(remoting.CheckTransactionState,
		remoting.Int("tranStateTableOffset", r.Number), remoting.Int("commitLogOffset", r.PhysicalOffset))
	if id := message.Lookup(r.Record.Properties, message.PropertyUniqueKey); len(id) > 0 {
		req.Fields = append(req.Fields, remoting.String("msgId", string(id)), remoting.String("transactionId", string(id)))
	}
	req.Fields = append(req.Fields, remoting.String("offsetMsgId", message.OffsetID(r.Record.StoreHost, r.PhysicalOffset)))
	if b.rules.ReportsAsV5 {
		req.Fields = append(req.Fields, remoting.String("topic", rocketstore.HalfTopicName), remoting.String("bname", b.opts.Name))
	}
	req.Body = r.Record.AppendTo(make([]byte, 0, r.Record.EncodedSize()))
	return req
}

// endTransaction serves 37. An unknown outcome gets no response.
func (b *Broker) endTransaction(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	end := rocketstore.TransactionEnd{
		ProducerGroup: f.Text("producerGroup"), PreparedOffset: f.Int64("commitLogOffset"), Number: f.Int64("tranStateTableOffset"),
		Unasked: !f.OptBool("fromTransactionCheck"),
	}
	outcome := f.Int32("commitOrRollback")
	if err := f.Err(); err != nil {
		return nil, err
	}
	const commit, rollback = 8, 12
	switch outcome {
	case commit:
		end.Commit = true
	case rollback:
	default:
		return nil, nil
	}
	switch _, err := b.store.EndTransaction(context.WithoutCancel(ctx), end); { // even if the connection closes
	case errors.Is(err, rocketstore.ErrTooLate):
		return req.Refuse(remoting.IllegalOperation, "%v", err), nil
	case errors.Is(err, rocketstore.ErrMessageIllegal): // the transaction stays open, and clients ignore the response
		b.opts.Logger.Warn("commit refused", "group", end.ProducerGroup, "offset", end.PreparedOffset, "err", err)
		return req.Refuse(remoting.MessageIllegal, "%v", err), nil
	case errors.Is(err, rocketstore.ErrAlreadyEnded), errors.Is(err, rocketstore.ErrSyncTimeout): // a repeated commit succeeds
	case err != nil:
		return nil, err
	}
	return req.Reply(remoting.Success), nil
}

// resumeCheck serves 323. It reopens a transaction that was given up, so that its producers are checked again.
func (b *Broker) resumeCheck(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	id := req.Fields.Get("msgId")
	_, offset, err := message.ParseOffsetID(id)
	if err != nil {
		return nil, err
	}
	m, err := b.store.MessageAt(offset)
	if err != nil {
		return nil, err
	}
	text, _ := m.Properties.Get(message.PropertyRealQueueID)
	queue, err := strconv.ParseInt(text, 10, 32)
	if m.Topic != systopic.GiveUp || err != nil {
		return nil, fmt.Errorf("message %s is not an abandoned transaction: want the offset id of a message in %s", id, systopic.GiveUp)
	}
	m.Topic, m.QueueID, m.SysFlag = sentTo(m.Topic, m.Properties), int32(queue), m.SysFlag.WithTransaction(message.FlagPrepared)
	m.Properties = m.Properties.Delete(message.PropertyTransactionCheckTimes).Delete(message.PropertyPreparedQueueOffset)
	if _, err := b.store.Put(ctx, m); err != nil {
		return nil, err
	}
	b.audit(c, req, "transaction reopened", "topic", m.Topic, "offset", offset)
	return req.Reply(remoting.Success), nil
}
