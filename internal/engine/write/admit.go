package write

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/message"
)

// This file says what each write costs. The comment in size.go has the rule.

// derivedCost estimates the bytes that a record takes in its queue and in the index.
const derivedCost = 64

// AwaitRoom admits a change ahead of its Apply, with some bytes that it has yet to get. The caller passes the claim to
// [SizeWatch.Release] once it has written. Without a change, it only waits until a put would go on.
func (w *Writer) AwaitRoom(ctx context.Context, c *change.Change, more int64) (claim int64, err error) {
	l := w.Size.limits.Load()
	if !l.hasStop() {
		w.Size.keepUp(ctx, l, true)
		return 0, nil
	}
	if c == nil {
		return 0, w.Size.claim(ctx, request{})
	}
	claim, err = w.claimFor(ctx, c, more)
	c.Admitted = err == nil
	return claim, err
}

// admit lets a change pass the limits on size, and returns its claim.
func (w *Writer) admit(ctx context.Context, c *change.Change) (claim int64, err error) {
	l := w.Size.limits.Load()
	if !l.hasStop() {
		w.Size.keepUp(ctx, l, !c.Urgent && !c.Admitted)
		return 0, nil
	}
	files, jobs := c.EmptyQueues()*l.QueueCost, l.jobCost(c)
	if adds := c.Reserve == reserve.None && !c.Admitted && len(c.Runs) > 0; adds {
		claim, err = w.claimFor(ctx, c, w.Size.fromLog(l, files)+min(jobs, w.Size.owing(jobs)))
	} else {
		w.Size.Doubt()
		w.Size.keepUp(ctx, l, false)
	}
	if err == nil {
		w.charge(files)
		w.Size.owe(jobs)
	}
	return claim, err
}

// claimFor claims room for a change that adds. One that turns out to make room needs none.
func (w *Writer) claimFor(ctx context.Context, c *change.Change, more int64) (claim int64, err error) {
	claim = int64(len(c.Records)+derivedCost*len(c.Runs)) + w.padding(c) + more
	err = w.Size.claim(ctx, request{size: claim, urgent: c.Urgent, replaces: c.Replaces})
	if err == nil {
		return claim, nil
	}
	if errors.Is(err, change.ErrLimit) && w.MakesRoom(ctx, c) {
		c.Reserve = reserve.Completing
		return 0, nil
	}
	return 0, err
}

// padding returns the bytes at the ends of segments that the runs of a change would leave empty. The first run's are within the
// slack of the limits, as a put's are.
func (w *Writer) padding(c *change.Change) (bytes int64) {
	segment := w.Log.SegmentSize()
	left := w.Log.Queue().Remaining()
	for i, run := range c.Runs {
		size := int64(run.To - run.From)
		if size+commitlog.BlankSize > left {
			if i > 0 {
				bytes += left
			}
			left = segment
		}
		left -= size
	}
	return bytes
}

// admitPlain is admit for a message that needs no change.
func (w *Writer) admitPlain(ctx context.Context, m *message.Message, q *consumequeue.Queue) (claim int64, err error) {
	l := w.Size.limits.Load()
	if !l.hasStop() {
		w.Size.keepUp(ctx, l, true)
		return 0, nil
	}
	files := int64(0)
	if change.IsEmpty(q) {
		files = l.QueueCost
	}
	claim = change.MostBytes(m) + w.Size.fromLog(l, files)
	err = w.Size.claim(ctx, request{size: claim})
	if err != nil {
		return 0, err
	}
	w.charge(files)
	w.Size.owe(l.JobCost[m.Topic])
	return claim, nil
}

// chargeLight counts the files of the light queues that a change begins. Only [change.Numbering.Find] knows them.
func (w *Writer) chargeLight(c *change.Change) {
	l := w.Size.limits.Load()
	if l.hasStop() {
		w.charge(c.Light.EmptyQueues() * l.QueueCost)
	}
}

func (w *Writer) charge(files int64) {
	if files > 0 {
		w.Size.Charged.Add(files)
	}
}
