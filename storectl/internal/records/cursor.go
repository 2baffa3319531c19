package records

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
)

// A run saves its progress after this much output or time. It looks at the clock once for clockEvery records.
const (
	progressBytes    = 32 << 20
	progressInterval = 10 * time.Second
	clockEvery       = 1024
)

// logPosition is a place in the log and the archives.
type logPosition struct {
	Next     int64                `json:"next"` // physical offset of the first unread byte
	Archived find.ArchiveProgress `json:"archived,omitempty"`
}

// logCursor is the cursor of cat, export and tail. Its position moves only at the end of a run, because the next one may write
// to another file.
type logCursor struct {
	logPosition
	Unfinished *unfinishedRun `json:"unfinished,omitempty"`
	Filters    string         `json:"filters,omitempty"` // see fingerprint
}

// unfinishedRun is the progress of a run that writes to a file.
type unfinishedRun struct {
	Output  resume.Mark  `json:"output"`
	Reached *logPosition `json:"reached,omitempty"` // at that mark; nil at the beginning
}

// trackedOutput is standard output while a cursor follows it.
type trackedOutput struct {
	*resume.Output
	muted          bool // the file already has what precedes the first record
	bytes, records int  // since savedAt
	savedAt        time.Time
}

func (t *trackedOutput) Write(p []byte) (int, error) {
	if t.muted {
		return len(p), nil
	}
	t.bytes += len(p)
	return t.Output.Write(p)
}

func (s *Selection) loadCursor(a *cli.App) error {
	_, err := s.Cursor.Load(&s.saved)
	s.moveTo(s.saved.logPosition)
	if s.Cursor != "" {
		s.filters = fingerprint(s.Chosen)
	}
	if err == nil && s.saved.Filters != "" && s.saved.Filters != s.filters {
		a.Remark(string(s.Cursor) + " was saved with other filters, and matches before its position are left out: name a new cursor file to get all")
	}
	return err
}

// fingerprint identifies the filters, or is empty without any. It ignores the ranges, which often move from run to run.
func fingerprint(chosen *selection.Selection) string {
	s := chosen.Spec
	s.Keys, s.KeyFiles = slices.Sorted(slices.Values(chosen.AllKeys)), nil
	s.Since, s.Until, s.From, s.To, s.FromQueueOffset, s.ToQueueOffset = 0, 0, 0, 0, 0, 0
	if args := s.Args(); len(args) > 0 {
		return transfer.Fingerprint(fmt.Appendf(nil, "%q", args))
	}
	return ""
}

func (s *Selection) moveTo(p logPosition) {
	s.archived = (find.ArchiveProgress{})
	if p.Next > 0 {
		s.Range.From = max(s.Range.From, p.Next)
	}
	maps.Copy(s.archived, p.Archived)
}

// Resuming wraps a function that prints in a format with [Selection.Each]. With a cursor and a file as the output, it then continues
// a killed run in that file.
func (s *Selection) Resuming(a *cli.App, format string, list func(*read.Dir) error) func(*read.Dir) error {
	return func(d *read.Dir) error {
		var out *resume.Output
		printsTable := format == "table" && !a.JSON
		if s.Cursor != "" && a.OutFile != nil && !printsTable {
			out = resume.OpenOutput(a.OutFile, s.Cursor)
		}
		if u := s.saved.Unfinished; u != nil && (out == nil || !out.Rewind(u.Output)) {
			a.Remark("the last run did not finish, and this output does not continue " + u.Output.Path + ": all records of that run come again")
			s.saved.Unfinished = nil
		}
		if out == nil {
			return list(d)
		}
		err := s.track(a, out, format)
		if err == nil {
			err = cli.JoinOnce(list(d), a.Out.Flush())
		}
		if out.Aside != "" {
			a.Remark("the end of the output was not what this run writes there, so it was replaced; " + out.Aside + " keeps it")
		}
		if out.AsideHasLines {
			a.Raise(cli.StatusFindings)
		}
		return errors.Join(err, out.Close())
	}
}

func (s *Selection) track(a *cli.App, out *resume.Output, format string) error {
	var reached *logPosition
	if u := s.saved.Unfinished; u != nil && u.Reached != nil {
		reached = u.Reached
		s.moveTo(*reached)
	}
	mark, err := out.Mark()
	if err != nil {
		return err
	}
	continues := s.saved.Next > 0 || len(s.saved.Archived) > 0
	hasHeading := format == "csv" && mark.Size > 0 && continues
	s.output = &trackedOutput{Output: out, muted: reached != nil || hasHeading, savedAt: time.Now()}
	a.Out.Reset(s.output)
	return s.Cursor.Save(logCursor{s.saved.logPosition, &unfinishedRun{mark, reached}, s.filters})
}

// saveProgress runs before each record. With --limit it saves nothing, so that the repeated run ends at the same record.
func (s *Selection) saveProgress(a *cli.App, next int64) error {
	t := s.output
	if t == nil {
		return nil
	}
	if t.muted {
		t.muted = false
		a.Out.Reset(t)
	}
	t.records++
	if s.Limit > 0 {
		return nil
	}
	looksAtClock := t.records%clockEvery == 0
	due := t.bytes >= progressBytes || looksAtClock && time.Since(t.savedAt) >= progressInterval
	if !due {
		return nil
	}
	t.bytes, t.savedAt = 0, time.Now()
	return s.saveCursor(a, next, false)
}

// saveCursor saves a position, after the output that precedes it.
func (s *Selection) saveCursor(a *cli.App, next int64, finished bool) error {
	if err := a.Out.Flush(); err != nil {
		return err
	}
	here := logPosition{next, s.archived}
	if s.output != nil {
		mark, err := s.output.Mark()
		if err != nil {
			return err
		}
		if !finished || s.output.Behind() {
			return s.Cursor.Save(logCursor{s.saved.logPosition, &unfinishedRun{mark, &here}, s.filters})
		}
	}
	return s.Cursor.Save(logCursor{here, nil, s.filters})
}
