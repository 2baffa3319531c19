package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// TransactionState is the outcome of a local transaction.
type TransactionState int32

// The states have the same values as on the wire.
const (
	// Unknown leaves the message prepared; the broker asks again.
	Unknown TransactionState = 0
	// Commit lets consumers see the message.
	Commit TransactionState = 8
	// Rollback discards the message.
	Rollback TransactionState = 12
)

// String returns RocketMQ's name for the state.
func (s TransactionState) String() string {
	switch s {
	case Commit:
		return "COMMIT_MESSAGE"
	case Rollback:
		return "ROLLBACK_MESSAGE"
	}
	return "UNKNOW"
}

// TransactionListener decides transactions. An error, a panic or an invalid state counts as [Unknown]. The error text is
// sent to the broker.
type TransactionListener interface {
	// Execute runs the local transaction for a prepared message. result holds the unique id, and arg comes from the sender.
	Execute(ctx context.Context, m *message.Message, result Result, arg any) (TransactionState, error)
	// Check returns the outcome of a message's local transaction, which an earlier process may have run. The broker repeats
	// the check while the outcome is Unknown.
	Check(ctx context.Context, m *message.Received) (TransactionState, error)
}

// TransactionResult describes a transactional send.
type TransactionResult struct {
	Result
	// State is the outcome sent to the broker.
	State TransactionState
	// Err is the local transaction's error.
	Err error
}

// SendInTransaction stores a message hidden from consumers, calls Options.Listener.Execute and sends the outcome to the
// broker. If the outcome is lost, the broker checks later. The message's delay level is ignored. Once Execute has run, the
// outcome is sent even if ctx has ended.
//
// SendInTransaction returns the errors of [Producer.Send], or [ErrNoListener]. After any error, Execute has not run, and the
// caller may repeat the call. That includes [ErrUnconfirmed]: a crash could lose the prepared message, so it is rolled back.
func (p *Producer) SendInTransaction(ctx context.Context, m *message.Message, arg any) (TransactionResult, error) {
	if p.opts.Listener == nil {
		return TransactionResult{}, ErrNoListener
	}
	r, err := p.prepare(m, message.FlagPrepared, message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, p.group)
	if err != nil {
		return TransactionResult{}, err
	}
	p.locals.Add(1)
	defer p.subtract(&p.locals, 1)
	var t TransactionResult
	t.Result, err = p.sendAndWait(ctx, m, r, target{})
	if err != nil && !errors.Is(err, ErrUnconfirmed) {
		return TransactionResult{}, err
	}
	t.TransactionID = cmp.Or(t.TransactionID, t.MessageID)
	if err != nil {
		t.State = Rollback
		err = fmt.Errorf("%w; the transaction is rolled back, and its local part has not run", err)
	} else {
		t.State, t.Err = p.callListener(func() (TransactionState, error) { return p.opts.Listener.Execute(ctx, m, t.Result, arg) })
	}
	if err := p.endTransaction(ctx, m, r, &t); err != nil {
		p.opts.Logger.Warn("transaction outcome not sent", "id", t.MessageID, "state", t.State, "err", err) // the broker checks later
	}
	return t, err
}

// callListener maps errors, panics and invalid states to Unknown.
func (p *Producer) callListener(ask func() (TransactionState, error)) (state TransactionState, err error) {
	defer func() {
		if v := recover(); v != nil {
			state, err = Unknown, fmt.Errorf("panic: %v", v)
			p.opts.Logger.Error("transaction listener", "err", err)
		}
	}()
	state, err = ask()
	if err != nil {
		return Unknown, err
	}
	if state != Commit && state != Rollback {
		return Unknown, nil
	}
	return state, nil
}

// endTransaction sends the outcome to the broker that holds the prepared message.
func (p *Producer) endTransaction(ctx context.Context, m *message.Message, r *prepared, t *TransactionResult) error {
	_, offset, err := message.ParseOffsetID(t.OffsetID)
	if err != nil {
		return err
	}
	addr, err := p.client.Master(t.Queue.BrokerName)
	if err != nil {
		return err
	}
	fields := remoting.Fields{
		remoting.String("producerGroup", p.group), remoting.Int("tranStateTableOffset", t.QueueOffset),
		remoting.Int("commitLogOffset", offset), remoting.Int("commitOrRollback", int64(t.State)),
		remoting.Bool("fromTransactionCheck", false), remoting.String("msgId", t.MessageID),
		remoting.String("bname", t.Queue.BrokerName),
	}
	if t.TransactionID != t.MessageID { // the broker assigned its own id
		fields = append(fields, remoting.String("transactionId", t.TransactionID))
	}
	req := remoting.NewRequest(remoting.EndTransaction, fields...)
	if t.Err != nil {
		req.Remark = "executeLocalTransactionBranch exception: " + t.Err.Error()
	}
	p.traceEnd(m, t.State, trace.Record{Topic: r.topic, MessageID: t.MessageID, StoreHost: addr, TransactionID: t.TransactionID})
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.opts.SendTimeout) // even if the caller has cancelled
	defer cancel()
	return p.client.Oneway(ctx, addr, req)
}

// CheckTransaction implements client.Producer. It queues a call to the listener's Check method.
func (p member) CheckTransaction(addr string, req *remoting.Command, m *message.Received) {
	p.stats.checks.Add(1)
	work := func() {
		if p.state.Load() == running {
			p.answerCheck(addr, req, m)
		}
	}
	if rest := p.checks.submit(taskFunc(work)); len(rest) > 0 {
		p.opts.Logger.Warn("transaction check dropped", "id", m.ID(), "limit", p.opts.CheckQueue) // the broker asks again
	}
}

func (p *Producer) answerCheck(addr string, req *remoting.Command, m *message.Received) {
	m.Topic = p.client.Namespace().Unwrap(m.Topic)
	state, err := p.callListener(func() (TransactionState, error) {
		if p.opts.Listener == nil {
			return Unknown, ErrNoListener
		}
		return p.opts.Listener.Check(p.ctx, m)
	})
	if err != nil {
		p.opts.Logger.Warn("transaction check failed", "id", m.ID(), "err", err)
	}
	f := req.Fields.Reader()
	answer := remoting.NewRequest(remoting.EndTransaction,
		remoting.String("producerGroup", p.group), remoting.Int("tranStateTableOffset", f.Int64("tranStateTableOffset")),
		remoting.Int("commitLogOffset", f.Int64("commitLogOffset")), remoting.Int("commitOrRollback", int64(state)),
		remoting.Bool("fromTransactionCheck", true), remoting.String("msgId", m.ID()))
	if f.Err() != nil {
		p.opts.Logger.Warn("transaction check failed", "id", m.ID(), "err", f.Err())
		return
	}
	for _, name := range []string{"transactionId", "bname"} {
		if value, ok := req.Fields.Lookup(name); ok {
			answer.Fields = append(answer.Fields, remoting.String(name, value))
		}
	}
	if err != nil {
		answer.Remark = "checkLocalTransactionState Exception: " + err.Error()
	}
	p.traceEnd(&m.Message, state, trace.Record{
		Topic: m.Topic, MessageID: m.ID(), StoreHost: addr, TransactionID: req.Fields.Get("transactionId"), FromCheck: true,
	})
	ctx, cancel := context.WithTimeout(p.ctx, 3*time.Second)
	defer cancel()
	if err := p.client.Oneway(ctx, addr, answer); err != nil {
		p.opts.Logger.Warn("answer to a check not sent", "id", m.ID(), "err", err)
	}
}
