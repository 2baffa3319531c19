package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// ErrAmbiguous means that the bucket has several histories, and the caller must name one.
var ErrAmbiguous = errors.New("the backup has several histories")

var errNoBackup = fmt.Errorf("there is no backup at this address: %w", fs.ErrNotExist)

const idFormat = "%d-%016x"

// Histories links the packs, and returns the history with the newest state first. It fetches each pack in which another ends.
func (l *Listing) Histories(ctx context.Context) ([]*History, error) { return l.link(ctx, false) }

// Choose returns the history with an id. For "" it returns the newest, if the others ended before that began.
// If there is none, the error matches fs.ErrNotExist.
func (l *Listing) Choose(ctx context.Context, id string) (*History, error) {
	all, err := l.link(ctx, id == "")
	if err != nil {
		return nil, err
	}
	return choose(ctx, all, id)
}

func choose(ctx context.Context, all []*History, id string) (_ *History, err error) {
	if len(all) == 0 {
		return nil, errNoBackup
	}
	var fit []*History
	var at place
	_, malformed := fmt.Sscanf(id, idFormat, &at.offset, &at.sum)
	for _, h := range all {
		var fits bool
		switch {
		case id == h.ID:
			return h, nil
		case id == "":
			fits, err = h.rivals(ctx, all[0])
		case malformed == nil:
			fits, err = h.passes(ctx, at)
		}
		if err != nil {
			return nil, err
		} else if fits {
			fit = append(fit, h)
		}
	}
	switch len(fit) {
	case 0:
		return nil, fmt.Errorf("history %q: %w; the backup has %s", id, fs.ErrNotExist, describe(all))
	case 1:
		return fit[0], nil
	}
	return nil, fmt.Errorf("%w; choose one with --history: %s", ErrAmbiguous, describe(fit))
}

func describe(all []*History) string {
	var texts []string
	for _, h := range all {
		texts = append(texts, fmt.Sprintf("%s with %v", h.ID, SpanOf(h.Packs)))
	}
	return strings.Join(texts, ", and ")
}

// link returns the histories. Each start of an uploader leaves tail packs, and telling those from a fork costs a whole pack.
// With recentOnly, tail packs that a history has left far behind count as left over.
func (l *Listing) link(ctx context.Context, recentOnly bool) (all []*History, _ error) {
	ending, continued := map[place]Pack{}, map[place]bool{}
	for _, p := range l.Packs {
		q, ok := ending[p.end()]
		preferred := p.From < q.From || p.From == q.From && p.Kind == pack.Full // the longer pack, and then the full one
		if !ok || preferred {
			ending[p.end()] = p
		}
		continued[p.start()] = true
	}
	current := Newest(l.States).To
	for _, last := range slices.Backward(l.Packs) {
		endsChain := !continued[last.end()] && ending[last.end()] == last
		if !endsChain {
			continue
		}
		leftOver := recentOnly && last.To < current && isFarBehind(all, last)
		if leftOver {
			continue
		}
		if held, err := seemsHeld(ctx, all, last); err != nil {
			return nil, err
		} else if held {
			continue
		}
		all = append(all, &History{Listing: l, Packs: chainTo(ending, last.end())})
	}
	if len(all) == 0 && len(l.States) > 0 {
		all = append(all, &History{Listing: l})
	}
	slices.SortStableFunc(all, func(a, b *History) int { return cmp.Compare(SpanOf(b.Packs).Time, SpanOf(a.Packs).Time) })
	all, err := l.addRewound(ctx, joinAtGaps(all), ending)
	if err != nil {
		return nil, err
	}
	for i, h := range all {
		h.ID = fmt.Sprintf(idFormat, h.end().offset, h.end().sum)
		h.others = slices.Delete(slices.Clone(all), i, i+1)
	}
	return all, order(ctx, all)
}

// chainTo returns the packs that lead to a place without a gap.
func chainTo(ending map[place]Pack, end place) (packs []Pack) {
	for p, ok := ending[end]; ok; p, ok = ending[p.start()] {
		packs = append(packs, p)
	}
	slices.Reverse(packs)
	return packs
}

func isFarBehind(all []*History, tail Pack) bool {
	return tail.Kind == pack.Tail && slices.ContainsFunc(all, func(h *History) bool {
		p, ok := h.PackAt(tail.To)
		return ok && p.Kind == pack.Full && p.Time >= tail.Time && SpanOf(h.Packs).To-tail.To > pack.FullSize
	})
}

// seemsHeld reports whether a history holds the end of an object. If the pack there is lost, the times decide, so that the
// rest of the backup stays usable.
func seemsHeld(ctx context.Context, all []*History, o Object) (bool, error) {
	for _, h := range all {
		held, err := h.Holds(ctx, o)
		if lost, ok := Lost(err); ok {
			held, err = o.Time <= lost.Time || !o.IsPack(), nil
		}
		if held || err != nil {
			return held, err
		}
	}
	return false, nil
}

// joinAtGaps makes each run continue the newest run that ended before it. The runs come newest first.
func joinAtGaps(runs []*History) []*History {
	continued := map[*History]bool{}
	for i, h := range slices.Backward(runs) {
		for _, older := range runs[i+1:] {
			if s := SpanOf(older.Packs); s.To <= h.Packs[0].From && s.Time <= h.Packs[0].Time {
				h.Packs, continued[older] = slices.Concat(older.Packs, h.Packs), true
				break
			}
		}
	}
	return slices.DeleteFunc(runs, func(h *History) bool { return continued[h] })
}

func (h *History) has(p Pack) bool {
	own, _ := h.PackAt(p.From)
	return own == p
}
