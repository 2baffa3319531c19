package producer

import (
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// Up to fewQueues queues of a topic keep their own lanes. Their batches are large anyway, and cheaper than spread ones.
const fewQueues = 8

// isShared reports whether the lane serves all queues of its topic. Its batches are spread: they name a queue for each message,
// and get an outcome for each.
func (l *lane) isShared() bool { return l == l.topic.shared }

func (d *load) isSpread() bool { return d.isBatch() && d.lane.isShared() }

// laneFor returns the lane for a send. A queue changes lanes only when that overtakes no waiting send. The caller holds mu.
func (t *brokerTopic) laneFor(q Queue) *lane {
	own := t.lanes[q.QueueID]
	if own == nil {
		own = t.newLane(q)
		t.lanes[q.QueueID] = own
	}
	if own.diverted {
		own.diverted = t.spreads || !t.shared.isClear()
	} else { // for a negative id, the broker chooses the queue
		own.diverted = t.spreads && len(t.lanes) > fewQueues && q.QueueID >= 0 && own.isClear()
	}
	if own.diverted {
		return t.shared
	}
	return own
}

// deliverSpread gives each rider its own part of the response to a spread batch.
func (d *load) deliverSpread(all *answer) {
	shared, ids, err := d.readSpread(all.resp)
	a := *all
	for i := range d.riders {
		d.prefetchAfter(i)
		r, o := &d.riders[i], &d.outcomes[i]
		switch {
		case err != nil:
			a.resp, a.err = nil, err
		case o.Refusal != nil:
			a.resp = &remoting.Command{Code: int32(o.Refusal.Code), Remark: o.Refusal.Remark}
			if o.Refusal.Follower {
				a.resp.Fields.Set(remoting.FieldFollower, "true")
			}
		default:
			a.resp, a.batch, a.queueID, a.queueOffset = all.resp, shared, r.queueID, o.QueueOffset
			a.offsetID, ids, _ = strings.Cut(ids, ",")
		}
		if r.to != nil {
			r.to.receive(&a)
		}
		a.batch = nil
	}
}

// readSpread decodes a response into d.outcomes. It returns what the stored messages share, and their offset ids.
func (d *load) readSpread(resp *remoting.Command) (shared *batchResult, ids string, err error) {
	addr := d.lane.topic.addr
	d.outcomes = append(d.outcomes[:0], make([]batchbody.Outcome, len(d.riders))...)
	if err := batchbody.DecodeOutcomes(d.outcomes, resp.Body); err != nil {
		return nil, "", fmt.Errorf("%w: broker %s: %w", errResponse, addr, err)
	}
	status, _ := statusOf(resp.Code)
	r, err := readResult(resp, status, d.lane.queue, addr)
	return &batchResult{r, true}, r.OffsetID, err
}
