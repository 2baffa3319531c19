package core

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/message"
)

// Placed is the result of one message of a spread batch.
type Placed struct {
	QueueOffset int64
	Err         error
}

// spread is the reused memory for storing a spread batch.
type spread struct {
	order    []uint64 // for each message that has passed its checks: the queue id, then 32 bits of its index in the request
	sorted   []message.Message
	outcomes []change.Outcome
	results  []rocketstore.PutResult
}

// putSpread stores each message in its own queue, under one lock and with one sync. A refused message keeps no other out.
func (c *Sends) putSpread(ctx context.Context, s *SendRequest, u *unpacked) (Sent, error) {
	if len(u.messages) > batchbody.MaxSpread {
		return Sent{}, refusal.IllegalMessage.Errorf("a batch for many queues has more than %d messages", batchbody.MaxSpread)
	}
	sent, w := Sent{Each: make([]Placed, len(u.messages))}, &u.spread
	w.order, w.sorted = w.order[:0], w.sorted[:0]
	for i := range u.messages {
		m := &u.messages[i]
		err := s.checkQueue(m.QueueID)
		if err == nil {
			err = c.checkKey(m)
		}
		if err == nil {
			err = c.checkPriority(s, m)
		}
		if err == nil {
			m.Properties, err = c.placeLight(s, m.Properties)
		}
		sent.Each[i].Err = err
		if err == nil {
			w.order = append(w.order, uint64(m.QueueID)<<32|uint64(i))
		}
	}
	slices.Sort(w.order) // dispatch and pulls are faster if a queue's records lie together
	for _, key := range w.order {
		w.sorted = append(w.sorted, u.messages[uint32(key)])
	}
	w.outcomes = append(w.outcomes[:0], make([]change.Outcome, len(w.sorted))...)
	c.parts().PutEach(ctx, w.sorted, w.outcomes, s.manner|assembly.Undelayed)
	c.countSpread(s.Topic, w, &sent)
	clear(w.sorted)
	return sent, nil
}

// countSpread turns the outcomes of the puts into those of the sends, and counts the messages.
func (c *Sends) countSpread(topic string, w *spread, sent *Sent) {
	w.results = append(w.results[:0], make([]rocketstore.PutResult, len(sent.Each))...)
	bodies := 0
	for n, key := range w.order {
		i, o, m := uint32(key), &w.outcomes[n], &w.sorted[n]
		durability, err := outcome(o.Err, c.lacksSlave(m))
		sent.Each[i] = (Placed{o.QueueOffset, err})
		if err == nil {
			w.results[i], sent.Durability = rocketstore.PutResult(o.Result), max(sent.Durability, durability)
			bodies += len(m.Body)
		}
	}
	stored := slices.DeleteFunc(w.results, func(r rocketstore.PutResult) bool { return r.Size == 0 })
	c.traffic.SendsRefused.Add(int64(len(sent.Each) - len(stored)))
	if len(stored) > 0 {
		var records int64
		sent.IDs, records = joinIDs(stored)
		c.traffic.CountSent(topic, int64(len(stored)), bodies, records)
	}
}
