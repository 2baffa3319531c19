package overview

import (
	_ "embed"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/tool/browser"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
)

//go:embed page.html
var pageText string

// Write writes the page of a store. The page loads nothing and has no links to other pages.
func Write(w io.Writer, data *Data) error {
	t, err := page.New().Parse(pageText + `{{define "command"}}{{end}}`)
	if err != nil {
		return err
	}
	return page.Render(w, t, "file", newSummary(data, false))
}

// summary is the data of the page with values computed for display.
type summary struct {
	*Data
	Live           bool
	Verdict        *verdict.Verdict
	Timeline       []bar
	TimelineHeight int
	From, Until    int64 // store times in milliseconds
	ShownSegments  []Segment
	MoreSegments   int
	Topics, Hours  []share
	Lags           []stat.GroupLag
	Behind         []*browser.Group
	Unfinished     *unfinished
	Commands       map[string]browser.Command // by question; nil in a file
}

// bar is one of the bars of the timeline.
type bar struct {
	X, Y, W int
	Name    string
}

// share is one row of a table of shares.
type share struct {
	stat.Share
	Part  float64
	Width int // width of a bar in percent
}

func newSummary(data *Data, live bool) *summary {
	s := &summary{Data: data, Live: live, Topics: shares(data.Stat.Topics), Hours: shares(data.Stat.Hours), Lags: browser.Lags(data.Stat)}
	s.Verdict = verdict.Of(&data.Check, data.todo, len(data.Errors) > 0, data.store)
	s.Behind = slices.DeleteFunc(browser.Groups(data.Stat), func(g *browser.Group) bool { return g.Lag == 0 })
	s.Unfinished = data.unfinished
	s.Lags = s.Lags[:min(len(s.Lags), maxRows)]
	s.MoreSegments = max(0, len(data.Segments)-maxSegments)
	s.ShownSegments = data.Segments[s.MoreSegments:]
	for _, seg := range s.ShownSegments {
		if seg.Bytes > 0 && (s.From == 0 || seg.First < s.From) {
			s.From = seg.First
		}
		s.Until = max(s.Until, seg.Last)
	}
	// The store may contain any times, so their difference may be any number.
	span := float64(s.Until) - float64(s.From)
	for _, seg := range s.ShownSegments {
		if seg.Bytes == 0 {
			continue
		}
		b := bar{W: 1000, Y: 16 + 10*len(s.Timeline), Name: seg.File}
		if span > 0 {
			b.X = int(1000 * (float64(seg.First) - float64(s.From)) / span)
			b.W = max(2, int(1000*(float64(seg.Last)-float64(seg.First))/span))
		}
		b.X = min(b.X, 1000-2)
		b.W = min(b.W, 1000-b.X)
		s.Timeline = append(s.Timeline, b)
	}
	s.TimelineHeight = 20 + 10*len(s.Timeline)
	return s
}

// Healthy reports whether everything was read and there are neither errors nor warnings.
func (s *summary) Healthy() bool { return s.Verdict.State == verdict.Healthy }

// Unsure reports whether a part of the store was not read, while the rest has no fault.
func (s *summary) Unsure() bool { return s.Verdict.State == verdict.Unknown }

// Worst returns the gravest part of the loss as a sentence.
func (s *summary) Worst() string {
	return strings.ToUpper(s.Verdict.Worst[:1]) + s.Verdict.Worst[1:] + "."
}

// Errs returns the number of errors.
func (s *summary) Errs() int64 { return s.Check.Findings[finding.Error] }

// Warnings returns the number of warnings.
func (s *summary) Warnings() int64 { return s.Check.Findings[finding.Warning] }

// MoreFindings returns how many errors and warnings are not shown.
func (s *summary) MoreFindings() int64 { return max(0, s.Errs()+s.Warnings()-int64(len(s.Findings))) }

// OpenMore returns how many open transactions follow those that are shown.
func (s *summary) OpenMore() int64 { return max(0, s.OpenAll-s.OpenNext()) }

// OpenNext returns the position of the first of those.
func (s *summary) OpenNext() int64 { return s.openFrom + int64(len(s.Open)) }

// moveHours names the hours by their beginnings in a zone.
func (s *summary) moveHours(zone *time.Location) {
	for i, h := range s.Hours {
		t, err := time.Parse("2006-01-02T15Z", h.Name)
		if err == nil && zone != time.UTC {
			s.Hours[i].Name = t.In(zone).Format("2006-01-02 15:04Z07:00")
		}
	}
}

// shares returns the first rows of a table.
func shares(all []stat.Share) []share {
	var total int64
	for _, s := range all {
		total += s.Bytes
	}
	rows := make([]share, 0, min(len(all), maxRows))
	for _, s := range all[:min(len(all), maxRows)] {
		part := float64(s.Bytes) / float64(max(total, 1))
		rows = append(rows, share{s, part, int(100 * part)})
	}
	return rows
}
