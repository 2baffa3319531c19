package history

import (
	"cmp"
	"context"
	"slices"
)

// order puts the history first that was uploaded to last. The states decide, because store times may be wrong.
func order(ctx context.Context, all []*History) error {
	for _, h := range all {
		for states := h.StatesIn(SpanOf(h.Packs)); len(all) > 1 && len(states) > 0 && h.updated == 0; states = states[:len(states)-1] {
			if held, err := h.seemsToHold(ctx, states[len(states)-1]); err != nil {
				return err
			} else if held {
				h.updated = states[len(states)-1].Time
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *History) int { return cmp.Compare(b.updated, a.updated) })
	return nil
}

// addRewound adds the history of a store that has gone back, and has no new record yet. Only its state tells it from an
// uploader that lags.
func (l *Listing) addRewound(ctx context.Context, all []*History, ending map[place]Pack) ([]*History, error) {
	o := Newest(l.States)
	if firstAfter(l.Packs, o.To) == len(l.Packs) || o.Kind == "" {
		return all, nil
	}
	packs := chainTo(ending, o.end())
	lacksPacks := len(packs) == 0 && o.To > 0
	if lacksPacks || slices.ContainsFunc(all, func(h *History) bool { return h.end() == o.end() }) {
		return all, nil
	}
	s, err := l.State(ctx, o)
	if l.doWithout(err) { // verify reports it
		return all, nil
	} else if err != nil || !s.Rewound {
		return all, err
	}
	return slices.Insert(all, 0, &History{Listing: l, Packs: packs}), nil
}

// Newest returns the object with the latest time, or zero.
func Newest(objects []Object) Object {
	if len(objects) == 0 {
		return Object{}
	}
	return slices.MaxFunc(objects, func(a, b Object) int { return cmp.Or(byTime(a, b), byEnd(a, b)) })
}

// maxExamined limits the states for which rivals and Wrote fetch packs. Those of a quiet writer end with packs, and need none.
const maxExamined = 64

// rivals reports whether h is the newest history, or got a state after the first one that only the newest has.
func (h *History) rivals(ctx context.Context, newest *History) (bool, error) {
	if h == newest {
		return true, nil
	}
	earlier := slices.DeleteFunc(slices.Clone(h.StatesIn(SpanOf(newest.Packs))), func(o Object) bool { return o.Time > h.updated })
	slices.SortFunc(earlier, byTime)
	for i, o := range earlier {
		p, ok := newest.PackAt(o.To - 1)
		tooCostly := p.To > o.To && i < len(earlier)-maxExamined // a state that ends inside a pack needs a fetch of that pack
		if !ok || h.has(p) || tooCostly {
			continue
		}
		own, err := newest.seemsToHold(ctx, o)
		shared := true
		if own {
			shared, err = h.seemsToHold(ctx, o)
		}
		if err != nil || !shared {
			return true, err
		}
	}
	return false, nil
}

// Wrote is Holds for a state, but also refuses one that came when the history had gone further. That state is of another copy of
// the store, whose consumers may have read more.
func (h *History) Wrote(ctx context.Context, state Object) (bool, error) {
	return h.wrote(ctx, state, (*History).Holds)
}

func (h *History) wrote(ctx context.Context, state Object, holds holdTest) (bool, error) {
	if held, err := holds(h, ctx, state); !held {
		return false, err
	}
	further := slices.Clone(endingIn(h.States, state.To, h.end().offset))
	further = slices.DeleteFunc(further, func(o Object) bool { return o.Time >= state.Time })
	for _, o := range further[:min(len(further), maxExamined)] {
		if held, err := h.seemsToHold(ctx, o); held || err != nil {
			return false, err
		}
	}
	return true, nil
}

// Alternatives returns the note for a user who has named no history, or "" if the bucket has no other.
func (h *History) Alternatives() string {
	if len(h.others) == 0 {
		return ""
	}
	return "this is the history " + cmp.Or(h.chosenFor, "of the latest upload") + "; --history can choose " + describe(h.others)
}
