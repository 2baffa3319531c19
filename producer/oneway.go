package producer

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/message"
)

// Oneway passes a message to the network and never retries it. A nil error does not mean that a broker stored it.
func (p *Producer) Oneway(ctx context.Context, m *message.Message) error {
	return p.oneway(ctx, m, target{})
}

// OnewaySelect is like Oneway, but uses the queue that sel chooses.
func (p *Producer) OnewaySelect(ctx context.Context, m *message.Message, sel Selector, arg any) error {
	return p.oneway(ctx, m, chosenBy(sel, arg))
}

func (p *Producer) oneway(ctx context.Context, m *message.Message, t target) error {
	r, err := p.prepare(m, 0)
	if err != nil {
		return err
	}
	if err := p.enter(); err != nil {
		return err
	}
	defer p.leave()
	var s send
	s.init(ctx, p, m, r, t, Oneway, time.Now())
	defer s.end()
	var addr string
	for again := true; again; again = s.brokerMoved(addr, err) {
		if addr, err = s.next(); err == nil {
			err = s.call(addr).err
		}
	}
	if errors.Is(err, ErrTooManyRequests) {
		p.opts.Logger.Debug("no permit for a oneway send", "topic", r.topic, "err", err)
	} else if isNetwork(err) {
		p.trackFailure(s.last, err, time.Since(s.began))
		p.opts.Logger.Debug("oneway send", "topic", r.topic, "err", err)
	}
	_, err = s.finish(Result{}, err, time.Now())
	return err
}
