package agreement

import (
	"testing"

	"github.com/rocketstore/rocketstore"
)

// Kind is what a way does with a store.
type Kind string

// The kinds of ways.
const (
	Ask    Kind = "ask"
	Copy   Kind = "copy"
	Cut    Kind = "cut"
	Damage Kind = "damage"
)

// Way is one way to ask about a store, to copy it, to cut its log or to skip damage.
type Way struct {
	Kind Kind
	Name string
	// Cost is about how much longer the way takes than one in memory. Quick tests use it that much less often.
	Cost int

	// run adds facts to the trial, or returns a store that the questions are put to.
	run           func(*trial) *home
	only, without string // the questions that the way answers, or does not; default: all
	sockets       bool   // the way runs in real time, on loopback ports
	noStateTable  bool   // the way refuses the transactions of 3.1, or lists them as lost
}

// Ways returns the ways to ask, to copy and to cut. The first to copy and the first to cut answer every question.
func Ways() []Way {
	const ofStore = "timers jobs transactions messages end offset unread value compacted rules dead"
	const gaps = "end offset" // after damage, clients may still hold the cut queue offsets, so those are not used again
	return []Way{
		{Kind: Copy, Name: "original", run: (*trial).inMemory},
		{Kind: Copy, Name: "Store.Snapshot", run: (*trial).snapshotOpen, Cost: 7},
		{Kind: Copy, Name: "snapshot", run: (*trial).snapshotClosed, Cost: 7},
		{Kind: Copy, Name: "follow", run: (*trial).follow, sockets: true, Cost: 7},
		{Kind: Copy, Name: "convert", run: (*trial).convert, noStateTable: true, Cost: 7},
		{Kind: Copy, Name: "export", run: (*trial).export, only: "timers delays transactions messages arrives value wrong", Cost: 7},
		{Kind: Copy, Name: "export-state", run: (*trial).exportState, Cost: 3},
		{Kind: Copy, Name: "swap", run: (*trial).swap, Cost: 7},
		{Kind: Copy, Name: "member", run: (*trial).join, sockets: true, Cost: 40},
		{Kind: Copy, Name: "backup", run: (*trial).backupClosed, Cost: 7},
		{Kind: Copy, Name: "Options.Backup", run: (*trial).backupOpen, Cost: 3},

		{Kind: Ask, Name: "store", run: asking((*trial).askStore), only: ofStore + " wrong"},
		{Kind: Ask, Name: "read-only", run: asking((*trial).askReadOnly), only: ofStore + " wrong"},
		{Kind: Ask, Name: "pending", run: asking((*trial).askPending), only: "timers delays jobs transactions"},
		{Kind: Ask, Name: "why", run: asking((*trial).askWhy), only: "timers delays jobs transactions"},
		{Kind: Ask, Name: "tx", run: asking((*trial).askTx), only: "transactions"},
		{Kind: Ask, Name: "stat", run: asking((*trial).askStat), only: "offset jobs wrong"},
		{Kind: Ask, Name: "values", run: asking((*trial).askValues), only: "value"},
		{Kind: Ask, Name: "convert", run: asking((*trial).askConvert), only: "timers jobs", noStateTable: true, Cost: 7},

		{Kind: Cut, Name: "Truncate", run: (*trial).truncate},
		{Kind: Cut, Name: "repair", run: (*trial).repairCut, without: gaps},
		{Kind: Cut, Name: "recovery", run: (*trial).recoverCut, without: gaps},
		{Kind: Cut, Name: "follower", run: (*trial).followerTruncates, sockets: true, Cost: 14},
		{Kind: Cut, Name: "cut-back", run: (*trial).followerRepairs, sockets: true, Cost: 14, without: "offset"}, // it may name another place in a gap
		{Kind: Cut, Name: "restore", run: (*trial).restoreEarlier, Cost: 7},
	}
}

func asking(ask func(*trial)) func(*trial) *home {
	return func(x *trial) *home { ask(x); return nil }
}

// String returns the kind and the name.
func (w *Way) String() string { return string(w.Kind) + "/" + w.Name }

// Fits reports whether the way can be used on a subject.
func (w *Way) Fits(s *Subject) bool {
	table := s.Options.Dialect == "3.1" || s.Options.Transactions == rocketstore.StateTable
	return (!w.noStateTable || !table) && (w.Kind != Cut || s.Cut > 0)
}

// Run uses the way on a subject. It must be called outside a synctest bubble.
func (w *Way) Run(t *testing.T, s *Subject) (Facts, error) {
	facts, own := Facts{}, &scope{TB: t}
	defer own.end()
	var result *home
	err := attempt(t, own, s, facts, w.sockets, func(x *trial) { result = w.run(x) })
	if err == nil && result != nil {
		err = attempt(t, own, s, facts, false, func(x *trial) { x.consume(result) })
	}
	return facts, err
}
