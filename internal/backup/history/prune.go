package history

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// States that are older than a day thin out to one an hour. Both are in ms.
const hour, day = 3600 * 1000, 24 * 3600 * 1000

// Pruned is the result of [Listing.Prune].
type Pruned struct {
	Deleted []string // names of objects
	Bytes   int64
	// Others has the ids of the further histories that stay.
	Others []string
	// Warnings reports a deletion that the bucket has refused. Prune has stopped there.
	Warnings []string
}

// PruneOptions configure [Listing.Prune]. The zero value works.
type PruneOptions struct {
	// DryRun only reports what would be deleted.
	DryRun bool
	// History names the history in use. The others go once their ends have the age, except that of the latest upload.
	// By default each keeps its last moment, because its store may only be idle, and Prune fails with [ErrAmbiguous]
	// if a restore would.
	History string
}

// Prune deletes what no restore to a moment within maxAge needs. With 0, no message expires. A restore needs the whole log that
// the store had then. Prune also deletes old claims and tail packs that a full pack covers, and thins out states to one an hour after a day.
// It is safe beside an upload, and may be interrupted. It deletes nothing if it lacks a key, or cannot read an object that it must look at.
func (l *Listing) Prune(ctx context.Context, now time.Time, maxAge time.Duration, opts PruneOptions) (*Pruned, error) {
	p := &pruner{Listing: l, now: now.UnixMilli(), keep: map[Object]bool{}, named: map[string]bool{}, filesBefore: math.MaxInt64}
	if maxAge > 0 {
		p.cutoff = now.Add(-maxAge).UnixMilli()
	}
	groups, err := p.plan(ctx, opts.History)
	if err != nil {
		return nil, fmt.Errorf("nothing was deleted: %w", err)
	}
	unneeded := make([][]bucket.Object, len(groups))
	for i, group := range groups {
		for _, o := range group {
			unneeded[i] = append(unneeded[i], bucket.Object{Name: o.String(), Size: o.Size})
		}
	}
	unneeded = append(unneeded, l.spareClaims())
	done := &Pruned{Others: p.others}
	if !opts.DryRun {
		return done, l.deleteAll(ctx, unneeded, done)
	}
	for _, o := range slices.Concat(unneeded...) {
		done.add(o)
	}
	return done, nil
}

// spareClaims returns the claims that an uploader would delete, oldest first: all but the last two.
func (l *Listing) spareClaims() []bucket.Object {
	slices.SortFunc(l.claims, func(a, b bucket.Object) int { return strings.Compare(a.Name, b.Name) })
	l.claims = slices.Compact(l.claims)
	return l.claims[:max(0, len(l.claims)-2)]
}

// pruner decides what stays. Times are in ms.
type pruner struct {
	*Listing
	now, cutoff int64
	keep        map[Object]bool // has all states and packs of the histories
	named       map[string]bool // the files of the states that stay
	others      []string        // the ids of the histories that stay beside the chosen one
	filesBefore int64           // a later file may belong to a state that is on its way
}

// plan returns the unneeded objects in groups. Each comes before those that it needs, so an interruption leaves a sound backup.
func (p *pruner) plan(ctx context.Context, id string) ([][]Object, error) {
	if err := KeyError(p.Locked); err != nil {
		return nil, err
	}
	all, err := p.Histories(ctx)
	if err != nil {
		return nil, err
	}
	chosen, err := choose(ctx, all, id)
	if err != nil {
		return nil, err
	}
	var live []*History
	for _, h := range all {
		if stays, err := p.planHistory(ctx, h, h == chosen || h == all[0] || id == ""); err != nil {
			return nil, err
		} else if stays {
			live = append(live, h)
			if h != chosen {
				p.others = append(p.others, h.ID)
			}
		}
	}
	states, err := p.planStrays(ctx)
	if err != nil {
		return nil, err
	}
	var unlinked, branches, oldest []Object
	for _, o := range p.Packs {
		switch keep, linked := p.keep[o]; {
		case keep:
		case slices.ContainsFunc(live, func(h *History) bool { return h.has(o) }):
			oldest = append(oldest, o)
		case linked:
			branches = append(branches, o)
		default:
			unlinked = append(unlinked, o)
		}
	}
	spare, err := p.spareOf(ctx, all, unlinked)
	if err != nil {
		return nil, err
	}
	files := slices.DeleteFunc(slices.Clone(p.Files), func(o Object) bool { return p.named[o.String()] || o.Time >= p.filesBefore })
	groups := [][]Object{states, files, spare}
	for _, o := range slices.Backward(branches) { // one by one, because the packs after a hole could seem to continue a live history
		groups = append(groups, []Object{o})
	}
	return append(groups, oldest), p.Doubt()
}

// planHistory marks what a history needs, and reports whether it stays.
func (p *pruner) planHistory(ctx context.Context, h *History, wanted bool) (stays bool, _ error) {
	span := SpanOf(h.Packs)
	states, err := h.ownStates(ctx, span, (*History).Holds)
	if err != nil {
		return false, err
	}
	for _, o := range slices.Concat(states, h.Packs) {
		p.mark(o, false)
	}
	hasRecentRecords := p.cutoff <= span.Time && span.Time <= p.now
	if !wanted && h.updated < p.cutoff && !hasRecentRecords {
		return false, nil
	}
	from := span.To
	states = p.thin(states)
	if len(states) == 0 { // the first upload may go on
		from, p.filesBefore = 0, 0
	} else {
		p.filesBefore = min(p.filesBefore, max(states[0].Time, states[len(states)-1].Time-day))
	}
	defer p.FetchAhead(ctx, states)()
	for _, o := range states {
		start, err := p.keepState(ctx, o)
		if err != nil {
			return false, err
		}
		from = min(from, start)
	}
	needed := false
	for i, o := range h.Packs {
		lastFull := !slices.ContainsFunc(h.Packs[i+1:], isFull) // an uploader continues there
		needed = needed || o.To > from || o.Time >= p.cutoff || lastFull
		p.mark(o, needed)
	}
	return true, nil
}

func isFull(p Pack) bool { return p.Kind == pack.Full }

func (p *pruner) mark(o Object, needed bool) { p.keep[o] = p.keep[o] || needed }

// thin returns the states of a history that stay. A state serves until the next one, so its age counts from then.
func (p *pruner) thin(states []Object) (kept []Object) {
	newest := newestTime(states)
	for i, o := range states {
		if i+1 == len(states) || o.Time == newest {
			kept = append(kept, o)
			continue
		}
		servedUntil := states[i+1].Time
		firstOfHour := len(kept) == 0 || kept[len(kept)-1].Time/hour != o.Time/hour
		servedInLastDay := servedUntil >= p.now-day
		if servedUntil >= p.cutoff && (firstOfHour || servedInLastDay) {
			kept = append(kept, o)
		}
	}
	return kept
}

// keepState keeps a state with its files, and returns where its log starts.
func (p *pruner) keepState(ctx context.Context, o Object) (int64, error) {
	s, err := p.State(ctx, o)
	if err != nil {
		return 0, err
	}
	p.mark(o, true)
	for name := range s.Objects() {
		p.named[name] = true
	}
	return s.LogStart, nil
}

// planStrays decides about the states whose packs are missing, and returns all states that go.
func (p *pruner) planStrays(ctx context.Context) (unneeded []Object, _ error) {
	newest := newestTime(p.States)
	var kept []Object
	for _, o := range p.States {
		keep, linked := p.keep[o]
		if !linked && (o.Time >= p.cutoff || o.Time == newest) {
			kept = append(kept, o)
		} else if !keep {
			unneeded = append(unneeded, o)
		}
	}
	defer p.FetchAhead(ctx, kept)()
	for _, o := range kept {
		if _, err := p.keepState(ctx, o); err != nil {
			return nil, err
		}
	}
	return unneeded, nil
}

// spareOf returns those packs that can go, of some that no history uses.
func (p *pruner) spareOf(ctx context.Context, all []*History, unlinked []Pack) (spare []Pack, _ error) {
	var covers []Pack
	for _, o := range unlinked {
		if cover, ok := p.coverOf(all[0], o); ok && p.keep[cover] {
			covers = append(covers, cover)
		}
	}
	if err := p.learnSums(ctx, covers); err != nil {
		return nil, err
	}
	for _, o := range unlinked {
		if goes, err := p.isSpare(ctx, all, o); err != nil {
			return nil, err
		} else if goes {
			spare = append(spare, o)
		}
	}
	return spare, nil
}

// coverOf returns the pack of a history that makes an unused one needless, if their bytes agree. A running uploader may continue
// a tail pack until a full pack covers it.
func (p *pruner) coverOf(h *History, o Pack) (Pack, bool) {
	cover, ok := h.PackAt(o.To - 1)
	replacesTail := !isFull(o) && isFull(cover) && cover.From <= o.From
	return cover, ok && (replacesTail || !p.keep[cover])
}

func (p *pruner) isSpare(ctx context.Context, all []*History, o Pack) (bool, error) {
	for _, h := range all {
		cover, ok := p.coverOf(h, o)
		if !ok {
			continue
		}
		if p.keep[cover] && !p.isSound(cover) {
			if _, err := p.Read(ctx, cover); err != nil {
				return false, err
			}
		}
		if held, err := h.Holds(ctx, o); held || err != nil {
			return held, err
		}
	}
	return false, nil
}
