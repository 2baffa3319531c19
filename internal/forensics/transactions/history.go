package transactions

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/txstate"
)

// Outcome is what the log shows of the end of a transaction.
type Outcome string

// The outcomes.
const (
	Undecided  Outcome = "open"
	Committed  Outcome = "committed" // consumers get the message, whatever else has happened
	RolledBack Outcome = "rolled back"
	GivenUp    Outcome = "given up"
	Ended      Outcome = "ended" // the record that would tell how has expired, or may be destroyed
	Lost       Outcome = "lost"  // it has no outcome, and no broker can ask for one
)

// Kind is the kind of an event.
type Kind string

// The kinds of events.
const (
	Begin    Kind = "begun"
	Check    Kind = "checked"     // a copy for a question to the producer; 3.1 stores none
	Again    Kind = "begun again" // the producer has repeated it, or an operator has resumed a given-up one
	Commit   Kind = "committed"
	Rollback Kind = "rolled back"
	GiveUp   Kind = "given up"
	Mark     Kind = "marked as ended" // an op message that is not known to be a rollback
)

// Event is one record of a transaction.
type Event struct {
	Kind Kind  `json:"event"`
	At   int64 `json:"offset"` // physical offset
	Time int64 `json:"time"`   // store time in ms

	// For a half message:
	number     int64 // its queue offset, or -1 in the half topic for RocksDB
	namesFirst bool  // an op message for the original ends it too
	named      bool  // an op message that RocketMQ will read ends it
}

// IsMessage reports whether the record is the prepared message or a copy of it.
func (e *Event) IsMessage() bool { return e.Kind == Begin || e.Kind == Check || e.Kind == Again }

// History is all that a store knows of one transaction.
type History struct {
	// Events are in log order. The first ones may have expired, and a lost transaction may have none.
	Events  []Event
	Outcome Outcome
	Half    bool
	// Checks is the number of questions that the newest copy counts.
	Checks int
	// At is the physical offset of the newest message, which may be the given-up one. Number is the one that an answer must name.
	At, Number int64

	// Open means that rocketstore takes an answer. RocketMQ 5 can leave a transaction open that has an outcome.
	Open bool
	// Asked means that RocketMQ asks the producer after its next start.
	Asked bool
	// AtRisk means that the next start of RocketMQ forgets it, or may deliver it again, while ours does not.
	AtRisk bool
	// Reason is set unless Open and Asked follow from the outcome.
	Reason Reason
	// Fault is set if the state table or the saved progress contradicts the log.
	Fault *finding.Finding

	half        halves.Half // the newest half message, as far as linking needs it
	marked      bool        // an op message has followed
	closed      bool        // the engine surely takes its newest copy for ended
	like        likeness
	hasUnlinked bool     // the engine cannot tell that its copies belong together
	openAt      int64    // physical offset of the copy that the engine takes for open
	opPassed    bool     // the progress has passed the op message of its newest copy
	waits       bool     // it is in the builder's window
	first       [3]Event // saves most transactions an allocation
	noGroup     bool     // its prepared message names no producer group
}

// Reason is a statement with the place that shows it.
type Reason struct {
	Text   string
	File   string
	Offset int64
}

// State returns the history in the terms of a state table.
func (h *History) State() txstate.State {
	switch {
	case h.Open, h.Outcome == Lost:
		return txstate.Prepared
	case h.Outcome == Committed:
		return txstate.Committed
	}
	return txstate.RolledBack
}

// IsUnfinished reports whether the transaction needs a producer or an operator.
func (h *History) IsUnfinished() bool { return h.Open || h.Outcome == GivenUp || h.Outcome == Lost }

// IsMarked reports whether an op message has followed the outcome.
func (h *History) IsMarked() bool { return h.marked }

// Count returns the number of events of a kind.
func (h *History) Count(kind Kind) (n int) {
	for _, e := range h.Events {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

// Has reports whether the record at a physical offset is one of the events.
func (h *History) Has(at int64) bool {
	return slices.ContainsFunc(h.Events, func(e Event) bool { return e.At == at })
}

// Begin returns the physical offset of the oldest record.
func (h *History) Begin() int64 {
	if len(h.Events) == 0 {
		return h.At
	}
	return h.Events[0].At
}

// Ending is an event that ends a transaction, in words.
type Ending struct {
	Event
	Text string
}

// Endings returns the commits, the rollbacks and the give-ups.
func (h *History) Endings() (all []Ending) {
	var committed, rolledBack bool
	for _, e := range h.Events {
		text := fmt.Sprintf("%s at %d", e.Kind, e.At)
		switch {
		case e.Kind == Commit && committed:
			text = fmt.Sprintf("committed again at %d, so consumers get it once more", e.At)
		case e.Kind == Commit && rolledBack:
			text += ", so consumers get it despite the rollback"
		case e.Kind == Rollback && committed:
			text += ", too late: the commit stays"
		case e.Kind == Commit, e.Kind == Rollback, e.Kind == GiveUp:
		default:
			continue
		}
		committed, rolledBack = committed || e.Kind == Commit, rolledBack || e.Kind == Rollback
		all = append(all, Ending{e, text})
	}
	return all
}

// String tells the history in one line.
func (h *History) String() string {
	var parts []string
	if h.Checks > 0 {
		parts = append(parts, finding.Count(int64(h.Checks), "check", "checks"))
	}
	for _, e := range h.Endings() {
		parts = append(parts, e.Text)
	}
	if h.Outcome == Undecided {
		parts = append(parts, "no answer yet")
	}
	if h.Reason.Text != "" {
		parts = append(parts, h.Reason.Text)
	}
	return strings.Join(parts, "; ")
}
