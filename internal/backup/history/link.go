package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// ErrAmbiguous means that the bucket has several histories, and the caller must name one.
var ErrAmbiguous = errors.New("the backup has several histories")

var errNoBackup = fmt.Errorf("there is no backup at this address: %w", fs.ErrNotExist)

const idFormat = "%d-%016x"

// Histories links the packs, and returns the history with the newest state first. It fetches each pack in which another ends.
func (l *Listing) Histories(ctx context.Context) ([]*History, error) { return l.link(ctx, allTimes) }

// choose returns the history with an id. For "" it returns the newest, if the others ended before that began.
// If there is none, the error matches fs.ErrNotExist.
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
	return nil, ambiguous(ctx, fit)
}

// ambiguous returns the error that asks for one of some histories.
func ambiguous(ctx context.Context, fit []*History) error {
	var texts []string
	for _, h := range fit {
		text := describe([]*History{h})
		writers, _ := h.lastWriters(ctx, 1) // the choice is needed all the same
		if len(writers) > 0 && writers[0].Store != "" {
			text += " written by " + writers[0].String()
		}
		texts = append(texts, text)
	}
	return fmt.Errorf("%w; choose one with --history: %s", ErrAmbiguous, strings.Join(texts, ", and "))
}

func describe(all []*History) string {
	var texts []string
	for _, h := range all {
		texts = append(texts, fmt.Sprintf("%s with %v", h.ID, SpanOf(h.Packs)))
	}
	return strings.Join(texts, ", and ")
}

// allTimes makes link return every history.
const allTimes = math.MinInt64

// link returns the histories that may matter at a time in ms. Each start of an uploader leaves tail packs, and telling those from
// a fork costs a whole pack. So tail packs that a history has left far behind count as left over, unless they are of that time.
func (l *Listing) link(ctx context.Context, time int64) (all []*History, _ error) {
	ending, continued := map[place]Pack{}, map[place]bool{}
	for _, p := range l.Packs {
		q, ok := ending[p.end()]
		preferred := p.From < q.From || p.From == q.From && p.Kind == pack.Full // the longer pack, and then the full one
		if !ok || preferred {
			ending[p.end()] = p
		}
		continued[p.start()] = true
	}
	ends := slices.DeleteFunc(slices.Clone(l.Packs), func(p Pack) bool { return continued[p.end()] || ending[p.end()] != p })
	current := Newest(l.States).To
	isLeftOver := func(last Pack) bool {
		return time != allTimes && last.To < current && slices.ContainsFunc(all, func(h *History) bool {
			return h.isFarAhead(last) && !h.mayDifferAt(time, last, ending)
		})
	}
	for i, last := range slices.Backward(ends) {
		if isLeftOver(last) {
			continue
		}
		if held, err := seemsHeld(ctx, all, last); err != nil {
			return nil, err
		} else if held {
			continue
		}
		all = append(all, &History{Listing: l, Packs: chainTo(ending, last.end())})
		if len(all) > 1 {
			continue
		}
		// Each further end is compared with this history first.
		if err := l.learnSums(ctx, all[0].packsAround(slices.DeleteFunc(slices.Clone(ends[:i]), isLeftOver))); err != nil {
			return nil, err
		}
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

func (h *History) isFarAhead(tail Pack) bool {
	p, ok := h.PackAt(tail.To)
	return tail.Kind == pack.Tail && ok && p.Kind == pack.Full && p.Time >= tail.Time && SpanOf(h.Packs).To-tail.To > pack.FullSize
}

// mayDifferAt reports whether the packs that lead to a tail may have been another, live history at a time.
func (h *History) mayDifferAt(time int64, tail Pack, ending map[place]Pack) bool {
	if passed, _ := h.PackAt(tail.To); time > passed.Time {
		return false
	}
	for p, ok := tail, true; ok && !h.has(p); p, ok = ending[p.start()] {
		if p.Oldest <= time {
			return true
		}
	}
	return false
}

// seemsHeld reports whether one of some histories seems to hold the end of an object.
func seemsHeld(ctx context.Context, all []*History, o Object) (bool, error) {
	for _, h := range all {
		if held, err := h.seemsToHold(ctx, o); held || err != nil {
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
