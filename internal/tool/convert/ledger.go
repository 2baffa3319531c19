package convert

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// account names the pending messages of one kind. Its queue holds their records, so it survives a move of the log.
type account struct {
	group, topic, kind string
	queue              names.Queue
}

func (a account) String() string {
	if a.group == "" {
		return fmt.Sprintf("topic %s: %s", a.topic, a.kind)
	}
	return fmt.Sprintf("group %s, topic %s: %s", a.group, a.topic, a.kind)
}

// span holds the queue offsets from from to before to.
type span struct{ from, to int64 }

// ledger holds all pending messages of a store. Consecutive messages share a span.
type ledger map[account][]span

func (l ledger) add(a account, from, to int64) {
	if spans := l[a]; from < to && len(spans) > 0 && spans[len(spans)-1].to == from {
		spans[len(spans)-1].to = to
	} else if from < to {
		l[a] = append(spans, span{from, to})
	}
}

// difference counts the messages of an account that only one ledger has.
type difference struct {
	account
	count, first int64
}

// without returns what l has and other lacks, in a fixed order.
func (l ledger) without(other ledger) (all []difference) {
	for a, spans := range l {
		d := difference{account: a}
		for _, s := range subtract(spans, other[a]) {
			if d.count == 0 {
				d.first = s.from
			}
			d.count += s.to - s.from
		}
		if d.count > 0 {
			all = append(all, d)
		}
	}
	slices.SortFunc(all, func(a, b difference) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic), cmp.Compare(a.kind, b.kind), a.queue.Compare(b.queue))
	})
	return all
}

// subtract returns the parts of a that are not in b. It sorts both.
func subtract(a, b []span) (rest []span) {
	for _, spans := range [][]span{a, b} {
		slices.SortFunc(spans, func(x, y span) int { return cmp.Compare(x.from, y.from) })
	}
	for _, s := range a {
		for len(b) > 0 && b[0].to <= s.from {
			b = b[1:]
		}
		for i := 0; i < len(b) && b[i].from < s.to; i++ {
			if s.from < b[i].from {
				rest = append(rest, span{s.from, b[i].from})
			}
			s.from = max(s.from, b[i].to)
		}
		if s.from < s.to {
			rest = append(rest, s)
		}
	}
	return rest
}
