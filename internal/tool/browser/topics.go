package browser

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// maxTopics limits the topics that are counted separately. The others share a row without a name.
const maxTopics = 1 << 16

// topicRow is a topic with its share of the log.
type topicRow struct {
	Name     string
	Messages int64 // as a search counts them
	Bytes    int64 // of its intact records
	Total    int64 // bytes of all topics
}

// IsOwn reports whether the topic holds the store's bookkeeping.
func (t topicRow) IsOwn() bool { return names.Added(t.Name) }

// topics lists the topics, the largest first.
func (s *Server) topics(r *http.Request) (*View, error) {
	return listView(r, "Topics", s.topicTally, s.countTopics, func(all []topicRow, part string) ([]topicRow, Command) {
		var filter []string
		if part != "" {
			filter = []string{"--where", "lower(topic) contains " + strconv.Quote(strings.ToLower(part))}
		}
		rows := slices.DeleteFunc(slices.Clone(all), func(t topicRow) bool { return !nameHas(t.Name, part) })
		return rows, s.Command("top", "--by", "topic", "-n", 0, filter).noting("It counts intact records, and a batch as one.")
	}, nil)
}

// countTopics walks the store as a search for all messages does.
func (s *Server) countTopics(ctx context.Context, progress func(done, total int64), report func(finding.Finding)) ([]topicRow, error) {
	var logBytes, total int64
	segments, _, _ := s.dir.Segments(finding.Ignore) // the walk reports the error
	for _, seg := range segments {
		logBytes += seg.Length
	}
	byName := map[string]*topicRow{"": {}}
	rowOf := func(r *read.LogRecord) *topicRow {
		if t := byName[string(r.Topic)]; t != nil {
			return t
		}
		name := names.Parse(string(r.Topic))
		if byName[name] == nil && len(byName) <= maxTopics {
			byName[name] = &topicRow{Name: name}
		}
		return cmp.Or(byName[name], byName[""])
	}
	q := new(Query)
	walker{s.dir, &q.Filter, report}.walk(ctx, q.everywhere(ctx, s.dir, report), func(_ Place, m *read.LogRecord) bool {
		rowOf(m).Messages++
		return true
	}, func(_ Place, r *read.LogRecord) {
		if r.Damaged == "" {
			rowOf(r).Bytes += int64(r.Size)
			total += int64(r.Size)
		}
		if total%progressEvery < int64(r.Size) {
			progress(total, logBytes)
		}
	})
	var rows []topicRow
	for _, t := range byName {
		if t.Bytes > 0 {
			t.Total = total
			rows = append(rows, *t)
		}
	}
	slices.SortFunc(rows, func(a, b topicRow) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) })
	return rows, ctx.Err()
}
