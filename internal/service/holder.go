package service

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/kept"
)

// Holder is the contract with retention. A segment that is due may still hold a message that the store must deliver, or that a copy
// has yet to fetch. Retention knows no service by name, so it asks the holders: each service, the backup, tiered storage, and the
// connected live copies.
//
// Retention calls Name to plan a pass. If it finds one, it calls BeginPass, and Name again. Then it calls Keeps, Secure and
// Outlive for each segment, until one of them stops it. Passes never overlap.
//
// One suite tests every service against this contract. For a new service, add an entry to holders in
// internal/test/storetest/holders_test.go.
type Holder interface {
	// BeginPass announces a pass that may take the messages before d.Before from consumers. None of those may become
	// pending until end is called.
	BeginPass(ctx context.Context, d Deletion) (end func())
	// Name adds what the holder still needs before d.Before, in the log or in the kept files. It may add later records too.
	// Whatever it leaves out is gone for good, even if the record that has ended it goes too. It changes nothing.
	Name(ctx context.Context, d Deletion, live *Live) error
	// Keeps returns why the log before d.Before must stay, if that cannot be counted. A [Wait] is no failure.
	Keeps(d Deletion) error
	// Secure saves what must outlive the log before d.Before. The deletion may still fail, or be refused by a broker group.
	Secure(ctx context.Context, d Deletion) error
	// Outlive calls drop once, which deletes the segment, and goes on after it. If it cannot, it returns an error instead.
	Outlive(d Deletion, drop func() error) error
}

// Deletion describes what retention is about to do.
type Deletion struct {
	Before  int64         // physical offset at which the log will start
	MaxAge  time.Duration // of the rules or the request, or 0
	Urgency Urgency
	Tight   bool // the disk is full
	Later   bool // the pass has deleted a segment already, so what was settled before it began is secure
	Agreed  bool // the leader of a broker group has dealt with the pending messages
	Loses   bool // force takes the pending messages too

	OverMaxDisk bool // for Keeps: if the segment stays, MaxDisk refuses puts
}

// ReserveUse returns how much of the reserve a change may take that completes the pending message at a physical offset. Those
// in the oldest segment have a share of their own. Otherwise later ones could spend everything, and that segment would stay for ever.
func ReserveUse(s Store, physical int64) reserve.Use {
	if start, _ := s.Reader().Bounds(); physical < start+s.Reader().SegmentSize() {
		return reserve.Freeing
	}
	return reserve.Completing
}

// Urgency is why a segment should go.
type Urgency int

// The urgencies, in ascending order.
const (
	Dead Urgency = iota // little in it is live
	Aged
	TooBig // the log, the directory or the disk is over its limit
	Forced
)

// Wait is the name of a reader that needs a segment for a limited time.
type Wait string

func (w Wait) Error() string { return "old segments stay for " + string(w) }

// Counts counts pending messages. It is the root package's Owed.
type Counts struct {
	Delayed      int64
	Transactions int64
	IDs          int64
	Jobs         int64
}

// Add adds n times another count.
func (c *Counts) Add(more Counts, n int64) {
	c.Delayed += n * more.Delayed
	c.Transactions += n * more.Transactions
	c.IDs += n * more.IDs
	c.Jobs += n * more.Jobs
}

// Live holds the records that the holders need. The zero value is empty.
type Live struct {
	Needs map[*consumequeue.Queue][]Need
	Pins  []Pin
	// Notes is a queue whose records say what has become of earlier ones. From NotesFrom on, they stay if anything else does.
	Notes     *consumequeue.Queue
	NotesFrom int64
	NotesVoid []int64 // in order; they must not outlive the removal that has ended them
}

// Need is a range of queue offsets.
type Need struct {
	kept.Span
	Each   Counts // what one of them stands for
	Served bool   // the holder reads them as a consumer does, so all later ones stay too
	OfJobs bool   // they hold the state of jobs, which count elsewhere
}

func (n Need) isContinuedBy(next Need) bool {
	return n.To == next.From && n.Each == next.Each && n.Served == next.Served && n.OfJobs == next.OfJobs
}

// Unfinished is a range of messages that a group has yet to finish, although its offset in their topic may have passed them.
type Unfinished struct {
	kept.Span
	Queue        *consumequeue.Queue // of the topic or of its retries; may be nil
	Topic, Group string              // empty if only damage has made them jobs
	MayExpire    bool                // the group lets retention take them
}

// Pin is a record that no kept file can hold, so that its segment must stay.
type Pin struct {
	Physical int64
	Counts
}

// Add adds a range of a queue, which may be nil.
func (l *Live) Add(q *consumequeue.Queue, n Need) {
	if q == nil || n.From >= n.To {
		return
	}
	if l.Needs == nil {
		l.Needs = map[*consumequeue.Queue][]Need{}
	}
	needs := l.Needs[q]
	if last := len(needs) - 1; last >= 0 && needs[last].isContinuedBy(n) {
		needs[last].To = n.To
		return
	}
	l.Needs[q] = append(needs, n)
}

// AddOne adds the record at a queue offset.
func (l *Live) AddOne(q *consumequeue.Queue, at int64, is Counts) {
	l.Add(q, Need{From: at, To: at + 1, Each: is})
}

// NeedsNothing gives a holder that embeds it the methods for which it has no work.
type NeedsNothing struct{}

// BeginPass does nothing.
func (NeedsNothing) BeginPass(context.Context, Deletion) (end func()) { return func() {} }

// Name adds nothing.
func (NeedsNothing) Name(context.Context, Deletion, *Live) error { return nil }

// Keeps returns nil.
func (NeedsNothing) Keeps(Deletion) error { return nil }

// Secure does nothing.
func (NeedsNothing) Secure(context.Context, Deletion) error { return nil }

// Outlive calls drop.
func (NeedsNothing) Outlive(_ Deletion, drop func() error) error { return drop() }
