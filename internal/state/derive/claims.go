package derive

import (
	"bytes"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// A claim is a unit that a record asks for in another queue than its own, with INNER_MULTI_QUEUE_OFFSET. Light queues consist of
// claims. RocketMQ 4.9 can also write claims on ordinary queues. A producer may have written the property, so these rules hold:
//
//   - A queue's own record wins over a claim.
//   - A claim on an ordinary queue counts only if it continues the queue's messages. Fillers do not count: a full disk or a
//     crash may have interrupted the gap before a later record.

// IsOwn reports whether a queue is the one to which a record was sent.
func IsOwn(r *commitlog.Record, topic string, queueID int32) bool {
	return r.QueueID == queueID && string(r.Topic) == topic
}

// IsForeignClaim reports whether a placement of a record is a claim on an ordinary queue.
func IsForeignClaim(r *commitlog.Record, p *Placement) bool {
	return !bytes.Equal(r.Topic, p.Topic) && !bytes.HasPrefix(p.Topic, []byte(names.LightQueuePrefix))
}

// Honours reports whether a claim may get its unit. The queue is nil if it does not exist yet.
func Honours(d *Deriver, q *consumequeue.Queue, p Placement) bool {
	if bytes.HasPrefix(p.Topic, []byte(names.LightQueuePrefix)) {
		return true
	}
	followsExpired := p.QueueOffset != 0 && d.Shape().Start > 0 && InRange(p.QueueOffset) // retention may have deleted the earlier claims
	mayBeFirst := p.QueueOffset == 0 || followsExpired
	if q == nil {
		return mayBeFirst
	}
	first, end := q.Bounds()
	if first == end && len(q.Segments()) == 0 {
		return mayBeFirst
	}
	if p.QueueOffset != end || p.Unit.PhysicalOffset < q.MaxPhysical() {
		return false
	}
	after, last, err := ends.LastMessage(q, end)
	if err == nil && !last.Valid() {
		return mayBeFirst
	}
	return err != nil || after == end // MaxPhysical has logged the failure
}

// Reclaim gives a queue's own record its place if claims have taken it, and reports whether they had. The claims after that place
// are false too, so it cuts them from the end of an ordinary queue. isClaim tells the units of claims from the others.
func Reclaim(d *Deriver, q *consumequeue.Queue, p Placement, isClaim func(at int64, u consumequeue.Unit) bool) (bool, error) {
	first, end := q.Bounds()
	cut := end
	if first == end {
		if _, err := q.Get(p.QueueOffset); errors.Is(err, mappedfile.ErrOutOfRange) {
			cut = p.QueueOffset // a claim that is gone has left its empty file
		}
	}
	cutsClaims := !names.IsLight(q.Topic()) || p.QueueOffset < first
	for cutsClaims && cut > p.QueueOffset {
		after, u, err := ends.LastMessage(q, cut)
		messageFollows := u.Valid() && after > p.QueueOffset
		switch {
		case err != nil:
			return false, err
		case messageFollows && isClaim(after-1, u):
			cut = after - 1
			continue
		case cut < end && !messageFollows:
			cut = p.QueueOffset // only fillers lie between
		}
		break
	}
	if cut < end && cut == p.QueueOffset {
		if err := q.TruncateAfter(cut); err != nil {
			return false, err
		}
		return true, d.AppendUnit(q, p.QueueOffset, p.Unit)
	}
	if u, err := q.Get(p.QueueOffset); err == nil && !u.IsFiller() && isClaim(p.QueueOffset, u) {
		return true, q.Set(p.QueueOffset, p.Unit)
	}
	return false, nil
}

// IsClaim reports whether a record has a claim on a queue.
func IsClaim(d *Deriver, r *commitlog.Record, topic string, queueID int32) (claims bool) {
	_ = d.Units(r, func(p Placement) error {
		if p.QueueID == queueID && string(p.Topic) == topic {
			claims = true
		}
		return nil
	})
	return claims && !IsOwn(r, topic, queueID)
}
