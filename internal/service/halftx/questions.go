package halftx

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/message"
)

// A question names the offsets of a new copy. After a power cut, another half message could get those offsets, and the answer
// would end the wrong transaction. So a round stores some copies, waits for their sync, and only then asks.

// question is a check whose copy is stored.
type question struct {
	half   halves.Half // before the copy
	copied *message.Message
	at     change.Result
}

// questions are those that share the next sync.
type questions struct {
	list  []question
	bytes int // of their bodies
}

// The limits bound the memory, and the checks that a crash counts without having sent them.
const (
	maxQuestions     = 64
	maxQuestionBytes = 4 << 20
)

func (q *questions) add(next question) {
	q.list = append(q.list, next)
	q.bytes += len(next.copied.Body)
}

func (q *questions) isFull() bool { return len(q.list) >= maxQuestions || q.bytes >= maxQuestionBytes }

func (q *questions) reset() {
	clear(q.list)
	q.list, q.bytes = q.list[:0], 0
}

// askAll sends the waiting questions once their copies are durable. One that is not sent does not count as a check.
func (r *rounds) askAll(ctx context.Context, run *transaction.CheckRun) error {
	if len(r.questions.list) == 0 {
		return nil
	}
	defer r.questions.reset()
	unsynced := r.store.AwaitSync(ctx, service.AllChanges)
	failure := unsynced
	for i := range r.questions.list {
		q := &r.questions.list[i]
		if _, isOpen := r.engine.set.find(q.half); !isOpen {
			continue
		}
		sent := false
		if unsynced == nil && ctx.Err() == nil {
			sent = r.Ask(ctx, run, q.request())
		}
		if err := r.countCheck(ctx, run, q, sent); service.AffectsOneMessage(err) {
			r.countFailure(run, &q.half, err)
		} else {
			failure = cmp.Or(failure, err)
		}
	}
	return failure
}

// countCheck corrects the transaction's number of checks, if its newest record does not show what has become of the question.
func (r *rounds) countCheck(ctx context.Context, run *transaction.CheckRun, q *question, sent bool) (err error) {
	switch inPlace := q.at.QueueOffset == q.half.Number; {
	case sent && inPlace:
		r.engine.set.recount(q.half.Number, q.half.Checks+1, false)
	case !sent && !inPlace:
		copied := q.half
		copied.Number, copied.PhysicalOffset, copied.First = q.at.QueueOffset, q.at.PhysicalOffset, q.half.Original()
		_, _, err = r.storeCopy(ctx, run, &copied, halfUnsent)
	}
	return err
}

// request returns the question as its producer gets it: with the real topic and queue.
func (q *question) request() transaction.CheckRequest {
	copied, res := q.copied, q.at
	topic, id, ok := derive.RealQueue(copied.Properties)
	if !ok {
		topic, id = copied.Topic, copied.QueueID
	}
	group, _ := copied.Properties.Get(message.PropertyProducerGroup)
	rec := commitlog.Record{
		Magic: commitlog.MagicV1, BodyCRC: message.CRC(copied.Body), QueueID: id, Flag: copied.Flag, QueueOffset: res.QueueOffset,
		PhysicalOffset: res.PhysicalOffset, SysFlag: copied.SysFlag, BornTimestamp: copied.BornTimestamp, BornHost: copied.BornHost,
		StoreTimestamp: res.StoreTimestamp, StoreHost: copied.StoreHost, ReconsumeTimes: copied.ReconsumeTimes,
		Body: copied.Body, Topic: []byte(topic), Properties: []byte(copied.Properties),
	}
	if len(topic) > 127 {
		rec.Magic = commitlog.MagicV2
	}
	rec.Size = int32(rec.EncodedSize())
	return transaction.CheckRequest{
		Group: group, GroupHash: q.half.GroupHash, Number: res.QueueOffset, PhysicalOffset: res.PhysicalOffset, Size: int32(res.Size), Record: &rec,
	}
}
