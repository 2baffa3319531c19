package browser

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/page"
)

// counted is the result of one pass over the log.
type counted struct {
	stat   *stat.Result
	damage damage
}

// statList is one page of a list that comes from the statistics.
type statList[T any] struct {
	Rows        []T
	Name        string // the parameter of that name
	At          int64
	Again, Next string // addresses
}

// listView returns a page of the rows that all derives from the statistics. fill, if not nil, completes each row that is shown.
func listView[T any](s *Server, r *http.Request, title string, all func(*stat.Result, string) ([]T, Command), fill func(context.Context, []T)) (*View, error) {
	from, err := number(r, "from", 32)
	name := r.URL.Query().Get("name")
	return &View{Title: title, Doing: "Counting messages", Rest: func(ctx context.Context, out *Stream) error {
		c, err := s.stat.Get(ctx, r.URL.Query().Get("again") != "", func() (c *counted, err error) {
			c = &counted{}
			o := stat.Options{LogOnly: true, Progress: func(done, total int64) { out.progress(done, total, "", "") }}
			c.stat, err = stat.Run(ctx, s.dir, o, c.damage.add)
			return c, err
		})
		if err != nil {
			return err
		}
		out.damage = c.damage
		rows, command := all(c.stat, name)
		out.Show(command)
		list := statList[T]{Rows: rows[min(int(from), len(rows)):], Name: name, At: c.stat.At, Again: page.Link(r.URL.Path, "name", name, "again", 1)}
		if len(list.Rows) > pageRows {
			list.Rows, list.Next = list.Rows[:pageRows], page.Link(r.URL.Path, "name", name, "from", from+pageRows)
		}
		if fill != nil {
			fill(ctx, list.Rows)
		}
		out.Write(path.Base(r.URL.Path), list)
		return nil
	}}, err
}

// nameHas reports whether a topic or group contains a text, in any case.
func nameHas(stored, part string) bool {
	return strings.Contains(strings.ToLower(names.Show(stored)), strings.ToLower(part))
}

// topicRow is a topic with its share of the log.
type topicRow struct {
	stat.Share
	Total int64 // bytes of all topics
}

// topics lists the topics, the largest first.
func (s *Server) topics(r *http.Request) (*View, error) {
	return listView(s, r, "Topics", func(stat *stat.Result, part string) (rows []topicRow, _ Command) {
		for _, t := range stat.Topics {
			if nameHas(t.Name, part) {
				rows = append(rows, topicRow{t, stat.RecordBytes()})
			}
		}
		var filter []string
		if part != "" {
			filter = []string{"--where", "lower(topic) contains " + strconv.Quote(strings.ToLower(part))}
		}
		return rows, s.Command("top", "--by", "topic", "-n", 0, filter)
	}, nil)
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
		if groups[name] == nil {
			groups[name] = &Group{Name: name}
		}
		return groups[name]
	}
	for _, l := range stat.Lags {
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
		group(name).Dead = n
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b *Group) int { return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Name, b.Name)) })
}

// groups lists the groups, the largest lag first.
func (s *Server) groups(r *http.Request) (*View, error) {
	return listView(s, r, "Groups", func(stat *stat.Result, part string) ([]*Group, Command) {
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
	return listView(s, r, "Group "+names.Show(name), func(stat *stat.Result, _ string) (rows []lagRow, _ Command) {
		stored := names.Parse(name)
		for _, l := range stat.Lags {
			if l.Group == name || l.Group == stored {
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
