package producer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// load is the sends that travel in one request. The lock of the lane's topic guards the riders' send, and live. Nothing else
// changes after seal.
type load struct {
	lane   *lane
	riders []rider
	live   int    // riders that still wait for their outcome
	body   []byte // the riders' messages, as the body of a batch
	open   bool   // further sends may join
	full   bool   // a send has found no room, or the load has waited for a proof
	lent   bool   // body is a part of another load's

	proves bool   // the next load needs the answer as its proof
	epoch  uint32 // of the proof, when the load left

	async           bool      // true for any rider
	checks          checks    // of all riders
	born            int64     // the latest of the riders
	began, deadline time.Time // the latest of the riders
	rpc             remoting.Pending
	ready           []task              // see answer
	outcomes        []batchbody.Outcome // of a spread batch
}

// rider is one try in a load.
type rider struct {
	send           *send // nil once the try has ended
	to             receiver
	prepared       *prepared
	from           int // where its message starts in the body
	born           int64
	deadline       time.Time
	queueID        int32
	mode           Mode
	short, gathers bool
}

// seat is the place of a send in a load. The zero value is none.
type seat struct {
	load  *load
	index int
}

func (p *Producer) newLoad(l *lane, open bool) *load {
	d, ok := p.loads.Get().(*load)
	if !ok {
		d = new(load)
	}
	d.lane, d.open, d.full, d.rpc.Owner = l, open, false, p
	return d
}

// recycle keeps the memory of a load whose riders have their outcomes.
func (d *load) recycle() {
	p := d.lane.topic.p
	if d.lent || cap(d.body) > 2*maxBatchBytes {
		return
	}
	clear(d.riders)
	clear(d.ready)
	d.ready = d.ready[:0]
	d.lane, d.riders, d.body, d.async, d.checks, d.born = nil, d.riders[:0], d.body[:0], false, 0, 0
	d.began, d.deadline = time.Time{}, time.Time{}
	p.loads.Put(d)
}

// admit reports whether a send may join, and records whether the load is full. A batch has one WAIT and one born time.
func (d *load) admit(s *send, limit int) bool {
	if !d.open {
		return false
	}
	d.full = !d.lane.fits(len(d.riders)+1, len(d.body)+s.prepared.itemSize(), limit)
	if d.full {
		return false
	}
	sameWait := d.riders[0].prepared.noWait == s.prepared.noWait
	bornFits := !s.p.opts.KeepBorn || d.born == s.born
	return sameWait && bornFits
}

func (d *load) add(s *send, to receiver) {
	r := s.prepared
	d.seat(rider{s, to, r, len(d.body), s.born, s.share.deadline, s.queueFor.QueueID, s.mode, s.short, r.gathers})
	if s.began.After(d.began) {
		d.began = s.began
	}
	item := batchbody.Item{Flag: r.flag, Body: r.body, Properties: r.inBatch}
	if d.lane.isShared() {
		item.QueueID = s.queueFor.QueueID
	}
	d.body = item.AppendTo(d.body)
}

func (d *load) seat(r rider) {
	r.send.seat = seat{d, len(d.riders)}
	d.riders = append(d.riders, r)
	d.live++
	d.async, d.checks, d.born = d.async || r.mode == Async, d.checks|r.prepared.checks, max(d.born, r.born)
	if r.deadline.After(d.deadline) {
		d.deadline = r.deadline
	}
}

// release ends the link between a rider and its send.
func (d *load) release(i int) {
	r := &d.riders[i]
	r.send.seat = seat{}
	r.send, r.to = nil, nil
	d.live--
}

func (d *load) item(r *rider) []byte { return d.body[r.from : r.from+r.prepared.itemSize()] }

// single moves a rider to a new load.
func (d *load) single(i int) *load {
	r := d.riders[i]
	one := &load{lane: d.lane, body: d.item(&r), lent: true}
	one.rpc.Owner, r.from = d.rpc.Owner, 0
	d.release(i)
	one.seat(r)
	return one
}

// seal closes the load, and drops the messages whose sends have ended meanwhile.
func (d *load) seal() {
	d.open = false
	if d.live == len(d.riders) {
		return
	}
	riders, size := d.riders, 0
	d.riders, d.live = d.riders[:0], 0
	for _, r := range riders {
		if r.send != nil {
			item := d.item(&r)
			r.from, size = size, size+copy(d.body[size:], item)
			d.seat(r)
		}
	}
	clear(riders[len(d.riders):])
	d.body = d.body[:size]
}

func (d *load) isBatch() bool { return len(d.riders) > 1 }

// holds reports whether later sends must wait for the answer. The sends of a refused batch must go again before all later ones.
// A synchronous send has no later ones until it returns, and the answer to a spread batch is final.
func (d *load) holds() bool {
	mayBeOvertaken := d.isBatch() && d.async && !d.isSpread()
	return d.proves || mayBeOvertaken
}

// transmit passes the load to the network, and reports whether it is a batch. The load may be recycled before it returns.
func (d *load) transmit() (batch bool) {
	p, addr, batch := d.lane.topic.p, d.lane.topic.addr, d.isBatch()
	ctx := &budget{parent: context.Background(), owner: p.ctx, deadline: d.deadline}
	defer ctx.end()
	req := d.request()
	defer p.releaseRequest(req)
	var err error
	switch {
	case ctx.Err() != nil:
		err = fmt.Errorf("%w: %w", remoting.ErrNotSent, remoting.GivenUp(remoting.SendMessageV2, addr, ctx.Err()))
	case d.riders[0].mode == Oneway:
		d.Answered(nil, p.client.Oneway(ctx, addr, &req.Command))
	case d.async:
		err = p.client.Async(ctx, addr, &req.Command, &d.rpc, d)
	default:
		err = p.client.Begin(ctx, addr, &req.Command, &d.rpc, d)
	}
	if err != nil {
		d.Answered(nil, err)
	} else if p.ctx.Err() != nil { // Shutdown may have aborted the other requests just before this one began
		p.client.Abort(p, context.Canceled)
	}
	return batch
}

func (d *load) request() *request {
	p, first := d.lane.topic.p, &d.riders[0]
	if d.isBatch() {
		all := prepared{topic: first.prepared.topic, body: d.body, properties: waitProperty(!first.prepared.noWait), batch: true}
		req := p.newRequest(&all, d.lane.queue, d.born, true)
		if d.isSpread() {
			req.Code = remoting.SendSpreadBatch
		}
		return req
	}
	q := d.lane.queue
	q.QueueID = first.queueID
	req := p.newRequest(first.prepared, q, first.born, first.short)
	req.Body = d.body[batchbody.BodyAt:][:len(first.prepared.body)]
	return req
}

// Answered implements remoting.Waiter. It gives each rider its outcome, or lets the riders of a refused batch go again singly.
func (d *load) Answered(resp *remoting.Command, err error) {
	l, t := d.lane, d.lane.topic
	t.mu.Lock()
	l.land(d)
	if d.learn(resp, err) {
		l.split(d)
		l.rest()
		t.mu.Unlock()
		return
	}
	for i := range d.riders {
		if r := &d.riders[i]; r.send != nil {
			r.send.seat, r.send = seat{}, nil
		}
	}
	d.live = 0
	l.rest()
	t.mu.Unlock()
	a := (&answer{resp: resp, err: err, at: time.Now(), ready: &d.ready})
	if err == nil && d.isSpread() && isStored(resp) {
		d.deliverSpread(a)
	} else {
		d.deliver(a)
	}
	if len(d.ready) > 0 {
		t.p.callBack(d.ready...)
	}
	d.recycle()
}

// learn tells the topic how the request has ended, and reports whether its riders must go again. The caller holds the topic's lock.
func (d *load) learn(resp *remoting.Command, err error) (again bool) {
	switch t, first := d.lane.topic, &d.riders[0]; {
	case first.mode == Oneway:
	case errors.Is(err, remoting.ErrUnannounced): // transmit has not returned yet, so no later send has left
		t.spreads = false
		t.learn(0, d.epoch, nil)
		return true
	case resp == nil || !first.short || !first.gathers:
		t.learn(0, d.epoch, resp)
	case !d.isBatch():
		t.learn(first.prepared.checks, d.epoch, resp)
	case !d.isSpread():
		return t.learnFromBatch(d, resp)
	}
	return false
}

// deliver passes an answer to the riders that have waited for it.
func (d *load) deliver(a *answer) {
	var ids string
	if d.isBatch() && a.err == nil {
		a.batch, ids = d.result(a.resp)
	}
	for i := range d.riders {
		d.prefetchAfter(i)
		if a.batch != nil {
			a.queueID, a.queueOffset = a.batch.Queue.QueueID, a.batch.QueueOffset+int64(i)
		}
		a.offsetID, ids, _ = strings.Cut(ids, ",")
		if to := d.riders[i].to; to != nil {
			to.receive(a)
		}
	}
}

// prefetchAfter loads the next send while rider i gets its outcome.
func (d *load) prefetchAfter(i int) {
	if i+1 < len(d.riders) {
		prefetchPending(d.riders[i+1].to)
	}
}

// result returns what the riders of a stored batch share, and their offset ids. It returns nil for any other response.
func (d *load) result(resp *remoting.Command) (shared *batchResult, ids string) {
	t := d.lane.topic
	status, stored := statusOf(resp.Code)
	if !stored {
		return nil, ""
	}
	r, err := readResult(resp, status, d.lane.queue, t.addr)
	if err != nil {
		return nil, "" // each send reports it
	}
	if n := strings.Count(r.OffsetID, ",") + 1; n != len(d.riders) {
		t.p.opts.Logger.Warn("bad send response", "topic", d.lane.queue.Topic, "broker", t.addr,
			"err", fmt.Errorf("%d offset ids for %d stored messages, so their results have none", n, len(d.riders)))
		r.OffsetID = ""
	}
	// For a single message, our broker and 5.x answer with the unique id.
	return &batchResult{r, r.TransactionID != "" || t.p.client.Version(t.addr) >= remoting.Version500}, r.OffsetID
}
