package core

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/message"
)

// checker implements [rocketstore.Checker]. It asks connected producers, which answer by ending the transaction. The store
// calls it from one goroutine.
type checker struct {
	*state
	stuck map[clients.Session]time.Time // sessions that blocked a check; no check waits for them until this time
}

// wireChecks routes the store's transaction checks through this core, unless the options have their own Checker.
func (c *Core) wireChecks(o *rocketstore.Options) {
	k := &o.Checks
	if k.Checker == nil {
		k.Checker, k.CanAsk = &checker{c.state, map[clients.Session]time.Time{}}, c.clients.HasProducer
	}
	enabled := k.Enabled
	k.Enabled = func() bool {
		if !c.ready.Load() || c.noChecks.Load() {
			return false
		}
		return enabled == nil || enabled()
	}
	if k.Slave == nil {
		k.Slave = func() bool { return c.settings().ID != 0 }
	}
}

// SetTransactionChecks turns transaction checks on or off, starting with the next round.
func (c *Core) SetTransactionChecks(on bool) { c.noChecks.Store(!on) }

// Limits of one check: the producers to try, the wait for a producer that does not read, and the time before waiting
// for that producer again. Waiting delays all other checks.
const (
	maxAsked  = 8
	askWait   = 500 * time.Millisecond
	stuckTime = 10 * time.Second
)

// These properties name the producer of a prepared message: its client id, and its account if it needs one. They are set for gRPC
// clients, whose producer group is the topic, so that the other members may be other applications.
const (
	PropertySender        = "_SYS_SENDER"
	PropertySenderAccount = "_SYS_SENDER_ACCOUNT"
)

// Check sends the check to one producer of the group: the sender if possible, or else the others in turn. The check contains
// the message, so the access key of the producer's heartbeat needs the right to send to the topic.
func (k *checker) Check(ctx context.Context, r rocketstore.CheckRequest) error {
	topic := origin.Topic(string(r.Record.Topic), message.Properties(r.Record.Properties))
	id, account := string(message.Lookup(r.Record.Properties, PropertySender)), string(message.Lookup(r.Record.Properties, PropertySenderAccount))
	isSender := func(m clients.Member) bool {
		ofAccount := account == "" || m.Owner.Account == account
		return id != "" && m.ID == id && ofAccount
	}
	producers := k.clients.NextProducers(r.Group, maxAsked, func(m clients.Member) bool { return k.mayGet(m, senderTo(topic)) }, isSender)
	if len(producers) == 0 {
		return rocketstore.ErrNoProducer
	}
	check := &clients.Check{CheckRequest: r}
	if k.dialect.ReportsAsV5 {
		check.Broker = k.settings().Name
	}
	now, cancel := context.WithCancel(ctx)
	cancel() // a canceled context still sends if the buffer has room
	for _, m := range producers {
		if m.Session.CheckTransaction(now, check) == nil {
			return nil
		}
	}
	maps.DeleteFunc(k.stuck, func(_ clients.Session, until time.Time) bool { return !time.Now().Before(until) })
	failed := rocketstore.ErrNoProducer
	for _, m := range producers {
		if _, known := k.stuck[m.Session]; known {
			continue
		}
		soon, cancel := context.WithTimeout(ctx, askWait)
		err := m.Session.CheckTransaction(soon, check)
		cancel()
		if err == nil {
			return nil
		}
		failed = fmt.Errorf("%w: %w", failed, err)
		k.stuck[m.Session] = time.Now().Add(stuckTime)
	}
	return failed
}
