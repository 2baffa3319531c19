package check

import (
	"context"
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
)

// maxHistories limits the unfinished transactions that a check follows at once.
const maxHistories = 1 << 17

// historyChecker counts the transactions that the next opening, by us or by RocketMQ, would lose or repeat.
type historyChecker struct {
	*transactions.Builder
	dir *read.Dir
	out *reporter

	passed    sample // open, but behind the saved progress
	unended   sample // ended, but the progress hides that
	forgotten sample // open for us, but not for RocketMQ
	reopened  sample // ended for us, but not for RocketMQ
	copied    sample // as reopened, but a recovery does not help
	asked     sample // ended, but open for both
	givenUp   sample

	firstOpen int64 // number of the first half message that lacks its op message
}

// sample counts transactions, and keeps the first.
type sample struct {
	count int64
	first *transactions.History
}

func (s *sample) add(h *transactions.History) {
	s.count++
	if s.first == nil || h.Begin() < s.first.Begin() {
		s.first = h
	}
}

func newHistoryChecker(ctx context.Context, d *read.Dir, out *reporter) *historyChecker {
	c := &historyChecker{dir: d, out: out, firstOpen: math.MaxInt64}
	c.Builder = transactions.NewBuilder(ctx, d, finding.Ignore, c.judge) // other parts report the files that cannot be read
	c.Limit = maxHistories
	return c
}

// judge takes in a complete history.
func (c *historyChecker) judge(h *transactions.History) error {
	if h.Half && c.Err() != nil { // without the progress, nobody knows what a broker does
		return nil
	}
	if h.Fault != nil && !h.Half {
		c.out.report(*h.Fault)
	}
	isReported := h.Fault != nil && h.Fault.Severity != finding.Info
	if h.Half && (h.Open || h.Asked && !h.IsMarked()) {
		c.firstOpen = min(c.firstOpen, h.Number)
	}
	switch {
	case h.Outcome == transactions.Lost:
		c.passed.add(h)
	case h.Half && h.Fault != nil:
		c.unended.add(h)
	case isReported:
	case h.AtRisk && h.Open:
		c.forgotten.add(h)
	case h.AtRisk:
		c.reopened.add(h)
	case h.Open && h.Outcome != transactions.Undecided:
		c.asked.add(h)
	case h.Outcome == transactions.GivenUp:
		c.givenUp.add(h)
	}
	return nil
}

// needsFrom returns the physical offset from which a resumed check must read the transactions again.
func (c *historyChecker) needsFrom() int64 {
	if c.reopened.first != nil {
		return min(c.Oldest(), c.reopened.first.Begin())
	}
	return c.Oldest()
}

// finish judges the remaining histories, and reports the counts.
func (c *historyChecker) finish() error {
	if err := c.Finish(); err != nil {
		return err
	}
	severity := c.dir.RestartSeverity
	if h := c.reopened.first; h != nil && h.Half && h.Number >= c.firstOpen { // the progress cannot pass that one
		c.copied, c.reopened = c.reopened, sample{}
	}
	c.report(&c.passed, finding.PassedTransaction, finding.Warning, "nobody asks about %s")
	c.report(&c.unended, finding.PassedTransaction, finding.Warning, "the broker asks again about %s with an outcome")
	if c.forgotten.count+c.reopened.count > 0 {
		c.report(&c.forgotten, finding.WrongRestart, severity(), "RocketMQ's next start forgets %s without an outcome")
		c.report(&c.reopened, finding.WrongRestart, severity(), "RocketMQ's next start asks again about %s with an outcome")
	}
	c.report(&c.copied, finding.AskedAgain, finding.Info, "RocketMQ asks again about %s with an outcome, until our broker has run on the store")
	c.report(&c.asked, finding.AskedAgain, finding.Info, "the broker still asks about %s with an outcome")
	c.report(&c.givenUp, finding.GivenUp, finding.Info, "the broker has given up %s")
	return nil
}

func (c *historyChecker) report(s *sample, kind finding.Kind, severity finding.Severity, format string) {
	h := s.first
	if h == nil {
		return
	}
	text := fmt.Sprintf(format, finding.Count(s.count, "transaction", "transactions"))
	c.out.report(finding.Finding{
		Kind: kind, Severity: severity, File: h.Reason.File, Offset: h.Reason.Offset,
		Text: fmt.Sprintf("%s; the first begins at %d: %v", text, h.Begin(), h),
	})
}
