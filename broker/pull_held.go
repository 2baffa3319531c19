package broker

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/filter"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// heldPull is a pull that waits for a message.
type heldPull struct {
	offset int64
	filter filter.Codes
	weight int64         // how many pulls it counts as
	wake   chan struct{} // holds a token when a message has arrived
}

// A held pull counts once more for every tagsPerPull tags.
const tagsPerPull = 64

// held holds the waiting pulls by queue. The store's dispatcher wakes them.
type held struct {
	limit int64
	count atomic.Int64
	mu    sync.Mutex
	pulls map[string]map[int32]map[*heldPull]struct{}
}

func newHeld(limit int64) *held {
	return &held{limit: limit, pulls: map[string]map[int32]map[*heldPull]struct{}{}}
}

// add parks a pull. It returns nil if too many are waiting.
func (h *held) add(p *pullRequest) *heldPull {
	x := &heldPull{offset: p.offset, filter: p.filter, weight: 1 + int64(len(p.filter)/tagsPerPull), wake: make(chan struct{}, 1)}
	if h.count.Add(x.weight) > h.limit {
		h.count.Add(-x.weight)
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	queues := h.pulls[p.topic]
	if queues == nil {
		queues = map[int32]map[*heldPull]struct{}{}
		h.pulls[p.topic] = queues
	}
	if queues[p.queueID] == nil {
		queues[p.queueID] = map[*heldPull]struct{}{}
	}
	queues[p.queueID][x] = struct{}{}
	return x
}

func (h *held) remove(p *pullRequest, x *heldPull) {
	h.count.Add(-x.weight)
	h.mu.Lock()
	defer h.mu.Unlock()
	queues := h.pulls[p.topic]
	delete(queues[p.queueID], x)
	if len(queues[p.queueID]) == 0 {
		delete(queues, p.queueID)
	}
	if len(queues) == 0 {
		delete(h.pulls, p.topic)
	}
}

// queued is called by the store for each message that can be read now. It never blocks.
func (h *held) queued(u rocketstore.QueuedUnit) {
	if h.count.Load() == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for x := range h.pulls[string(u.Topic)][u.QueueID] {
		if u.QueueOffset < x.offset || !x.filter.Matches(u.TagsCode) {
			continue
		}
		select {
		case x.wake <- struct{}{}:
		default:
		}
	}
}

// hold parks a pull that found nothing, until a matching message arrives or the pull times out. The pull gets no
// response if its connection closes or the broker stops.
func (b *Broker) hold(ctx context.Context, c *remoting.Conn, req *remoting.Command, p *pullRequest) (*remoting.Command, error) {
	p.group, p.topic = strings.Clone(p.group), strings.Clone(p.topic)
	x := b.held.add(p)
	if x == nil {
		b.counters.busy.Add(1)
		return req.Refuse(remoting.SystemBusy, "[OVERLOAD]more than %d pulls are waiting", b.opts.MaxHeld), nil
	}
	// Read again: a message that arrived before the pull was parked did not wake it.
	p.rechecking = true
	resp, err := b.answerPull(ctx, c, req, p)
	p.rechecking = false
	if err != nil || resp == nil || resp.Code != remoting.PullNotFound {
		b.held.remove(p, x)
		return resp, err
	}
	// Drop the header fields, which may be large.
	req = &remoting.Command{Code: req.Code, Version: req.Version, Opaque: req.Opaque, Flag: req.Flag, Codec: req.Codec}
	b.tasks.Go(func() {
		if b.await(c, x, p.wait) {
			b.held.remove(p, x)
			b.answerHeld(c, req, p)
			return
		}
		b.held.remove(p, x)
	})
	return nil, nil
}

// await blocks until the pull ends, and reports whether it needs a response.
func (b *Broker) await(c *remoting.Conn, x *heldPull, wait time.Duration) bool {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-x.wake:
	case <-timer.C:
	case <-c.Done():
		return false
	case <-b.ctx.Done():
		return false
	}
	return true
}

func (b *Broker) answerHeld(c *remoting.Conn, req *remoting.Command, p *pullRequest) {
	resp, err := b.answerPull(b.ctx, c, req, p)
	switch {
	case errors.Is(err, context.Canceled), err == nil && resp == nil:
		return
	case err != nil:
		resp = b.refuse(c, req, err)
	case isRefusal(req, resp):
		b.noteRefusal(c, req, resp)
	}
	if err := c.Respond(b.ctx, req, resp); err != nil && b.ctx.Err() == nil {
		b.opts.Logger.Debug("answer to a held pull dropped", "peer", c.RemoteAddr(), "err", err)
	}
}
