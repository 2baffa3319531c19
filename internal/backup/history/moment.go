package history

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
)

// Latest is the time of a caller that wants the newest moment.
const Latest = math.MaxInt64

// ChooseAt is [Listing.ChooseAt], but for "" it returns the history that was live at a time in ms.
func (l *Listing) ChooseAt(ctx context.Context, id string, time int64) (*History, error) {
	if id != "" {
		all, err := l.Histories(ctx)
		if err != nil {
			return nil, err
		}
		return choose(ctx, all, id)
	}
	all, err := l.link(ctx, time)
	if err != nil {
		return nil, err
	}
	newest := Newest(l.States)
	if time < newest.Time && len(all) > 1 {
		return liveAt(ctx, all, time)
	}
	if err := l.unreadable[newest.Name]; err != nil && time >= newest.Time {
		if _, lost := Lost(err); !lost { // only that state tells whether the store has gone back
			return nil, err
		}
	}
	return choose(ctx, all, "")
}

// liveAt returns the history whose log a store had at a time.
//
// Say a store puts a at 10:00 and b at 10:10. At 11:00 it is restored to 10:05, puts c at 11:01, and uploads that at 11:02.
// The histories are ab and ac. Both have records before 10:30, but only ab was live then. The last state before the time shows
// that. From 11:01 on, ac is live, although its first state is later: ab has had its last state, and ac has a record of its own.
// If ab got a state after 11:02 too, two stores were live, and the user must choose.
func liveAt(ctx context.Context, all []*History, time int64) (*History, error) {
	live, err := lastUploaded(ctx, all, time)
	if err != nil {
		return nil, err
	}
	for _, h := range slices.Backward(all) {
		if h == live {
			continue
		}
		later, err := h.rivals(ctx, live)
		if err != nil {
			return nil, err
		} else if !later {
			continue
		}
		begun, err := h.hasLeft(ctx, live, time)
		if err != nil {
			return nil, err
		} else if !begun {
			continue
		}
		if overlap, err := live.rivals(ctx, h); err != nil {
			return nil, err
		} else if overlap {
			return nil, ambiguous(ctx, slices.DeleteFunc(slices.Clone(all), func(o *History) bool { return o != h && o != live }))
		}
		if live.updated <= time { // otherwise the store times of h are wrong, or it has come from another URL
			live = h
		}
	}
	if live != all[0] {
		live.chosenFor = "that was live at " + TimeText(time)
	}
	return live, nil
}

// lastUploaded returns the history that got the last state up to a time. Of several that share the state, it returns the one that
// ended first, because the others have branched off later. Before the first state, all with a record that early count.
func lastUploaded(ctx context.Context, all []*History, time int64) (*History, error) {
	states := slices.DeleteFunc(slices.Clone(all[0].States), func(o Object) bool { return o.Time > time })
	slices.SortStableFunc(states, byTime)
	var fit []*History
	for _, o := range slices.Backward(states[max(0, len(states)-maxExamined):]) {
		for _, h := range all {
			wrote, err := h.wrote(ctx, o, (*History).seemsToHold)
			if err != nil {
				return nil, err
			} else if wrote {
				fit = append(fit, h)
			}
		}
		if len(fit) > 0 {
			break
		}
	}
	if len(fit) == 0 {
		fit = slices.DeleteFunc(slices.Clone(all), func(h *History) bool { return h.updated == 0 || SpanOf(h.Packs).Oldest > time })
	}
	if len(fit) == 0 {
		return all[0], nil
	}
	return slices.MinFunc(fit, func(a, b *History) int { return cmp.Compare(a.updated, b.updated) }), nil
}

// hasLeft reports whether the history has a record up to a time that another one lacks.
func (h *History) hasLeft(ctx context.Context, other *History, time int64) (left bool, err error) {
	end, err := h.EndAt(ctx, time)
	if p, ok := h.PackAt(end - 1); err == nil && ok && !other.has(p) {
		var shared bool
		shared, err = h.sharesUpTo(ctx, other, p, end)
		left = !shared
	}
	if err != nil && !h.doWithout(err) {
		return false, fmt.Errorf("find the history of %s: %w", TimeText(time), err)
	}
	return left && err == nil, nil
}

// sharesUpTo reports whether another history has the same log up to a physical offset in a pack.
func (h *History) sharesUpTo(ctx context.Context, other *History, p Pack, offset int64) (bool, error) {
	if offset == p.To {
		return other.passes(ctx, p.end())
	}
	log, err := h.Read(ctx, p)
	if err != nil {
		return false, err
	}
	return other.passes(ctx, place{offset, p.Before.Extend(log[:offset-p.From])})
}
