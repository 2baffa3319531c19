package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remedy"
	"github.com/rocketstore/rocketstore/recovery"
)

// planned is what plan prints as JSON.
type planned struct {
	Open        string       `json:"open"` // "ok" or "refuse"
	Unclean     bool         `json:"unclean"`
	Start       int64        `json:"start"`  // where the check of the log begins
	Reason      string       `json:"reason"` // why it begins there
	LogStart    int64        `json:"logStart"`
	LogEnd      int64        `json:"logEnd"`
	TruncatedAt *int64       `json:"truncatedAt"` // null: nothing is cut
	CutBytes    int64        `json:"cutBytes"`
	CutRecords  int64        `json:"cutRecords"`
	Records     int64        `json:"records"`  // checked
	Believed    int64        `json:"believed"` // bytes at the start of the log that opening does not read
	Changes     []changeRow  `json:"changes"`
	Lost        []lostRow    `json:"lost,omitempty"`
	Warnings    []warningRow `json:"warnings"`
	EstimateMs  int64        `json:"estimateMs"` // how long opening takes
	Error       *warningRow  `json:"error"`
}

type changeRow struct {
	File string `json:"file"`
	What string `json:"what"`
}

func (a *app) plan() *cobra.Command {
	var w writing
	cmd := &cobra.Command{
		Use:   "plan DIR",
		Short: "Show what recover would do, without changing anything",
		Long: `Show what opening a store for writing would do: where the check of the log begins and why, where the log
would be cut, and which files would change. Nothing is changed. The exit status is 1 if opening would be
refused, would cut the log, or finds messages missing.

Opening trusts a clean stop and the checkpoint, so it reads only the end of the log, or none of it. The line
"believed" names the part that is not read. Wrong queue units, duplicate queue offsets and holes in queues
show only during the recovery itself. "storectl check DIR" reads everything and finds all of these.

Plan takes no lock. Beside a running writer it shows what opening would do if that writer were killed.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := w.must(args[0]); err != nil {
				return err
			}
			bar := a.watch(&w.opts)
			w.opts.TieredDir = a.tiered
			d, changes, err := rocketstore.Plan(cmd.Context(), args[0], &w.opts)
			bar.clear()
			if err != nil && !refusal(err) {
				return err
			}
			p := a.plannedOf(d, changes, err)
			if p.Error != nil || p.TruncatedAt != nil || gone(p.Lost, p.Warnings) {
				a.status = max(a.status, statusFindings)
			}
			if a.json {
				return a.line(p)
			}
			a.planned(p)
			return nil
		},
	}
	w.flags(cmd)
	w.choiceFlags(cmd)
	return cmd
}

func (a *app) plannedOf(d *recovery.Decision, changes []recovery.Change, err error) *planned {
	p := &planned{Open: "ok", Changes: []changeRow{}, Warnings: []warningRow{}}
	if err != nil {
		p.Open, p.Error = "refuse", a.refusalRow(err)
		return p
	}
	var out outcome
	out.report(&d.Report, a.store())
	p.Unclean, p.Start, p.Reason, p.LogStart, p.LogEnd = d.Unclean, d.Start, d.Reason, d.LogStart, d.LogEnd
	p.Believed = unseen(&d.Report)
	p.Records, p.Lost, p.Warnings = d.Records, out.Lost, append(p.Warnings, out.Warnings...)
	if d.Refused != nil { // nothing is cut or changed
		p.Open, p.Error = "refuse", a.refusalRow(d.Refused)
		return p
	}
	p.TruncatedAt, p.CutBytes = out.TruncatedAt, out.CutBytes
	p.CutRecords, _ = d.Cut()
	for _, c := range changes {
		p.Changes = append(p.Changes, changeRow(c))
	}
	p.EstimateMs = estimate(d).Milliseconds()
	return p
}

// The cost of opening, beyond the check of the log.
const (
	fixedCost  = 50 * time.Millisecond // creating, syncing and renaming files
	replayCost = 1.3                   // replay time per unit of planning time; measured on 300 MB of 1 KiB messages
)

// estimate returns roughly how long opening takes: the check, as long as in the plan, plus the replay.
func estimate(d *recovery.Decision) time.Duration {
	took := d.Planning + fixedCost
	if !d.Trusted {
		took += time.Duration(replayCost * float64(d.Planning))
	}
	return took.Round(10 * time.Millisecond)
}

func (a *app) planned(p *planned) {
	if p.Reason == "" { // refused before the log was read
		a.recoveryLine("refused", "%s", p.Error.Text)
		return
	}
	a.printLastStop(p.Unclean)
	a.recoveryLine("check", "from %d: %s; %d records", p.Start, p.Reason, p.Records)
	a.recoveryLine("commit log", "%d to %d", p.LogStart, p.LogEnd)
	if p.Believed > 0 {
		a.recoveryLine("believed", "%s", a.believed(p.LogStart, p.Believed, p.Unclean))
	}
	if p.TruncatedAt != nil {
		a.recoveryLine("cut", "at %d, %d bytes, %d whole records among them", *p.TruncatedAt, p.CutBytes, p.CutRecords)
	}
	for _, c := range p.Changes {
		a.recoveryLine("change", "%s: %s", c.File, c.What)
	}
	a.printLosses(p.Lost, p.Warnings)
	if p.Error != nil {
		a.recoveryLine("refused", "%s", p.Error.Text)
		return
	}
	a.recoveryLine("estimate", "opening takes about %v", time.Duration(p.EstimateMs)*time.Millisecond)
}

// unseen returns the number of bytes at the start of the log that opening does not read.
func unseen(r *recovery.Report) int64 {
	if r.Trusted {
		return r.LogEnd - r.LogStart
	}
	return r.Start - r.LogStart
}

// believed explains why opening does not read a range of the log.
func (a *app) believed(from, bytes int64, unclean bool) string {
	why := "since the last stop was clean"
	if unclean {
		why = "since the checkpoint vouches for it"
	}
	return fmt.Sprintf("the log from %d to %d and its derived files, %s: damage there does not show here; "+
		"%s reads everything", from, from+bytes, why, remedy.Run("check").TextFor(a.store()))
}

// offsetsOf formats an inclusive range of queue offsets.
func offsetsOf(from, to int64) string {
	if from == to {
		return fmt.Sprintf("queue offset %d", from)
	}
	return fmt.Sprintf("queue offsets %d to %d", from, to)
}
