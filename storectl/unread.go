package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/volume"
	"github.com/rocketstore/rocketstore/recovery"
)

// This file keeps an answer from looking complete when a store lacks its log, or holds messages in forms that are not read.

// read is withDir that first reports a missing commit log. The verb still runs, and shows what is left.
func (a *app) read(r *reading, name string, f func(*inspect.Dir) error) error {
	return a.withDir(r, name, func(d *inspect.Dir) error {
		a.reportMissingLog(d, name)
		return f(d)
	})
}

// readAll is read for a verb that describes the whole store. It also warns of the parts that are not read.
func (a *app) readAll(r *reading, name string, f func(*inspect.Dir) error) error {
	return a.read(r, name, func(d *inspect.Dir) error {
		a.warnOfUnread(d, "", nil)
		return f(d)
	})
}

// readDerived is read for a verb that can work on the result of a rebuild, which has no log.
func (a *app) readDerived(r *reading, name string, f func(*inspect.Dir) error) error {
	return a.withDir(r, name, func(d *inspect.Dir) error {
		if !isRebuilt(d) {
			a.reportMissingLog(d, name)
		}
		return f(d)
	})
}

// isRebuilt reports whether a directory holds nothing but files that rebuild writes.
func isRebuilt(d *inspect.Dir) bool {
	written := []string{recovery.QueueDir, recovery.IndexDir, "transaction", recovery.CheckpointFile}
	entries, err := volume.ReadDir(d.FS(), ".")
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return !slices.Contains(written, e.Name()) && !strings.HasPrefix(e.Name(), "rebuild")
	})
}

func (a *app) reportMissingLog(d *inspect.Dir, name string) {
	if f, missing := d.MissingLog(a.verb.Context()); missing {
		if a.verb.Name() == "diff" {
			f.Text = name + ": " + f.Text
		}
		a.finding(f)
	}
}

// warnOfUnread warns of the unread parts that concern a topic and queue, and reports whether a broker may serve such messages from
// them. "" means any topic, and nil any queue.
func (a *app) warnOfUnread(d *inspect.Dir, topic string, queue *int32) (holds bool) {
	set := d.Archives()
	defer set.Close()
	for _, p := range set.Unread {
		if p.Holds(topic, queue) {
			a.warnOfPart(p.File, p.Text)
			holds = holds || p.Served
		}
	}
	return holds
}

// remarkOnArchives names the archives of the chosen queues, for a verb that leaves them out. format has one %s. It reports whether
// there are any.
func (a *app) remarkOnArchives(d *inspect.Dir, c *queueChoice, format string) (found bool) {
	set := d.Archives()
	defer set.Close()
	for _, p := range c.places() {
		if names := set.Describe(p.Topic, p.Queue); names != "" {
			found = true
			a.remark(fmt.Sprintf(format, names))
		}
	}
	return found
}

// warnOfChosen is warnOfUnread for all chosen queues.
func (a *app) warnOfChosen(d *inspect.Dir, c *queueChoice) (holds bool) {
	for _, p := range c.places() {
		holds = a.warnOfUnread(d, p.Topic, p.Queue) || holds
	}
	return holds
}

// warnOfPart prints a warning without changing the exit status.
func (a *app) warnOfPart(file, text string) {
	a.show(inspect.Finding{Kind: inspect.NotRead, Severity: inspect.Warning, File: file, Text: text})
}

// incomplete raises the exit status, because the output may lack messages that were asked for.
func (a *app) incomplete() { a.status = max(a.status, statusFindings) }

// reportOmitted warns of unread parts that may hold messages of the chosen queues from a physical offset and time on. It raises the exit
// status unless the selection begins inside the log, which has every message from its first record on.
func (a *app) reportOmitted(ctx context.Context, d *inspect.Dir, c *queueChoice, from, since int64) {
	if a.warnOfChosen(d, c) && !beginsInLog(ctx, d, from, since) {
		a.incomplete()
	}
}

// beginsInLog reports whether the log reaches back to a physical offset, or to before a store time in ms. 0 means no bound.
func beginsInLog(ctx context.Context, d *inspect.Dir, from, since int64) bool {
	if from <= 0 && since <= 0 {
		return false
	}
	for r, err := range d.Log(ctx, inspect.LogRange{}, func(inspect.Finding) {}) {
		return err == nil && r.Damaged == "" && (from > 0 && from >= r.PhysicalOffset || since > r.StoreTimestamp)
	}
	return false
}

// reportNotCompared warns of the unread parts of two stores. If messages are compared, those parts make the result incomplete.
func (a *app) reportNotCompared(names []string, dirs ...*inspect.Dir) {
	for i, d := range dirs {
		set := d.Archives()
		for _, p := range set.Unread {
			a.warnOfPart(p.File, names[i]+": "+p.Text)
			if p.Served && p.Holds("", nil) && !slices.ContainsFunc(dirs, isRebuilt) {
				a.incomplete()
			}
		}
		set.Close()
	}
}

// warnOfOpened prints the warnings of an opening about messages that the store cannot show. The reports of recover include them.
func (a *app) warnOfOpened(r *recovery.Report, readOnly bool) {
	for _, w := range r.Warnings {
		text := w.Text
		if w.Refused != nil {
			text = w.Refused.TextFor(a.store())
		}
		switch {
		case w.Kind == recovery.KindNotRead && (a.verb == nil || a.verb.Name() != "recover"):
			a.warnOfPart(w.File, w.Text)
		case w.Kind == recovery.KindMissing && readOnly && !r.Unclean:
			a.finding(inspect.Finding{Kind: recovery.KindMissing, Severity: inspect.Error, File: w.File, Text: text})
		case w.Kind == recovery.KindEmptyLog && readOnly:
			a.finding(inspect.Finding{Kind: inspect.EmptyLog, Severity: inspect.Error, File: w.File, Text: text})
		}
	}
}

// reportArchivedCopies warns of retries and dead letters that only tiered storage has. No groups means all.
func (a *app) reportArchivedCopies(d *inspect.Dir, groups []string) {
	a.warnOfUnread(d, "", nil)
	set := d.Archives()
	defer set.Close()
	for _, q := range set.Queues {
		ofGroup := func(group string) bool { return strings.Contains(q.Topic, "%"+group) }
		if !systopic.OfGroup([]byte(q.Topic)) || len(groups) > 0 && !slices.ContainsFunc(groups, ofGroup) {
			continue
		}
		if hasOlder(a.verb.Context(), d, inspect.ArchiveOptions{Filter: inspect.Filter{Topic: q.Topic, Queue: &q.QueueID}}) {
			a.missing(fmt.Errorf("left out: the messages that are only in %s; cat and resend take them with --topic", set.Describe(q.Topic, &q.QueueID)))
		}
	}
}

// hasOlder reports whether an archive has a selected message that is older than the log.
func hasOlder(ctx context.Context, d *inspect.Dir, o inspect.ArchiveOptions) bool {
	o.OlderOnly = true
	for _, err := range d.WithArchived(ctx, nil, o, func(inspect.Finding) {}) {
		return !errors.Is(err, context.Canceled) // an unreadable archive may have one
	}
	return false
}
