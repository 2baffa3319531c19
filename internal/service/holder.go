package service

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
)

// Holder is the contract with retention. A segment that is due may still hold a message that the store must deliver, or that a copy
// has yet to fetch. Retention knows no service by name, so it asks the holders: each service, the backup, tiered storage, and the
// connected live copies.
//
// One pass of retention calls BeginRun and Pending once; if moves do not seem to pay, an empty pass of BeginRun comes first.
// For each segment it calls Keeps, the [Pending] function, Move, Secure and
// Outlive, until one of them stops it. Runs never overlap.
//
// One suite tests every service against this contract. For a new service, add an entry to holders in
// internal/test/storetest/holders_test.go.
type Holder interface {
	// BeginRun announces a run that wants to get as far as d.Before. The holder may move what is best moved together. Nothing new
	// becomes pending in that range until end is called. A dry run does not call it.
	BeginRun(ctx context.Context, d Deletion) (end func())
	// Pending returns what the holder still needs of the dispatched log. It changes nothing. In a dry run it leaves out what
	// BeginRun would have moved.
	Pending(d Deletion) (Pending, error)
	// Weigh estimates the bytes that the holder would write to move all that it needs before a physical offset. It may be called at
	// any time, also during a run.
	Weigh(before int64) Weight
	// Keeps returns why the log before d.Before must stay, if that cannot be counted. A [Wait] is no failure.
	Keeps(d Deletion) error
	// Move writes what Pending counts as movable again at the end of the log. It may be called again after a failure.
	Move(ctx context.Context, d Deletion) error
	// Secure saves what must outlive the log before d.Before. The deletion may still fail, or be refused by a broker group.
	Secure(ctx context.Context, d Deletion) error
	// Outlive calls drop once, which deletes the segment, and goes on after it. If it cannot, it returns an error instead.
	Outlive(d Deletion, drop func() error) error
}

// Deletion describes what retention is about to do.
type Deletion struct {
	Before      int64         // physical offset at which the log will start
	Tight       int64         // on a full disk: the end of the oldest segment, past which nothing should move yet; otherwise 0
	Room        int64         // for BeginRun with Tight: about the bytes that still fit into the log
	MaxAge      time.Duration // of the rules or the request, or 0
	Urgency     Urgency
	Later       bool // the run has deleted a segment already, so what was settled before it began is secure
	Asked       bool // a call of Expire waits for it
	Agreed      bool // the leader of a broker group has dealt with the pending messages
	Dry         bool // nothing will be deleted
	MayMove     bool // records may be written again at the end of the log
	MayMoveJobs bool // that includes jobs; see package retention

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

// Urgency is what the rules say about a segment. Pending messages keep it, unless it is Forced.
type Urgency int

// The urgencies, in ascending order.
const (
	NotDue Urgency = iota
	Dead           // removals have left no message in it
	Aged
	TooBig // the log, the directory or the disk is over its limit
	Forced
)

// When returns u if a condition holds, and else NotDue.
func (u Urgency) When(holds bool) Urgency {
	if holds {
		return u
	}
	return NotDue
}

// Wait is the name of a reader that needs a segment for a limited time.
type Wait string

func (w Wait) Error() string { return "old segments stay for " + string(w) }

// Pending is what a holder still needed at one moment. It adds the pending messages between two physical offsets to n. Whatever the
// holder completed before that moment is in the log, but may not be durable yet.
type Pending func(from, to int64, n *Counts) error

// Weight is the bytes that moves would write.
type Weight struct {
	Jobs   int64 // they need Deletion.MayMoveJobs
	Others int64
}

// Sum returns all bytes.
func (w Weight) Sum() int64 { return w.Jobs + w.Others }

// Counts counts what keeps a part of the log from deletion. The root package's Owed explains the first four fields.
type Counts struct {
	Delayed      int64
	Transactions int64
	IDs          int64
	Jobs         int64
	Movable      int64 // those of Delayed that Move takes away
	MovableIDs   int64 // the same for IDs
	MovableJobs  int64 // the same for Jobs: the dead letters
	Values       int64 // Move takes them away too, but even force does not lose them
}

// Add adds another count.
func (o *Counts) Add(more Counts) {
	o.Delayed += more.Delayed
	o.Transactions += more.Transactions
	o.IDs += more.IDs
	o.Jobs += more.Jobs
	o.Movable += more.Movable
	o.MovableIDs += more.MovableIDs
	o.MovableJobs += more.MovableJobs
	o.Values += more.Values
}

// Fixed returns what is left after Move.
func (o Counts) Fixed() Counts {
	return Counts{Delayed: o.Delayed - o.Movable, Transactions: o.Transactions, IDs: o.IDs - o.MovableIDs, Jobs: o.Jobs - o.MovableJobs}
}

// NeedsNothing gives a holder that embeds it the methods for which it has no work.
type NeedsNothing struct{}

// BeginRun does nothing.
func (NeedsNothing) BeginRun(context.Context, Deletion) (end func()) { return func() {} }

// Pending is empty.
func (NeedsNothing) Pending(Deletion) (Pending, error) {
	return func(int64, int64, *Counts) error { return nil }, nil
}

// Weigh returns nothing.
func (NeedsNothing) Weigh(int64) Weight { return Weight{} }

// Keeps returns nil.
func (NeedsNothing) Keeps(Deletion) error { return nil }

// Move does nothing.
func (NeedsNothing) Move(context.Context, Deletion) error { return nil }

// Secure does nothing.
func (NeedsNothing) Secure(context.Context, Deletion) error { return nil }

// Outlive calls drop.
func (NeedsNothing) Outlive(_ Deletion, drop func() error) error { return drop() }
