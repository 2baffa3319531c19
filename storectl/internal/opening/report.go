package opening

import (
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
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
	verdict.Lost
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

func printLastStop(a *cli.App, unclean bool) {
	stop := "clean"
	if unclean {
		stop = "unclean"
	}
	a.Labeled("last stop", "%s", stop)
}

func printWarnings(a *cli.App, warnings []WarningRow) {
	for _, w := range warnings {
		a.Labeled("warning", "%s: %s: offset %d: %s", w.Kind, w.File, w.Offset, w.Text)
	}
}
