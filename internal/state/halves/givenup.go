package halves

import (
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// GivenUp holds records of [names.GiveUpTopic] until the log shows that their transactions have gone on. Those go on with a commit,
// a rollback, a new half message, or a second giving up.
type GivenUp struct{ set *Set }

// NewGivenUp returns an empty set.
func NewGivenUp() GivenUp { return GivenUp{NewSet()} }

// IsGivenUp reports whether a record is a half message that was given up.
func IsGivenUp(r *commitlog.Record) bool { return string(r.Topic) == names.GiveUpTopic }

// Add inserts a record for which [IsGivenUp] holds.
func (g GivenUp) Add(r *commitlog.Record) {
	h := &Half{Number: r.PhysicalOffset, PhysicalOffset: r.PhysicalOffset, Born: r.BornTimestamp, Key: KeyOfOutcome(r), First: -1}
	if h.Key == NoKey {
		h.Key = "\x00at " + strconv.FormatInt(r.PhysicalOffset, 10)
	}
	g.set.Add(h)
}

// Fold takes in a record of the log.
func (g GivenUp) Fold(r *commitlog.Record) {
	h := g.set.OutcomeOf(r)
	if Is(r) {
		h = g.set.byKey[Of(r).Key]
	}
	if h != nil && h.mayLeadTo(r) {
		g.set.Remove(h)
	}
}

// Has reports whether the transaction of the record at a physical offset is still given up.
func (g GivenUp) Has(physical int64) bool { return g.set.byAt[physical] != nil }

// Remove forgets the record at a physical offset, which the set must have.
func (g GivenUp) Remove(physical int64) { g.set.Remove(g.set.byAt[physical]) }
