package pending

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/message"
)

// unfinishedTransactions returns the open and the given-up transactions by the physical offsets of their newest messages. It reports
// those that the saved progress hides.
func unfinishedTransactions(ctx context.Context, d *read.Dir, report func(finding.Finding)) (map[int64]*transactions.History, error) {
	all := map[int64]*transactions.History{}
	for h, err := range transactions.Unfinished(ctx, d, finding.Ignore) {
		switch {
		case err != nil:
			return nil, err
		case h.Outcome != transactions.Lost:
			all[h.At] = h
		case h.Half:
			report(*h.Fault)
		}
	}
	return all, nil
}

// transactionItem returns the item of a transaction whose newest message is r.
func transactionItem(h *transactions.History, r *read.LogRecord) Item {
	it := Item{Kind: Transaction, Outcome: h.Outcome, Attempts: h.Checks, Group: property(r, message.PropertyProducerGroup)}
	topic, queue, _ := read.Destination(&r.Record)
	it.Topic, it.QueueID = string(topic), queue
	if !h.Open {
		it.Kind = GivenUp
	}
	if h.Reason.Text != "" {
		it.LastError = h.String()
	}
	return it
}
