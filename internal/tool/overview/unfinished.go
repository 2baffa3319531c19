package overview

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// grace is how long a message may be due, or a transaction open, before it counts as stuck. A broker saves its progress sooner.
const grace = time.Minute

// unfinished sums up the pending messages of a store.
type unfinished struct {
	Piles      []*pile // of stuck messages, the largest first
	Stuck      int64
	Waiting    int64 // not due yet
	Incomplete bool  // a part of the store was not read
}

// pileKey is what the messages of a pile have in common.
type pileKey struct{ Kind, Topic, Group string }

// pile counts stuck messages.
type pile struct {
	pileKey
	Count int64
	Since int64 // ms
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
	u, piles := &unfinished{}, map[pileKey]*pile{}
	report := func(f finding.Finding) { u.Incomplete = u.Incomplete || f.Severity != finding.Info }
	if f, missing := d.MissingLog(ctx); missing {
		report(f)
	}
	for it, err := range pending.List(ctx, d, pending.Query{}, report) {
		if err != nil {
			u.Incomplete = true // the check names the file
			break
		}
		since := cmp.Or(it.Due, it.Record.StoreTimestamp)
		if it.Kind != pending.Dead && it.Kind != pending.GivenUp && since > now.Add(-grace).UnixMilli() {
			u.Waiting++
			continue
		}
		key := pileKey{it.Kind, it.Topic, it.Group}
		if piles[key] == nil && len(piles) < maxTopics {
			piles[key] = &pile{pileKey: key, Since: since}
		}
		if p := piles[key]; p != nil {
			p.Count, p.Since = p.Count+1, min(p.Since, since)
		}
		u.Stuck++
	}
	u.Piles = slices.SortedFunc(maps.Values(piles), func(a, b *pile) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group))
	})
	data.unfinished = u
}
