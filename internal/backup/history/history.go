package history

import (
	"context"
	"fmt"
	"slices"
)

// History is one course that a log has taken. A cut, or a restored store that uploads again, starts another.
type History struct {
	// ID names the end of the history. It changes as that grows, but [Listing.ChooseAt] accepts earlier ids.
	ID string
	// Packs ascend and do not overlap. Only the history of an empty store has none.
	Packs []Pack
	// Fetched, if set, receives each pack that the history reads.
	Fetched func(p Pack, log []byte) error

	*Listing
	others    []*History
	updated   int64  // the time of its last state, if there are others
	chosenFor string // why it was chosen, unless it has the latest upload
}

// Span is a range of a log.
type Span struct {
	From, To     int64 // physical offsets
	Oldest, Time int64 // store times, in ms
}

func (s Span) String() string {
	return fmt.Sprintf("offsets %d to %d (%s to %s)", s.From, s.To, TimeText(s.Oldest), TimeText(s.Time))
}

// SpanOf returns the range from the first of some packs to the last.
func SpanOf(packs []Pack) Span {
	if len(packs) == 0 {
		return Span{}
	}
	last := packs[len(packs)-1]
	return Span{packs[0].From, last.To, packs[0].Oldest, last.Time}
}

// Runs splits the packs at the gaps.
func (h *History) Runs() (runs [][]Pack) {
	first := 0
	for i, p := range h.Packs {
		if i+1 == len(h.Packs) || h.Packs[i+1].start() != p.end() {
			runs, first = append(runs, h.Packs[first:i+1]), i+1
		}
	}
	return runs
}

// Gaps returns the ranges between the packs that the bucket lacks.
func (h *History) Gaps() (gaps []Span) {
	for runs := h.Runs(); len(runs) > 1; runs = runs[1:] {
		before, after := SpanOf(runs[0]), SpanOf(runs[1])
		gaps = append(gaps, Span{before.To, after.From, min(h.quietUntil(before), after.Oldest), after.Oldest})
	}
	return gaps
}

// quietUntil returns the last time at which the log is known to have ended with a range.
func (l *Listing) quietUntil(s Span) int64 {
	return max(s.Time, newestTime(l.StatesIn(Span{From: s.To, To: s.To})))
}

func (h *History) end() place {
	last, _ := h.PackAt(SpanOf(h.Packs).To - 1)
	return last.end()
}

// PackAt returns the pack that has the byte at a physical offset.
func (h *History) PackAt(offset int64) (Pack, bool) {
	if i := firstAfter(h.Packs, offset); i < len(h.Packs) && h.Packs[i].From <= offset {
		return h.Packs[i], true
	}
	return Pack{}, false
}

// Between returns the packs that have bytes between two physical offsets.
func (h *History) Between(from, to int64) []Pack {
	packs := h.Packs[firstAfter(h.Packs, from):]
	n := firstAfter(packs, to)
	if n < len(packs) && max(from, packs[n].From) < to {
		n++
	}
	return packs[:n]
}

// Read is [Listing.Read], and calls Fetched.
func (h *History) Read(ctx context.Context, p Pack) ([]byte, error) {
	log, err := h.Listing.Read(ctx, p)
	if err == nil && h.Fetched != nil {
		err = h.Fetched(p, log)
	}
	return log, err
}

// Holds reports whether the log at the end of an object is that of the history. It may fetch a pack.
func (h *History) Holds(ctx context.Context, o Object) (bool, error) { return h.passes(ctx, o.end()) }

// seemsToHold is Holds, but lets the times decide if the pack there is unreadable, so that the rest of the backup stays usable.
func (h *History) seemsToHold(ctx context.Context, o Object) (bool, error) {
	held, err := h.Holds(ctx, o)
	if h.doWithout(err) {
		unread, _ := Lost(err)
		return o.Time <= unread.Time || !o.IsPack(), nil
	}
	return held, err
}

// holdTest is Holds or seemsToHold.
type holdTest func(*History, context.Context, Object) (bool, error)

// Owns is Holds for a state, but trusts the names unless another history has other packs there.
func (h *History) Owns(ctx context.Context, state Object) (bool, error) {
	if h.ownsByName(state) {
		return true, nil
	}
	return h.Holds(ctx, state)
}

func (h *History) ownsByName(state Object) bool {
	p, ok := h.PackAt(state.To - 1)
	forked := slices.ContainsFunc(h.others, func(other *History) bool {
		q, ok := other.PackAt(state.To - 1)
		return ok && q != p
	})
	return ok && state.To < p.To && !forked
}

func (h *History) passes(ctx context.Context, at place) (bool, error) {
	p, ok := h.PackAt(at.offset - 1)
	if !ok {
		p, ok = h.PackAt(at.offset)
		startsPack := ok && p.start() == at
		emptyLog := len(h.Packs) == 0 && at.offset == 0
		return startsPack || emptyLog, nil
	}
	if p.To == at.offset {
		return p.end() == at, nil
	}
	if sum, known := h.sums[inside{p.Hash, at.offset}]; known {
		return sum == at.sum, nil
	}
	if err := h.unreadable[p.Name]; err != nil {
		return false, err
	}
	log, err := h.Read(ctx, p)
	return err == nil && p.Before.Extend(log[:at.offset-p.From]) == at.sum, err
}

// EndAt returns the physical offset of the first record that is later than a time in ms, or else the end of the history.
func (h *History) EndAt(ctx context.Context, time int64) (end int64, _ error) {
	for _, p := range h.Packs {
		end = p.To
		if p.Time <= time {
			continue
		} else if p.Oldest > time {
			return p.From, nil
		}
		log, err := h.Read(ctx, p)
		if err != nil {
			return 0, err
		}
		for r := range Records(p, log) {
			if r.StoreTimestamp > time {
				return r.PhysicalOffset, nil
			}
		}
	}
	return end, nil
}
