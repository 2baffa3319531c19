package stores

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// IsRebuilt reports whether a directory holds nothing but files that rebuild writes.
func IsRebuilt(d *read.Dir) bool {
	written := []string{recovery.QueueDir, recovery.IndexDir, derive.TransactionDir, derive.CheckpointFile}
	entries, err := volume.ReadDir(d.FS, ".")
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return !slices.Contains(written, e.Name()) && !strings.HasPrefix(e.Name(), "rebuild")
	})
}

func reportMissingLog(a *cli.App, d *read.Dir, name string) {
	if f, missing := d.MissingLogOrFragment(a.Verb.Context()); missing {
		if a.Verb.Name() == "diff" {
			f.Text = name + ": " + f.Text
		}
		a.Finding(f)
	}
}

// WithLog is [WithDir] for a verb that changes a store. It refuses one whose log is missing.
func WithLog(a *cli.App, logDirs []string, dir string, f func(*read.Dir) error) error {
	return WithDir(a, &Reading{LogDirs: logDirs}, dir, func(d *read.Dir) error {
		if lack, missing := d.MissingLogOrFragment(a.Verb.Context()); missing {
			return fmt.Errorf("%s: %s", dir, lack.Text)
		}
		return f(d)
	})
}

// WarnOfUnread warns of the unread parts that concern a topic and queue, and reports whether a broker may serve such messages from
// them. "" means any topic, and nil any queue.
func WarnOfUnread(a *cli.App, d *read.Dir, topic string, queue *int32) (holds bool) {
	set := d.Archives()
	defer set.Close()
	for _, p := range set.Unread {
		if p.Holds(topic, queue) {
			WarnOfPart(a, p.File, p.Text)
			holds = holds || p.Served
		}
	}
	return holds
}

// RemarkOnArchives names the archives of the chosen queues, for a verb that leaves them out. format has one %s. It reports whether
// there are any.
func RemarkOnArchives(a *cli.App, d *read.Dir, c *flags.Queues, format string) (found bool) {
	set := d.Archives()
	defer set.Close()
	for _, p := range c.Places() {
		if names := set.Describe(p.Topic, p.Queue); names != "" {
			found = true
			a.Remark(fmt.Sprintf(format, names))
		}
	}
	return found
}

// WarnOfChosen is WarnOfUnread for all chosen queues.
func WarnOfChosen(a *cli.App, d *read.Dir, c *flags.Queues) (holds bool) {
	for _, p := range c.Places() {
		holds = WarnOfUnread(a, d, p.Topic, p.Queue) || holds
	}
	return holds
}

// WarnOfPart prints a warning without changing the exit status.
func WarnOfPart(a *cli.App, file, text string) {
	a.Show(finding.Finding{Kind: finding.NotRead, Severity: finding.Warning, File: file, Text: text})
}

// ReportOmitted warns of unread parts that may hold messages of the chosen queues from a physical offset and time on. It raises the exit
// status unless the selection begins inside the log, which has every message from its first record on.
func ReportOmitted(ctx context.Context, a *cli.App, d *read.Dir, c *flags.Queues, from, since int64) {
	if WarnOfChosen(a, d, c) && !beginsInLog(ctx, d, from, since) {
		a.Raise(cli.StatusFindings)
	}
}

// beginsInLog reports whether the log reaches back to a physical offset, or to before a store time in ms. 0 means no bound.
func beginsInLog(ctx context.Context, d *read.Dir, from, since int64) bool {
	if from <= 0 && since <= 0 {
		return false
	}
	for r, err := range d.WithoutKept().Log(ctx, read.LogRange{}, finding.Ignore) {
		if err != nil || r.Damaged != "" {
			return false
		}
		reachesOffset := from > 0 && from >= r.PhysicalOffset
		return reachesOffset || since > r.StoreTimestamp
	}
	return false
}

// warnOfOpened prints the warnings of an opening about messages that the store cannot show, or that a group would skip.
// The reports of recover include them.
func warnOfOpened(a *cli.App, r *recovery.Report, readOnly bool) {
	for _, w := range r.Warnings {
		text := w.Text
		if w.Refused != nil {
			text = w.Refused.TextFor(a.Store())
		}
		switch {
		case w.Kind == kinds.NotRead:
			WarnOfPart(a, w.File, w.Text)
		case w.Kind == kinds.Missing && readOnly && !r.Unclean:
			a.Finding(finding.Finding{Kind: kinds.Missing, Severity: finding.Error, File: w.File, Text: text})
		case w.Kind == kinds.EmptyLog && readOnly:
			a.Finding(finding.Finding{Kind: finding.EmptyLog, Severity: finding.Error, File: w.File, Text: text})
		case readOnly:
		case w.Kind == kinds.OffsetPastEnd, w.Kind == kinds.Missing: // the next opening may find no trace of these
			a.Remark("warning: " + text)
		}
	}
}
