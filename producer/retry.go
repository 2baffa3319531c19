package producer

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
)

// isNetwork says whether a broker was not reached or did not answer.
func isNetwork(err error) bool {
	return errors.Is(err, ErrConnect) || errors.Is(err, ErrNotSent) || errors.Is(err, ErrTimeout) || errors.Is(err, ErrDisconnected)
}

// leastShare is the part of the budget that a further try needs. One that begins with less would only store the message once more.
const leastShare = 20

// hasTry reports whether the number of tries and the time allow another one.
func (s *send) hasTry() bool {
	return s.tries < s.limit && s.budget.Err() == nil && time.Until(s.budget.deadline) >= s.budget.deadline.Sub(s.began)/leastShare
}

// mayRepeat says whether a try that had no answer is followed by another. A broker without a known address counts as one that was not
// reached.
func (s *send) mayRepeat(err error) bool {
	return s.mode != Oneway && (isNetwork(err) || errors.Is(err, client.ErrNoBroker) && s.mode == Sync) && s.hasTry()
}

// noteAnswer remembers how fast a broker answered.
func (p *Producer) noteAnswer(broker string, took time.Duration) {
	p.hung.answered(broker)
	if p.latencies != nil {
		p.latencies.note(broker, took)
	}
}

// noteFailure remembers that a broker was not reached or did not answer for some time. A caller's context that leaves little time says nothing
// about the broker.
func (p *Producer) noteFailure(broker string, err error, took time.Duration) {
	if p.latencies != nil {
		p.latencies.note(broker, errorLatency)
	}
	switch {
	case took >= p.opts.SendTimeout/hungShare, p.opts.TryTimeout > 0 && took >= p.opts.TryTimeout/2:
		p.hung.note(broker, hungPause)
	case errors.Is(err, ErrConnect):
		p.hung.note(broker, refusedPause)
	}
}

// address is that of a broker. When it is not known, the route is looked up again: the broker may be back.
func (s *send) address(broker string) (string, error) {
	addr, err := s.p.client.Master(broker)
	if err == nil || s.quick {
		return addr, err
	}
	ctx, cancel := s.lookUp()
	defer cancel()
	if _, lookErr := s.p.client.Refresh(ctx, s.prepared.topic); lookErr != nil {
		return "", err
	}
	return s.p.client.Master(broker)
}

// lookUp is the context of a look-up after a failure. Another try must have time left when name servers hang.
func (s *send) lookUp() (context.Context, context.CancelFunc) {
	const part = 4
	return context.WithTimeout(&s.budget, time.Until(s.budget.deadline)/part)
}

// follow reports whether the broker of a try that could not connect has another address now. The try does not count then: the message was not
// sent.
func (s *send) follow(addr string, err error) bool {
	if !errors.Is(err, ErrConnect) || s.budget.Err() != nil {
		return false
	}
	ctx, cancel := s.lookUp()
	defer cancel()
	if !s.p.client.Moved(ctx, s.prepared.topic, s.last, addr) {
		return false
	}
	s.undo()
	return true
}

// timeFor is how long the try that begins now may take: half of what is left while another broker can be tried after it, else all of it.
func (s *send) timeFor(now time.Time) time.Duration {
	left := s.budget.deadline.Sub(now)
	if most := s.p.opts.TryTimeout; most > 0 {
		return min(left, most)
	}
	if s.hasOther() {
		return left / 2
	}
	return left
}

// hasOther reports whether a further try can go to a broker that was not tried.
func (s *send) hasOther() bool {
	if s.tries >= s.limit || s.target.fixed() {
		return false
	}
	r := s.p.client.Cached(s.prepared.topic)
	return r != nil && untried(r.Write, s.brokers) != ""
}

// meet waits for the broker's answer to a first heartbeat. It reports false when there was none and another broker can be tried: what is not sent
// to a broker that hangs is not stored twice.
func (s *send) meet(addr string) bool {
	if s.p.client.Met(addr) {
		return true
	}
	s.p.client.Meet(&s.share, addr, s.p.opts.SendTimeout/4)
	if s.p.client.Version(addr) != 0 || !s.hasOther() {
		return true
	}
	s.p.hung.note(s.last, hungPause)
	return false
}
