package compare

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
)

// Kind says how the other store differs in a message.
type Kind string

// The kinds. With the first three, the other store lacks the message.
const (
	Only    Kind = "only"    // neither Older nor Newer
	Older   Kind = "older"   // it was stored before the other log begins, and that log lacks its first segment
	Newer   Kind = "newer"   // it was stored after the other log ends
	Changed Kind = "changed" // the other store has it with another body, flag or property
	Moved   Kind = "moved"   // the other store has it in another queue of the topic, or at another queue offset
)

// Difference is a message that the other store lacks, or has in another form. A changed or moved message is a difference of each side.
type Difference struct {
	Side int // 0 for the first store, 1 for the second
	Kind Kind
	// Message is the message, and Record holds it. The two differ in a batch of 5.x. Neither may be kept.
	Message, Record *read.LogRecord
}

// Summary describes one side of a comparison.
type Summary struct {
	Messages    int64          `json:"messages"` // the chosen ones
	Differences map[Kind]int64 `json:"differences"`
	// FirstStored and LastStored are the store times of the log's first and last record in ms, or 0.
	FirstStored int64 `json:"firstStored"`
	LastStored  int64 `json:"lastStored"`
}

// Options configure [Run].
type Options struct {
	// Chosen selects the messages in each store. It also counts their keys.
	Chosen *selection.Selection
	// Visit receives the differences. Within a round they come in log order, those of the first store first.
	Visit func(Difference) error
	// MaxUnmatched limits the messages that are remembered at one time. Default 1048576.
	MaxUnmatched int
}

// Run compares the messages that two stores serve. It leaves out damaged records, the fillers that replace them, removed messages,
// and the records that rocketstore adds for its own use.
func Run(ctx context.Context, first, second Store, o Options) (summaries [2]Summary, err error) {
	o.MaxUnmatched = cmp.Or(o.MaxUnmatched, 1<<20)
	c := &comparison{Options: o}
	for i, s := range []Store{first, second} {
		if c.sides[i], err = newSide(s, o.Chosen); err != nil {
			return summaries, err
		}
		c.summaries[i].Differences = map[Kind]int64{}
	}
	err = c.run(ctx)
	for i, s := range c.sides {
		sum := &c.summaries[i]
		sum.Messages, sum.FirstStored, sum.LastStored = s.messages, s.first.stored, s.last.stored
	}
	return c.summaries, err
}

// comparison is the state of one call of Run.
type comparison struct {
	Options
	sides     [2]*side
	summaries [2]Summary
	large     bool    // the first walk has met too many unmatched messages
	waiting   []share // of later rounds
}

// round is the state of the comparison of one share of the messages.
type round struct {
	share
	// surplus holds how many more messages with a key the first store has than the second. It has no zeros.
	surplus  map[key]int64
	outliers [2]bool // a side has messages that were not remembered, because the other cannot have them
}

// signOf returns what a message of a side adds to the surplus.
func signOf(side int) int64 { return int64(1 - 2*side) }

func (c *comparison) run(ctx context.Context) error {
	c.waiting = []share{{}}
	for len(c.waiting) > 0 {
		r := &round{share: c.waiting[0], surplus: map[key]int64{}}
		c.waiting = c.waiting[1:]
		surveys := !c.sides[0].surveyed
		if err := c.match(ctx, r); err != nil {
			return err
		}
		if surveys {
			c.sides[0].endSurvey(c.sides[1])
			c.sides[1].endSurvey(c.sides[0])
		}
		if surveys && c.large {
			c.waiting = []share{{}}
			continue
		}
		if err := c.report(ctx, r); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// match walks both logs, and always continues in the one that is behind in time.
func (c *comparison) match(ctx context.Context, r *round) error {
	var next [2]func() (entry, error, bool)
	var heads [2]entry // without a message at the end of a log
	advance := func(side int) (err error) {
		heads[side], err, _ = next[side]()
		return err
	}
	for side, s := range c.sides {
		pull, stop := iter.Pull2(s.walk(ctx))
		defer stop()
		next[side] = pull
		if err := advance(side); err != nil {
			return err
		}
	}
	for heads[0].message != nil || heads[1].message != nil {
		side := 0
		if heads[0].message == nil || heads[1].message != nil && heads[1].message.StoreTimestamp < heads[0].message.StoreTimestamp {
			side = 1
		}
		c.remember(r, side, heads[side].message)
		if err := advance(side); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// remember adds a message to the surplus, and keeps the surplus within its limit.
func (c *comparison) remember(r *round, side int, m *read.LogRecord) {
	surveys := !c.sides[side].surveyed
	if surveys && c.large {
		return
	}
	if c.isOutlier(side, m) {
		r.outliers[side] = true
		return
	}
	k := keyOf(&m.Record)
	if !r.holds(k) {
		return
	}
	r.add(k, signOf(side))
	if len(r.surplus) <= c.MaxUnmatched {
		return
	}
	if surveys {
		c.large = true
	} else if low, high, ok := r.halves(); ok {
		r.share, c.waiting = low, append(c.waiting, high)
		maps.DeleteFunc(r.surplus, func(k key, _ int64) bool { return !low.holds(k) })
	}
}

func (c *comparison) isOutlier(side int, m *read.LogRecord) bool {
	return c.large && !c.sides[1-side].mayHave(m)
}

func (r *round) add(k key, n int64) {
	r.surplus[k] += n
	if r.surplus[k] == 0 {
		delete(r.surplus, k)
	}
}

// report visits the messages that a round has left unmatched.
func (c *comparison) report(ctx context.Context, r *round) error {
	moved, changed := pairUp(r.surplus)
	for side, s := range c.sides {
		left := r.count(side)
		if left == 0 && !r.outliers[side] {
			continue
		}
		for e, err := range s.walk(ctx) {
			if err != nil {
				return err
			}
			k, kind := keyOf(&e.message.Record), c.sides[1-side].absence(e.message)
			if r.surplus[k]*signOf(side) > 0 {
				r.add(k, -signOf(side))
				left--
				if moved.claim(k.anywhere(), side) {
					kind = Moved
				} else if changed.claim(k.anyContent(), side) {
					kind = Changed
				}
			} else if !r.holds(k) || !c.isOutlier(side, e.message) {
				continue
			}
			c.summaries[side].Differences[kind]++
			if err := c.Visit(Difference{side, kind, e.message, e.record}); err != nil {
				return err
			}
			if left == 0 && !r.outliers[side] {
				break
			}
		}
		if left > 0 {
			return cmp.Or(ctx.Err(), fmt.Errorf("%d differing messages were deleted during the comparison: repeat it, or compare a snapshot", left))
		}
	}
	return nil
}

// count returns the number of unmatched messages of a side.
func (r *round) count(side int) (n int64) {
	for _, surplus := range r.surplus {
		n += max(0, surplus*signOf(side))
	}
	return n
}

// pairs holds, for a key and each side, how many unmatched messages still have a counterpart on the other side.
type pairs map[key][2]int64

// pairUp finds the unmatched messages whose counterpart has only another place, and then those whose counterpart has other content.
func pairUp(surplus map[key]int64) (moved, changed pairs) {
	moved, changed = pairs{}, pairs{}
	for k, n := range surplus {
		moved.add(k.anywhere(), n)
	}
	for k, n := range moved {
		changed.add(k.anyContent(), n[0]-n[1])
	}
	moved.keepPaired()
	changed.keepPaired()
	return moved, changed
}

func (p pairs) add(k key, surplus int64) {
	p[k] = [2]int64{p[k][0] + max(0, surplus), p[k][1] + max(0, -surplus)}
}

func (p pairs) keepPaired() {
	for k, n := range p {
		both := min(n[0], n[1])
		p[k] = [2]int64{both, both}
	}
}

// claim uses up one counterpart for a message, and reports whether there was one.
func (p pairs) claim(k key, side int) bool {
	n := p[k]
	if n[side] == 0 {
		return false
	}
	n[side]--
	p[k] = n
	return true
}
