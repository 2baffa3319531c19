package browser

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// tally is the result of reading the whole store.
type tally[T any] struct {
	value  T
	at     int64 // ms
	damage damage
}

// counter reads the whole store.
type counter[T any] func(ctx context.Context, progress func(done, total int64), report func(finding.Finding)) (T, error)

// statList is one page of a list that comes from a tally.
type statList[R any] struct {
	Rows        []R
	Name        string // the parameter of that name
	At          int64
	Again, Next string // addresses
}

// listView returns a page of the rows that all derives from a tally. fill, if not nil, completes each row that is shown.
func listView[T, R any](
	r *http.Request, title string, cache *Cache[tally[T]], count counter[T], all func(T, string) ([]R, Command), fill func(context.Context, []R),
) (*View, error) {
	from, err := Number(r, "from", 32)
	name := r.URL.Query().Get("name")
	return &View{Title: title, Doing: "Counting messages", Rest: func(ctx context.Context, out *Stream) error {
		t, err := cache.Get(ctx, r.URL.Query().Get("again") != "", func() (t *tally[T], err error) {
			t = &tally[T]{at: time.Now().UnixMilli()}
			t.value, err = count(ctx, func(done, total int64) { out.progress(done, total, "", "") }, t.damage.add)
			return t, err
		})
		if err != nil {
			return err
		}
		out.damage = t.damage
		rows, command := all(t.value, name)
		out.Show(command)
		rows, next := pageOf(rows, from, pageRows)
		list := statList[R]{Rows: rows, Name: name, At: t.at, Again: page.Link(r.URL.Path, "name", name, "again", 1)}
		if next > 0 {
			list.Next = page.Link(r.URL.Path, "name", name, "from", next)
		}
		if fill != nil {
			fill(ctx, rows)
		}
		out.Write(path.Base(r.URL.Path), list)
		return nil
	}}, err
}

// nameHas reports whether a topic or group contains a text, in any case.
func nameHas(stored, part string) bool {
	return strings.Contains(strings.ToLower(names.Show(stored)), strings.ToLower(part))
}

// countLags returns the lags. It counts the dead letters with the query of their links.
func (s *Server) countLags(ctx context.Context, progress func(done, total int64), report func(finding.Finding)) (*stat.Result, error) {
	result, err := stat.Run(ctx, s.dir, stat.Options{LogOnly: true, Progress: progress}, report)
	if err != nil || len(result.DeadLetters) == 0 {
		return result, err
	}
	clear(result.DeadLetters)
	for it, err := range pending.List(ctx, s.dir, pending.Query{Kinds: []string{pending.Dead}}, report) {
		if err != nil {
			report(unreadable(err))
			break
		}
		result.DeadLetters[it.Group]++
	}
	return result, ctx.Err()
}

// Lags returns the lags in the topics that hold messages, the largest first.
func Lags(result *stat.Result) []stat.GroupLag {
	return slices.DeleteFunc(slices.Clone(result.Lags), func(l stat.GroupLag) bool { return names.Added(l.Topic) })
}

// Group sums up a group.
type Group struct {
	Name                      string
	Topics                    []string // those with the largest lag
	Lag, Queues, Behind, Dead int64
}

// Groups sums up each group, the largest lag first.
func Groups(stat *stat.Result) []*Group {
	groups := map[string]*Group{}
	group := func(name string) *Group {
		stored := names.Parse(name)
		if groups[stored] == nil {
			groups[stored] = &Group{Name: name}
		}
		return groups[stored]
	}
	for _, l := range Lags(stat) {
		g := group(l.Group)
		g.Lag, g.Queues, g.Behind = g.Lag+l.Lag, g.Queues+1, g.Behind+min(l.Lag, 1)
		if len(g.Topics) <= rowKeys && !slices.Contains(g.Topics, l.Topic) {
			g.Topics = append(g.Topics, l.Topic)
		}
		if len(g.Topics) > rowKeys {
			g.Topics[rowKeys] = "…"
		}
	}
	for name, n := range stat.DeadLetters {
		group(name).Dead += n
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b *Group) int { return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Name, b.Name)) })
}

// groups lists the groups, the largest lag first.
func (s *Server) groups(r *http.Request) (*View, error) {
	return listView(r, "Groups", s.lagTally, s.countLags, func(stat *stat.Result, part string) ([]*Group, Command) {
		rows := slices.DeleteFunc(Groups(stat), func(g *Group) bool { return !nameHas(g.Name, part) })
		var filter []string
		if part != "" {
			for _, g := range rows {
				filter = append(filter, "--group", g.Name)
			}
		}
		if len(rows) == 0 {
			filter = options("--group", part)
		}
		return rows, s.Command("top", "--by", "lag", "-n", 0, filter).noting("It has a row for each queue.")
	}, nil)
}

// lagRow is a group's place in one queue.
type lagRow struct {
	stat.GroupLag
	Next   string // the address of the first message that the group has not consumed
	Stored int64  // its store time
}

// group lists the queues of one group.
func (s *Server) group(r *http.Request) (*View, error) {
	name := r.URL.Query().Get("name")
	if name == "" {
		return nil, badRequest{"name: the address must name a group, as in /group?name=billing"}
	}
	return listView(r, "Group "+names.Show(name), s.lagTally, s.countLags, func(stat *stat.Result, _ string) (rows []lagRow, _ Command) {
		for _, l := range Lags(stat) {
			if names.Same(l.Group, name) {
				rows = append(rows, lagRow{GroupLag: l})
			}
		}
		return rows, s.Command("top", "--by", "lag", "-n", 0, "--group", name)
	}, func(ctx context.Context, rows []lagRow) {
		archives := s.dir.Archives()
		defer archives.Close()
		for i, l := range rows {
			hasGaps := archives.IsCompacted(l.Topic) && l.End-l.Lag != l.Offset // the lag then does not lead to the message
			if l.Lag > 0 && !hasGaps && ctx.Err() == nil {
				s.findNext(&rows[i])
			}
		}
	})
}

// findNext looks up the first message that a group has not consumed. The row stays as it is if no unit leads there.
func (s *Server) findNext(l *lagRow) {
	u, ok, err := s.dir.UnitAt(l.Topic, l.QueueID, max(l.Offset, l.End-l.Lag-l.Lost))
	if err != nil || !ok || !u.Valid() || u.IsFiller() {
		return
	}
	if rec, ok, err := s.dir.RecordAt(u.PhysicalOffset, finding.Ignore); err == nil && ok {
		l.Next, l.Stored = page.Link("/record", "offset", u.PhysicalOffset), rec.StoreTimestamp
	}
}
