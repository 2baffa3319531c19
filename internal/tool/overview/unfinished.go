package overview

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// unfinished sums up the pending messages of a store.
type unfinished struct {
	Piles      []*pile // of stuck messages, the largest first
	At         int64   // the time at which they are stuck, in ms
	Stuck      int64
	Waiting    int64 // not due yet
	Incomplete bool  // a part of the store was not read
}

// pileKey is the query that lists a pile. An empty group selects all groups.
type pileKey struct{ Kind, Topic, Group string }

// pile counts stuck messages.
type pile struct {
	pileKey
	Count int64
	Since int64 // ms
	shown bool  // it is the own pile of a message
}

// Noun names one message of the pile.
func (p *pile) Noun() string {
	switch p.Kind {
	case pending.Dead:
		return "dead letter"
	case pending.Transaction:
		return "open transaction"
	case pending.GivenUp:
		return "given-up transaction"
	case pending.Unacknowledged:
		return "unacknowledged message"
	case pending.Delay:
		return "overdue delayed message"
	}
	return "overdue " + p.Kind
}

// collectUnfinished counts what "storectl pending" lists.
func (data *Data) collectUnfinished(ctx context.Context, d *read.Dir, now time.Time) {
	u, piles := &unfinished{At: now.UnixMilli()}, map[pileKey]*pile{}
	report := func(f finding.Finding) { u.Incomplete = u.Incomplete || f.Severity != finding.Info }
	if f, missing := d.MissingLog(ctx); missing {
		report(f)
	}
	for it, err := range pending.List(ctx, d, pending.Query{}, report) {
		if err != nil {
			u.Incomplete = true // the check names the file
			break
		}
		if !it.IsStuckAt(u.At) {
			u.Waiting++
			continue
		}
		u.Stuck++
		addToPiles(piles, &it)
	}
	maps.DeleteFunc(piles, func(_ pileKey, p *pile) bool { return !p.shown })
	u.Piles = slices.SortedFunc(maps.Values(piles), func(a, b *pile) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group))
	})
	data.unfinished = u
}

// addToPiles counts a message in each pile whose query lists it: also under the topic that holds it, and without its group.
func addToPiles(piles map[pileKey]*pile, it *pending.Item) {
	own := pileKey{it.Kind, names.Parse(it.Topic), names.Parse(it.Group)}
	for _, topic := range slices.Compact([]string{own.Topic, names.Parse(string(it.Record.Topic))}) {
		for _, group := range slices.Compact([]string{own.Group, ""}) {
			key := pileKey{it.Kind, topic, group}
			if piles[key] == nil && len(piles) < 4*maxTopics {
				piles[key] = &pile{pileKey: key, Since: it.Since()}
			}
			if p := piles[key]; p != nil {
				p.Count, p.Since, p.shown = p.Count+1, min(p.Since, it.Since()), p.shown || key == own
			}
		}
	}
}
