package producer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
)

// isNetwork reports whether err means that a broker was unreachable or did not respond.
func isNetwork(err error) bool {
	return errors.Is(err, ErrConnect) || errors.Is(err, remoting.ErrNotSent) || errors.Is(err, ErrTimeout) || errors.Is(err, remoting.ErrClosed)
}

// mayBeStored reports whether a try may have stored the message. addr is empty if the try found no broker.
func (p *Producer) mayBeStored(addr string, resp *remoting.Command, err error) bool {
	if err == nil {
		if isStored(resp) || strings.HasSuffix(resp.Remark, remoting.UnknownOutcome) {
			return true
		}
		return isVague(resp) && !p.client.IsOurs(addr)
	}
	_, refused := errors.AsType[*network.BrokerError](err)
	neverLeft := addr == "" || errors.Is(err, ErrConnect) || errors.Is(err, remoting.ErrNotSent) || errors.Is(err, ErrTooManyRequests)
	return !refused && !neverLeft
}

// isVague reports whether RocketMQ may store a message despite its refusal. DLedger answers a missing quorum or a change
// of leader with a general code, and may commit later. So only the remarks that are known to precede the append are certain.
func isVague(resp *remoting.Command) bool {
	early := []string{
		"[REJECTREQUEST]", "[OVERLOAD]", "_CLEAN_QUEUE]", // flow control
		"size exceeded", "exceeds maxCapacity", "BufferOverflowException", // the encoder
		"AclException", remoting.ErrSignature.Error(), "not permitted: ", // access rules; ours also refuse the heartbeat that tells whose broker it is
		"TopicMessageType", "request queueId", "The specified topic", "timer message", "create mapped file failed",
	}
	generalCode := resp.Code == remoting.SystemError || resp.Code == remoting.SystemBusy
	return generalCode && !slices.ContainsFunc(early, func(text string) bool { return strings.Contains(resp.Remark, text) })
}

// A retry needs at least 1/leastShare of the budget. With less, it would time out and only store a duplicate.
const leastShare = 20

// hasTry reports whether the retry limit and the budget allow another try.
func (s *send) hasTry() bool {
	return s.tries < s.limit && s.budget.Err() == nil && time.Until(s.budget.deadline) >= s.budget.deadline.Sub(s.began)/leastShare
}

// mayRepeat reports whether to retry an unanswered try. A broker without a known address counts as unreachable.
func (s *send) mayRepeat(err error) bool {
	if s.mode == Oneway {
		return false
	}
	noAddress := s.mode == Sync && errors.Is(err, client.ErrNoBroker)
	unreachable := isNetwork(err) || noAddress
	return unreachable && s.hasTry()
}

// trackAnswer remembers how fast a broker answered.
func (p *Producer) trackAnswer(broker string, took time.Duration) {
	p.hung.answered(broker)
	if p.latencies != nil {
		p.latencies.observe(broker, took)
	}
}

// trackFailure records an unreachable or hung broker. A timeout caused by a caller's short deadline does not count as
// hung.
func (p *Producer) trackFailure(broker string, err error, took time.Duration) {
	if p.latencies != nil {
		p.latencies.observe(broker, errorLatency)
	}
	switch {
	case took >= p.opts.SendTimeout/hungShare, p.opts.TryTimeout > 0 && took >= p.opts.TryTimeout/2:
		p.hung.observe(broker, hungPause)
	case errors.Is(err, ErrConnect):
		p.hung.observe(broker, refusedPause)
	}
}

// address returns a broker's address. If it is unknown, address refreshes the route, because the broker may be back.
func (s *send) address(broker string) (string, error) {
	if s.deposed != "" {
		s.awaitSuccessor(broker)
	}
	addr, err := s.p.client.Master(broker)
	if err == nil || s.quick {
		return addr, err
	}
	ctx, cancel := s.lookUpContext()
	defer cancel()
	if _, lookErr := s.p.client.Refresh(ctx, s.prepared.topic); lookErr != nil {
		return "", err
	}
	if !s.hasOther() {
		s.awaitElection(func() bool {
			_, err := s.p.client.Master(broker)
			return err == nil
		})
	}
	return s.p.client.Master(broker)
}

// successorWait is how long a send waits for a new route before it asks a follower again, which may have been elected.
const successorWait = 300 * time.Millisecond

// leaveFollower reports whether to retry a send that a follower has refused. The follower has stored nothing, so the try
// does not count unless another broker can take the message.
func (s *send) leaveFollower(addr string) bool {
	if s.hasOther() {
		s.p.hung.observe(s.last, refusedPause)
		return s.hasTry()
	}
	if s.budget.Err() != nil || time.Until(s.budget.deadline) < 2*successorWait {
		return false
	}
	s.undo()
	s.deposed = addr
	return true
}

// awaitSuccessor waits until the route no longer names the follower that refused the last try as the master.
func (s *send) awaitSuccessor(broker string) {
	ctx, cancel := context.WithTimeout(&s.budget, successorWait)
	defer cancel()
	s.p.client.AwaitElection(ctx, func() bool { return !s.isMaster(broker, s.deposed) })
	s.deposed = ""
}

func (s *send) isMaster(broker, addr string) bool {
	master, err := s.p.client.Master(broker)
	return err == nil && master == addr
}

// awaitElection waits until elected returns true, and reports whether it did. It waits only if the send may block and a
// broker of the topic has just lost its master.
func (s *send) awaitElection(elected func() bool) bool {
	r := s.p.client.Cached(s.prepared.topic)
	if s.quick || s.mode == Oneway || r == nil || !client.LacksMaster(r) {
		return false
	}
	return s.p.client.AwaitElection(&s.budget, elected)
}

// lookUpContext limits a route lookup after a failure, so that hung name servers leave time for another try.
func (s *send) lookUpContext() (context.Context, context.CancelFunc) {
	const part = 4
	return context.WithTimeout(&s.budget, time.Until(s.budget.deadline)/part)
}

// brokerMoved reports whether a broker that refused the connection has a new address. If so, the try does not count.
func (s *send) brokerMoved(addr string, err error) bool {
	if !errors.Is(err, ErrConnect) || s.budget.Err() != nil {
		return false
	}
	ctx, cancel := s.lookUpContext()
	defer cancel()
	if !s.p.client.Moved(ctx, s.prepared.topic, s.last, addr) && !s.lostLead(addr) {
		return false
	}
	s.undo()
	return true
}

// lostLead reports whether the broker of the last try is still known, but addr is no longer its master.
func (s *send) lostLead(addr string) bool {
	_, _, err := s.p.client.Broker(s.last, 0)
	return addr != "" && err == nil && !s.isMaster(s.last, addr)
}

// timeFor returns the timeout of the next try; see Options.TryTimeout.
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
	r := s.cached
	if !s.quick {
		r = s.p.client.Cached(s.prepared.topic)
	}
	return r != nil && untried(r.OnePerBroker, s.brokers) != ""
}

// handshake waits for the broker's first heartbeat response. It returns false if none arrives and another broker is
// available. Skipping a hung broker avoids storing the message twice.
func (s *send) handshake(addr string) bool {
	if s.p.client.Met(addr) {
		return true
	}
	s.p.client.Meet(&s.share, addr, s.p.opts.SendTimeout/4)
	if s.p.client.Version(addr) != 0 || !s.hasOther() {
		return true
	}
	s.p.hung.observe(s.last, hungPause)
	return false
}
