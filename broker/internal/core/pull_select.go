package core

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Limits of one search for messages that an SQL92 filter selects. The time covers slow disks and costly filters.
const (
	maxSearched   = 4096 // queue offsets
	maxSearchTime = 20 * time.Millisecond
)

// CheckFilter refuses a subscription whose pulls would fail. Java consumers ask when they start.
func (c *Reads) CheckFilter(ctx context.Context, who *Caller, expression string, sql bool) error {
	err := c.admit(ctx, who, anyAccount().readOnly())
	if err == nil && sql {
		_, err = c.selector(who.Owner(), expression)
	}
	return err
}

// search offers the selected records of res to add, and refills res from the queue while add wants more. It returns the first
// offset that is neither added nor passed over. It stops before anything unusual, such as damage, which the next read handles.
func (p *Pull) search(ctx context.Context, res *rocketstore.GetResult, add func(i int) (added, more bool)) (next int64) {
	began := time.Now()
	for {
		for i := range res.Records {
			added, more := true, true
			if p.selector.MatchesStored(res.Records[i].Properties) {
				added, more = add(i)
			}
			p.checkUncut(ctx, res, i)
			if !added || p.fault != nil {
				return res.Offsets[i]
			}
			if !more || time.Since(began) > maxSearchTime {
				return res.Offsets[i] + 1
			}
		}
		if next = res.Next; next >= res.Max || next-p.wish.From >= maxSearched || !p.refill(ctx, res, next) {
			return next
		}
	}
}

// refill replaces res with the records from an offset on, and reports whether there are any.
func (p *Pull) refill(ctx context.Context, res *rocketstore.GetResult, offset int64) bool {
	res.Release()
	var err error
	*res, err = p.reads.get(ctx, rocketstore.GetRequest{Topic: p.wish.Topic, QueueID: p.wish.QueueID, Offset: offset})
	return err == nil && len(res.Records) > 0
}

// copySelected fills an answer with selected records, and returns their number. It stops before a record that s holds back.
func (p *Pull) copySelected(ctx context.Context, s *originFilter, res *rocketstore.GetResult, pulled *Pulled) (n int) {
	o, cached := p.reads.settings(), p.reads.cachedFrom(p.wish.Topic)
	pulled.Next = p.search(ctx, res, func(i int) (added, more bool) {
		r, size := &res.Records[i], len(pulled.Records)+len(res.Raw(i))
		meant, err := s.judge(ctx, r)
		overflows := n > 0 && size > p.maxBytes
		if !meant || err != nil || overflows {
			return false, false
		}
		p.copyRecord(ctx, res, i, pulled)
		n++
		fullFromDisk := r.PhysicalOffset < cached && (n >= o.CountOnDisk || size >= o.BytesOnDisk)
		return true, n < p.granted && size < p.enough && !fullFromDisk
	})
	pulled.Max = max(pulled.Max, pulled.Next) // the queue may have grown
	return n
}

// passUnselected moves a parked pull past the new messages that its filter does not select. It reports whether the pull is
// at the queue's end again. The dispatcher cannot decide that, because a costly filter would delay all queues.
func (p *Pull) passUnselected(ctx context.Context) bool {
	var res rocketstore.GetResult
	defer res.Release()
	if !p.refill(ctx, &res, p.wish.From) {
		return res.Status == rocketstore.OffsetOverflowOne // the last search has already passed the message that woke the pull
	}
	err := mappedfile.Guard(derive.CommitLogDir, func() error {
		next := p.search(ctx, &res, func(int) (added, more bool) { return false, false })
		p.wish.From, p.passed = next, p.passed || next > p.wish.From
		return nil
	})
	return err == nil && p.wish.From == res.Max
}
