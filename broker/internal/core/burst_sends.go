package core

import (
	"context"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// burstSends are the sends of a [Burst]. Single messages that follow each other share one write, through the store's PutEach.
// Unlike in a batch, each keeps its own queue and its own result.
type burstSends struct {
	*Sends
	requests []burstSend
	locks    []byte // those of the topics

	// These belong to the next shared write.
	sharing  []*burstSend
	messages []message.Message
	outcomes []change.Outcome
}

type burstSend struct {
	SendRequest
	place      int // in the results
	host       message.Host
	writesOwn  bool
	lacksSlave bool
}

// needsOwnWrite reports whether a send is a batch, or may be a prepared message.
func needsOwnWrite(flag message.SysFlag, p message.Properties, isBatch bool) bool {
	return isBatch || flag.Transaction() != 0 || p.Mentions(message.PropertyTransactionPrepared)
}

func (b *burstSends) add(who *Caller, s *SendRequest, place int) {
	s.sender, s.owner = who.account, who.Owner()
	writesOwn := needsOwnWrite(s.SysFlag, s.Properties, s.Batch)
	b.requests = append(b.requests, burstSend{SendRequest: *s, place: place, host: who.host(), writesOwn: writesOwn})
}

// fitOneWrite reports whether all sends can share a write.
func (b *burstSends) fitOneWrite() bool {
	for i := range b.requests {
		if b.requests[i].writesOwn {
			return false
		}
	}
	return true
}

// begin counts the sends as one in progress, unless there are none or the broker is too busy for them.
func (b *burstSends) begin(now time.Time, results []BurstResult) (owner share.Owner, begun bool) {
	if len(b.requests) == 0 {
		return owner, false
	}
	o, owner := b.settings(), b.requests[0].owner
	err := b.admission.Begin(owner, now, o.MaxSends, o.Stalled)
	for i := range b.requests {
		results[b.requests[i].place].Err = err
	}
	return owner, err == nil
}

// put checks the sends, and stores those that pass.
func (b *burstSends) put(ctx context.Context, how assembly.Manner, results []BurstResult) {
	for i := range b.requests {
		b.locks = append(b.locks, lockOf(b.requests[i].Topic))
	}
	slices.Sort(b.locks)
	for _, i := range slices.Compact(b.locks) {
		b.uses[i].RLock()
		defer b.uses[i].RUnlock()
	}
	for i := range b.requests {
		s := &b.requests[i]
		r := &results[s.place]
		if !s.writesOwn {
			r.Err = b.share(s)
			continue
		}
		b.putShared(ctx, how, results)
		s.manner = how
		r.Sent, r.Err = b.sendLocked(ctx, &s.SendRequest, s.host)
	}
	b.putShared(ctx, how, results)
}

// share adds the message of a send to the next shared write, unless it is refused.
func (b *burstSends) share(s *burstSend) error {
	if _, err := b.place(&s.SendRequest); err != nil {
		return err
	}
	m := b.messageOf(&s.SendRequest, s.host)
	s.lacksSlave = b.lacksSlave(&m)
	if _, err := b.complete(&s.SendRequest, &m); err != nil {
		return err
	}
	b.sharing, b.messages = append(b.sharing, s), append(b.messages, m)
	return nil
}

// putShared stores the messages that share has collected.
func (b *burstSends) putShared(ctx context.Context, how assembly.Manner, results []BurstResult) {
	if len(b.messages) == 0 {
		return
	}
	b.outcomes = slices.Grow(b.outcomes[:0], len(b.messages))[:len(b.messages)]
	b.parts().PutEach(ctx, b.messages, b.outcomes, how)
	for i, s := range b.sharing {
		o, r := &b.outcomes[i], &results[s.place]
		r.Sent, r.Err = b.countOne(&s.SendRequest, &b.messages[i], s.QueueID, rocketstore.PutResult(o.Result), o.Err, s.lacksSlave)
	}
	clear(b.messages)
	clear(b.outcomes)
	b.sharing, b.messages = b.sharing[:0], b.messages[:0]
}

// finishAll adds the error of the burst's wait for the disk to the results, counts the sends, and forgets them.
func (b *burstSends) finishAll(took time.Duration, unsynced error, results []BurstResult) {
	durability, failure := outcome(unsynced, false)
	for i := range b.requests {
		s := &b.requests[i]
		r := &results[s.place]
		if r.Err == nil {
			r.Sent.Durability, r.Err = max(r.Sent.Durability, durability), failure
		}
		if refusal.KindOf(r.Err) == refusal.Busy {
			b.releaseLight(&s.SendRequest, false)
			b.traffic.Busy.Add(1)
		} else {
			b.finish(&s.SendRequest, took, r.Err)
		}
	}
	clear(b.requests)
	b.requests, b.locks = b.requests[:0], b.locks[:0]
}
