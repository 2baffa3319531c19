package overview

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Limits of what a page shows.
const (
	maxFindings = 200
	maxRows     = 50
	maxSegments = 400
	maxFillers  = 5 // topics in a segment
)

// Segment is one file of the commit log and the topics that fill it.
type Segment struct {
	derive.Segment
	Records     int64 // with the damaged ones
	Bytes       int64 // of intact records
	First, Last int64 // store times in milliseconds; 0 without an intact record
	Topics      []Use // the largest first, at most five
	byTopic     map[string]int64
}

// Use is a topic's share of the space.
type Use struct {
	Topic string
	Bytes int64
}

// Data is the content of a page.
type Data struct {
	Dir      string // the name that the user gave
	Stat     *stat.Result
	Check    check.Stats
	Findings []finding.Finding // the first errors, then the first warnings
	Infos    int64
	Segments []Segment
	Open     []transactions.Transaction // the first unfinished transactions
	OpenAll  int64                      // number of all of those
	Errors   []string                   // what could not be read

	openFrom   int64             // the position of Open among all
	todo       []finding.Problem // covers the findings that are not listed too
	store      remedy.Store
	unfinished *unfinished // nil if the data is not from Collect
}

// Collect reads a store. Data.Errors lists what could not be read; Collect itself fails only if ctx ends.
func Collect(ctx context.Context, d *read.Dir, name string) (*Data, error) {
	data := &Data{Dir: name}
	var warnings []finding.Finding
	var all finding.Summary
	for f, err := range check.Run(ctx, d, check.Options{Max: maxFindings, Stats: &data.Check}) {
		if err == nil {
			all.Add(f)
		}
		switch {
		case err != nil:
			data.addError(err)
		case f.Severity == finding.Info:
			data.Infos++
		case f.Severity == finding.Error && len(data.Findings) < maxFindings:
			data.Findings = append(data.Findings, f)
		case f.Severity == finding.Warning && len(warnings) < maxFindings:
			warnings = append(warnings, f)
		}
	}
	data.Findings = append(data.Findings, warnings[:min(len(warnings), maxFindings-len(data.Findings))]...)
	data.store = d.Store
	data.store.Dir = cmp.Or(d.Store.Dir, name)
	all.Loses = data.Check.Loss.Possible()
	data.todo = all.Problems(data.store)
	figures, err := stat.Run(ctx, d, stat.Options{}, func(f finding.Finding) {
		if f.Kind == finding.Unreadable {
			data.addError(errors.New(f.Text))
		}
	})
	if err != nil {
		data.addError(err)
	}
	data.Stat = cmp.Or(figures, &stat.Result{})
	data.collectSegments(ctx, d)
	data.collectTransactions(ctx, d, 0, finding.Ignore) // the check has the findings
	data.collectUnfinished(ctx, d, time.Now())
	return data, ctx.Err()
}

func (data *Data) addError(err error) {
	if len(data.Errors) < maxRows && !slices.Contains(data.Errors, err.Error()) { // several parts report the same error
		data.Errors = append(data.Errors, err.Error())
	}
}

// collectSegments records when each file was filled, and by which topics.
func (data *Data) collectSegments(ctx context.Context, d *read.Dir) {
	segs, _, err := d.Segments(finding.Ignore)
	if err != nil {
		data.addError(err)
	}
	for _, s := range segs {
		data.Segments = append(data.Segments, Segment{Segment: s, byTopic: make(map[string]int64)})
	}
	i := 0
	for r, err := range d.WithoutKept().Log(ctx, read.LogRange{}, finding.Ignore) {
		if err != nil {
			data.addError(err)
			continue
		}
		for i < len(data.Segments)-1 && data.Segments[i].File != r.File {
			i++
		}
		if i < len(data.Segments) {
			data.Segments[i].add(&r)
		}
	}
	for i := range data.Segments {
		data.Segments[i].rank()
	}
}

// maxTopics limits how many topics are counted separately in a segment.
const maxTopics = 1 << 12

func (s *Segment) add(r *read.LogRecord) {
	s.Records++
	if r.Damaged != "" {
		return
	}
	s.Bytes += int64(r.Size)
	if s.First == 0 || r.StoreTimestamp < s.First {
		s.First = r.StoreTimestamp
	}
	s.Last = max(s.Last, r.StoreTimestamp)
	if _, known := s.byTopic[string(r.Topic)]; known || len(s.byTopic) < maxTopics {
		s.byTopic[string(r.Topic)] += int64(r.Size)
	} else {
		s.byTopic[stat.Others] += int64(r.Size)
	}
}

// rank keeps the topics that take the most space.
func (s *Segment) rank() {
	for t, n := range s.byTopic {
		s.Topics = append(s.Topics, Use{t, n})
	}
	s.byTopic = nil
	slices.SortFunc(s.Topics, func(a, b Use) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic)) })
	if len(s.Topics) > maxFillers {
		rest := Use{Topic: stat.Others}
		for _, u := range s.Topics[maxFillers-1:] {
			rest.Bytes += u.Bytes
		}
		s.Topics = append(s.Topics[:maxFillers-1:maxFillers-1], rest)
	}
}

// collectTransactions counts the open, given-up and lost transactions, and records one page of them from a position on.
func (data *Data) collectTransactions(ctx context.Context, d *read.Dir, from int64, report func(finding.Finding)) {
	data.openFrom = from
	for t, err := range transactions.List(ctx, d, transactions.Query{Unfinished: true}, report) {
		if err != nil {
			data.addError(err)
			continue
		}
		data.OpenAll++
		if data.OpenAll > from && len(data.Open) < maxRows {
			data.Open = append(data.Open, t)
		}
	}
}
