package opening

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Verdict says whether a store opens, and with which part of its log. A [Plan] and an [Outcome] begin with it.
type Verdict struct {
	Open        string `json:"open"` // "ok" or "refuse"
	Unclean     bool   `json:"unclean"`
	Start       int64  `json:"start"`  // where the check of the log begins
	Reason      string `json:"reason"` // why it begins there
	LogStart    int64  `json:"logStart"`
	LogEnd      int64  `json:"logEnd"`
	TruncatedAt *int64 `json:"truncatedAt"` // null: nothing is cut
	CutBytes    int64  `json:"cutBytes"`
}

// LostRow is an inclusive range of queue offsets whose messages are lost.
type LostRow struct {
	Topic        string `json:"topic"`
	QueueID      int32  `json:"queueId"`
	FromOffset   int64  `json:"fromOffset"`
	ToOffset     int64  `json:"toOffset"`
	NextReadable int64  `json:"nextReadable"`
}

// WarningRow is a warning of recovery, or its reason to refuse a store.
type WarningRow struct {
	Kind       string `json:"kind"`
	File       string `json:"file"`
	Offset     int64  `json:"offset"`
	FromOffset int64  `json:"fromOffset,omitempty"`
	ToOffset   int64  `json:"toOffset,omitempty"`
	Text       string `json:"text"`
}

// LostUnasked reports whether messages were lost other than by an --on-damage choice.
func LostUnasked(lost []LostRow, warnings []WarningRow) bool {
	missing := len(lost) > 0 || slices.ContainsFunc(warnings, func(w WarningRow) bool { return w.Kind == kinds.Missing && w.File == derive.CommitLogDir })
	asked := slices.ContainsFunc(warnings, func(w WarningRow) bool { return w.Kind == kinds.Cut || w.Kind == kinds.Skipped })
	unknown := slices.ContainsFunc(warnings, func(w WarningRow) bool { return w.Kind == kinds.DelayUnknown })
	return missing && !asked || unknown || slices.ContainsFunc(warnings, isOfLostKeptFile)
}

func isOfLostKeptFile(w WarningRow) bool { return w.Kind == kinds.Missing && layout.IsKept(w.File) }

// Refusal describes why a store does not open, with the way out.
func Refusal(a *cli.App, err error) *WarningRow {
	if r, ok := errors.AsType[*recovery.RefusedError](err); ok {
		return &WarningRow{Kind: r.Kind, File: r.File, Offset: r.Offset, Text: a.ErrorText(r)}
	}
	row := &WarningRow{Kind: "contradiction", Text: a.ErrorText(err)}
	row.File, row.Offset, _ = cli.PlaceOf(err)
	if c, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		row.Text += adviceForFile(a, c)
	}
	return row
}

// adviceForFile returns the way out when opening refuses a log, queue or index file, unless the error has its own.
func adviceForFile(a *cli.App, c *mappedfile.CorruptError) string {
	_, advised := remedy.Find[remedy.Phrase](c)
	switch top, _, below := strings.Cut(c.File, "/"); {
	case !below || advised:
	case top == derive.CommitLogDir, top == recovery.QueueDir, top == recovery.IndexDir, top == derive.TransactionDir:
		return "; " + remedy.Run("check").TextFor(a.Store()) + " names the repair"
	}
	return ""
}

// unseen returns the number of bytes at the start of the log that opening does not read.
func unseen(r *recovery.Report) int64 {
	if r.Trusted {
		return r.LogEnd - r.LogStart
	}
	return r.Start - r.LogStart
}

// believed explains why opening does not read a range of the log.
func believed(a *cli.App, from, bytes int64, unclean bool) string {
	why := "since the last stop was clean"
	if unclean {
		why = "since the checkpoint vouches for it"
	}
	return fmt.Sprintf("the log from %d to %d and its derived files, %s: damage there does not show here; "+
		"%s reads everything", from, from+bytes, why, remedy.Run("check").TextFor(a.Store()))
}

// RemarkOnUnread says that a choice about damage has no effect on the bytes that opening does not read.
func RemarkOnUnread(a *cli.App, choice recovery.OnDamage, unread int64) {
	if choice == recovery.Refuse || unread == 0 {
		return
	}
	repair := remedy.Run("repair", "cut")
	if choice == recovery.Skip {
		repair = remedy.Run("repair", "skip")
	}
	a.Remark(fmt.Sprintf("--on-damage does not reach the first %d bytes of the log, which opening does not read; for damage there, run %s",
		unread, repair.TextFor(a.Store())))
}

func printLastStop(a *cli.App, unclean bool) {
	stop := "clean"
	if unclean {
		stop = "unclean"
	}
	a.Labeled("last stop", "%s", stop)
}

// PrintLost prints one line for each range of lost messages.
func PrintLost(a *cli.App, label string, lost []LostRow) {
	for _, l := range lost {
		a.Labeled(label, "%s/%d: %s, the next one is %d", l.Topic, l.QueueID, OffsetsOf(l.FromOffset, l.ToOffset), l.NextReadable)
	}
}

// PrintTotal prints how many messages the ranges hold, as check counts them. A single message needs no sum.
func PrintTotal(a *cli.App, label string, lost []LostRow) {
	printSum(a, label, lost, "%d messages in all")
}

func printSum(a *cli.App, label string, lost []LostRow, format string) {
	total := int64(0)
	for _, l := range lost {
		if names.CountsInTotal(l.Topic) {
			total += l.ToOffset - l.FromOffset + 1
		}
	}
	if total > 1 {
		a.Labeled(label, format, total)
	}
}

// OffsetsOf formats an inclusive range of queue offsets.
func OffsetsOf(from, to int64) string {
	if from == to {
		return fmt.Sprintf("queue offset %d", from)
	}
	return fmt.Sprintf("queue offsets %d to %d", from, to)
}

// printLosses prints what an opening loses, and the sum. The sum is complete only if the opening has read the whole log,
// and the queues had all their units.
func printLosses(a *cli.App, lost []LostRow, unread int64, lackedUnits bool) {
	PrintLost(a, "lost", lost)
	switch {
	case unread > 0:
		printSum(a, "lost", lost, "at least %d messages; the believed part of the log may hide more")
	case lackedUnits:
		printSum(a, "lost", lost, "at least %d messages; the queues lacked units, so they may not show all")
	default:
		PrintTotal(a, "lost", lost)
	}
}

func printWarnings(a *cli.App, warnings []WarningRow) {
	for _, w := range warnings {
		a.Labeled("warning", "%s: %s: offset %d: %s", w.Kind, w.File, w.Offset, w.Text)
	}
}
