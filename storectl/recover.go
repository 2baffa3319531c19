package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// outcome is what recover prints as JSON.
type outcome struct {
	Open                string               `json:"open"` // "ok" or "refuse"
	Unclean             bool                 `json:"unclean"`
	Start               int64                `json:"start"`  // where the check of the log began
	Reason              string               `json:"reason"` // why it began there
	LogStart            int64                `json:"logStart"`
	LogEnd              int64                `json:"logEnd"`
	TruncatedAt         *int64               `json:"truncatedAt"` // null: nothing was cut
	CutBytes            int64                `json:"cutBytes"`
	Believed            int64                `json:"believed"` // bytes at the start of the log that were not read
	Replayed            int64                `json:"replayed"` // records
	Queues              map[string]*queueRow `json:"queues"`
	Lost                []lostRow            `json:"lost,omitempty"`
	Warnings            []warningRow         `json:"warnings"`
	Messages            *int64               `json:"messages,omitempty"`            // with --count
	OpenTransactions    []int64              `json:"openTransactions"`              // physical offsets
	NextStateTableIndex *int64               `json:"nextStateTableIndex,omitempty"` // 3.1
	RedoLogUnits        *int64               `json:"redoLogUnits,omitempty"`        // 3.1
	Error               *warningRow          `json:"error"`
}

type queueRow struct {
	Min      int64  `json:"min"`
	Max      int64  `json:"max"`
	Readable *int64 `json:"readable,omitempty"` // with --count
}

type lostRow struct {
	Topic        string `json:"topic"`
	QueueID      int32  `json:"queueId"`
	FromOffset   int64  `json:"fromOffset"`
	ToOffset     int64  `json:"toOffset"`
	NextReadable int64  `json:"nextReadable"`
}

type warningRow struct {
	Kind       string `json:"kind"`
	File       string `json:"file"`
	Offset     int64  `json:"offset"`
	FromOffset int64  `json:"fromOffset,omitempty"`
	ToOffset   int64  `json:"toOffset,omitempty"`
	Text       string `json:"text"`
}

func (a *app) recover() *cobra.Command {
	var w writing
	var count bool
	cmd := &cobra.Command{
		Use:   "recover DIR",
		Short: "Recover a store after a crash and close it cleanly",
		Long: `Open a store for writing, recover it, close it cleanly, and report what was found and done.

The store is refused and left unchanged if the log is damaged in the middle, is shorter than at the last
clean stop, or is only partly there. Then choose, after a preview with plan and the same flag:

  --on-damage skip          keep the good records after the damage
  --on-damage cut-and-keep  end the log before the damage

Both save the removed bytes in lost+found, and both accept that messages are missing.
The output ends with the messages that are lost, by topic, queue and queue offset.
The exit status is 1 if the store was refused or messages are missing, and otherwise 0.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := w.must(args[0]); err != nil {
				return err
			}
			w.opts.HoldDelayed = true
			out, err := a.recoverStore(cmd.Context(), args[0], &w.opts, count)
			if err != nil {
				return err
			}
			if out.Error != nil || gone(out.Lost, out.Warnings) {
				a.status = max(a.status, statusFindings)
			}
			if a.json {
				return a.line(out)
			}
			a.outcome(out)
			return nil
		},
	}
	w.flags(cmd)
	w.choiceFlags(cmd)
	cmd.Flags().BoolVar(&count, "count", false, "count the messages that can be read, in a pass over the log")
	return cmd
}

// gone reports whether messages were lost other than by an --on-damage choice.
func gone(lost []lostRow, warnings []warningRow) bool {
	return len(lost) > 0 && !slices.ContainsFunc(warnings, func(w warningRow) bool { return w.Kind == recovery.KindCut || w.Kind == recovery.KindSkipped })
}

// recoverStore opens and closes the store. A refusal is part of the outcome, not an error.
func (a *app) recoverStore(ctx context.Context, dir string, o *rocketstore.Options, count bool) (*outcome, error) {
	out := &outcome{Open: "ok", Queues: map[string]*queueRow{}, Warnings: []warningRow{}, OpenTransactions: []int64{}}
	s, err := a.open(ctx, dir, o)
	if err != nil && !refusal(err) {
		return nil, err
	}
	if err != nil {
		out.Open, out.Error = "refuse", a.refusalRow(err)
		return out, nil
	}
	out.report(s.Report(), a.store())
	err = out.content(ctx, s, count)
	return out, errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}

func (a *app) refusalRow(err error) *warningRow {
	if r, ok := errors.AsType[*recovery.RefusedError](err); ok {
		return &warningRow{Kind: r.Kind, File: r.File, Offset: r.Offset, Text: a.errorText(r)}
	}
	row := &warningRow{Kind: "contradiction", Text: a.errorText(err)}
	if c, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		row.File, row.Offset = c.File, c.Offset
		row.Text += a.adviceForFile(c)
	}
	return row
}

func (out *outcome) report(r *recovery.Report, store remedy.Store) {
	out.Unclean, out.Start, out.Reason = r.Unclean, r.Start, r.Reason
	out.LogStart, out.LogEnd, out.CutBytes, out.Replayed = r.LogStart, r.LogEnd, r.CutBytes, r.Dispatched
	out.Believed = unseen(r)
	if r.TruncatedAt >= 0 {
		out.TruncatedAt = &r.TruncatedAt
	}
	for _, w := range r.Warnings {
		out.Warnings = append(out.Warnings, warningRow{w.Kind, w.File, w.Offset, w.From, w.To, store.Fill(w.Text)})
	}
	for _, l := range r.Lost {
		out.Lost = append(out.Lost, lostRow{l.Topic, l.QueueID, l.From, l.To, l.NextReadable})
	}
}

// content adds queues and open transactions and, if count is set, the number of readable messages.
func (out *outcome) content(ctx context.Context, s *rocketstore.Store, count bool) error {
	for q, err := range s.Queues(ctx) {
		if err != nil {
			return err
		}
		row := &queueRow{Min: q.Min, Max: q.Max}
		out.Queues[fmt.Sprintf("%s/%d", q.Topic, q.QueueID)] = row
		if !count {
			continue
		}
		row.Readable = new(int64)
		for _, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
			if err == nil {
				*row.Readable++
			}
		}
	}
	for t, err := range s.OpenTransactions(ctx) {
		if err != nil {
			return err
		}
		out.OpenTransactions = append(out.OpenTransactions, t.PhysicalOffset)
	}
	if info, ok := s.StateTableInfo(); ok {
		out.NextStateTableIndex, out.RedoLogUnits = &info.Next, &info.RedoUnits
	}
	if !count {
		return nil
	}
	out.Messages = new(int64)
	for _, err := range s.Records(out.LogStart) {
		if err != nil {
			return err
		}
		*out.Messages++
	}
	return nil
}

// screenLines is the longest list of queues that does not push the warnings off the screen.
const screenLines = 40

// outcome prints what recovery did as text.
func (a *app) outcome(out *outcome) {
	if out.Error != nil {
		a.recoveryLine("refused", "%s", out.Error.Text)
		return
	}
	a.printLastStop(out.Unclean)
	a.recoveryLine("checked", "from %d: %s", out.Start, out.Reason)
	a.recoveryLine("commit log", "%d to %d, %d records replayed", out.LogStart, out.LogEnd, out.Replayed)
	if out.Believed > 0 {
		a.recoveryLine("believed", "%s", a.believed(out.LogStart, out.Believed, out.Unclean))
	}
	if out.TruncatedAt != nil {
		a.recoveryLine("cut", "at %d, %d bytes", *out.TruncatedAt, out.CutBytes)
	}
	if out.Messages != nil {
		a.recoveryLine("messages", "%d", *out.Messages)
	}
	a.recoveryLine("open", "%d transactions", len(out.OpenTransactions))
	defer a.printLost("lost", out.Lost)
	if len(out.Queues) <= screenLines {
		a.printLosses(nil, out.Warnings)
	} else {
		defer a.printLosses(nil, out.Warnings)
	}
	for _, name := range slices.Sorted(maps.Keys(out.Queues)) {
		q := out.Queues[name]
		readable := ""
		if q.Readable != nil {
			readable = fmt.Sprintf(", %d readable", *q.Readable)
		}
		a.recoveryLine("queue", "%s: %d to %d%s", name, q.Min, q.Max, readable)
	}
}

// recoveryLine prints one labeled line of plan or recover.
func (a *app) recoveryLine(label, format string, args ...any) {
	fmt.Fprintf(a.out, "%-12s %s\n", label, printable(fmt.Sprintf(format, args...)))
}

func (a *app) printLastStop(unclean bool) {
	stop := "clean"
	if unclean {
		stop = "unclean"
	}
	a.recoveryLine("last stop", "%s", stop)
}

// printLost prints one line for each range of lost messages.
func (a *app) printLost(label string, lost []lostRow) {
	for _, l := range lost {
		a.recoveryLine(label, "%s/%d: %s, the next one is %d", l.Topic, l.QueueID, offsetsOf(l.FromOffset, l.ToOffset), l.NextReadable)
	}
}

func (a *app) printLosses(lost []lostRow, warnings []warningRow) {
	a.printLost("lost", lost)
	for _, w := range warnings {
		a.recoveryLine("warning", "%s: %s: offset %d: %s", w.Kind, w.File, w.Offset, w.Text)
	}
}
