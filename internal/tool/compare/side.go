package compare

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
)

// Store is one of the two stores.
type Store struct {
	Dir      *read.Dir
	Removals *removal.Catalog
	Report   func(finding.Finding) // receives the damage in its log, once
}

// side walks the log of one store. Its first walk surveys the log, and later walks end where that one has ended.
type side struct {
	Store
	chosen  *selection.Selection
	deleted func(context.Context, *commitlog.Record) bool

	surveyed    bool
	messages    int64            // the chosen ones
	born        map[string]*span // the born times of the chosen messages, by topic
	first, last edge             // chosen or not
	end         int64            // physical offset after the last record; 0 if there is none
	beginsLate  bool             // the log lacks its first segment
}

// span holds the inclusive bounds of some times in ms.
type span struct{ from, to int64 }

// edge is the first or the last intact record of a log.
type edge struct {
	stored, offset int64
	shared         bool // the other log has the same record at the same physical offset
}

// compare orders the edge against a record of the other log. Within one millisecond, only shared physical offsets can decide.
func (e edge) compare(r *read.LogRecord) int {
	if e.stored == r.StoreTimestamp && e.shared {
		return cmp.Compare(e.offset, r.PhysicalOffset)
	}
	return cmp.Compare(e.stored, r.StoreTimestamp)
}

// entry is a chosen message with its record. The two differ in a batch of 5.x. Both are valid until the next step of the walk.
type entry struct{ message, record *read.LogRecord }

func newSide(s Store, chosen *selection.Selection) (*side, error) {
	segments, _, err := s.Dir.Segments(finding.Ignore) // the walk reports the findings
	return &side{
		Store: s, chosen: chosen, deleted: s.Dir.Deleted(s.Report).Has, born: map[string]*span{},
		beginsLate: len(segments) > 0 && segments[0].Start > 0,
	}, err
}

// walk yields the chosen messages that the store serves. It ends after an error.
func (s *side) walk(ctx context.Context) iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		filter, limits, report := s.chosen.Bounded(), read.LogRange{}, s.Report
		if s.surveyed { // a clone keeps the counts of --where from growing
			filter, limits, report = s.chosen.Clone().Bounded(), read.LogRange{To: max(s.end, 1)}, finding.Ignore
		}
		records := find.WithArchived(ctx, s.Dir, s.Dir.Log(ctx, limits, report), find.ArchiveOptions{ByTime: true}, report)
		err := s.Dir.EachServed(ctx, records, func(r *read.LogRecord) error { // the next opening cuts an unfinished batch
			if !s.yieldMessages(ctx, &filter, r, yield) {
				return finding.ErrStop
			}
			return nil
		})
		if err != nil && !errors.Is(err, finding.ErrStop) {
			yield(entry{}, err)
		}
	}
}

func (s *side) yieldMessages(ctx context.Context, f *find.Filter, r *read.LogRecord, yield func(entry, error) bool) bool {
	s.surveyRecord(r)
	isOwn := names.Added(string(r.Topic)) || derive.StandsForLoss(&r.Record)
	if isOwn || s.deleted(ctx, &r.Record) || transfer.IsGone(s.Removals.RemovalOf, &r.Record, s.chosen.Topics) {
		return true
	}
	if !r.SysFlag.Has(message.FlagInnerBatch) {
		return !find.Match(s.Dir, f, r) || yield(s.surveyMessage(entry{r, r}), nil)
	}
	inner := find.Messages(s.Dir, f, r)
	if len(inner) == 1 && !inner[0].InBatch { // the id of a batch selects all its messages
		s.chosen.CountKeys(&r.Record)
		inner = find.Messages(s.Dir, &find.Filter{}, r)
	}
	for i := range inner {
		if !yield(s.surveyMessage(entry{&inner[i], r}), nil) {
			return false
		}
	}
	return true
}

func (s *side) surveyRecord(r *read.LogRecord) {
	if s.surveyed || r.Archive != "" {
		return
	}
	s.last = edge{stored: r.StoreTimestamp, offset: r.PhysicalOffset}
	if s.end == 0 {
		s.first = s.last
	}
	s.end = r.PhysicalOffset + int64(r.Size)
}

func (s *side) surveyMessage(e entry) entry {
	if s.surveyed {
		return e
	}
	m := e.message
	s.messages++
	s.chosen.CountKeys(&m.Record)
	if times := s.born[string(m.Topic)]; times != nil {
		times.from, times.to = min(times.from, m.BornTimestamp), max(times.to, m.BornTimestamp)
	} else {
		s.born[string(m.Topic)] = &span{m.BornTimestamp, m.BornTimestamp}
	}
	return e
}

// mayHave reports false if the survey shows that the store has no message with the topic and the born time of m.
func (s *side) mayHave(m *read.LogRecord) bool {
	times := s.born[string(m.Topic)]
	return times != nil && times.from <= m.BornTimestamp && m.BornTimestamp <= times.to
}

// endSurvey ends the first walk, and looks for the edges of the log in the other one.
func (s *side) endSurvey(other *side) {
	s.surveyed = true
	for _, e := range []*edge{&s.first, &s.last} {
		own, hasOwn, _ := s.Dir.RecordAt(e.offset, finding.Ignore) // a failure only makes Older and Newer less exact
		same, hasSame, _ := other.Dir.RecordAt(e.offset, finding.Ignore)
		e.shared = hasOwn && hasSame && keyOf(&own.Record) == keyOf(&same.Record)
	}
}

// absence returns the kind of a message of the other store that this one lacks.
func (s *side) absence(m *read.LogRecord) Kind {
	switch {
	case s.end == 0:
	case s.beginsLate && s.first.compare(m) > 0:
		return Older
	case s.last.compare(m) < 0:
		return Newer
	}
	return Only
}
