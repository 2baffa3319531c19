package opening

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// Plan is what plan prints as JSON.
type Plan struct {
	Verdict
	CutRecords int64        `json:"cutRecords"`
	Records    int64        `json:"records"`  // checked
	Believed   int64        `json:"believed"` // bytes at the start of the log that opening does not read
	Changes    []ChangeRow  `json:"changes"`
	Warnings   []WarningRow `json:"warnings"`
	EstimateMs int64        `json:"estimateMs"` // how long opening takes
	Error      *WarningRow  `json:"error"`
}

// ChangeRow is a file that opening would change.
type ChangeRow struct {
	File string `json:"file"`
	What string `json:"what"`
}

// Foresee returns what opening a store would do. A refusal is part of the plan, not an error.
func Foresee(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options) (*Plan, error) {
	p, err := foresee(ctx, a, dir, *o)
	if err != nil {
		return nil, err
	}
	x := examineIfFaulty(ctx, a, dir, o, p)
	p.count(x, o.Recovery.OnDamage)
	remarkOnUnread(a, x, p.LogStart+p.Believed)
	return p, ctx.Err()
}

// foresee is Foresee with only the loss that opening sees.
func foresee(ctx context.Context, a *cli.App, dir string, o rocketstore.Options) (*Plan, error) {
	bar := cli.WatchRecovery(a, &o)
	o.TieredDir = a.Tiered
	d, changes, err := rocketstore.Plan(ctx, dir, &o)
	bar.Clear()
	if err != nil && !stores.IsRefusal(err) {
		return nil, err
	}
	return planOf(a, d, changes, err), nil
}

// planOf converts the results of rocketstore.Plan. err must be nil or a refusal.
func planOf(a *cli.App, d *recovery.Decision, changes []recovery.Change, err error) *Plan {
	p := &Plan{Open: "ok", Changes: []ChangeRow{}, Warnings: []WarningRow{}}
	if err != nil {
		p.Open, p.Error = "refuse", Refusal(a, err)
		return p
	}
	var out Outcome
	out.report(&d.Report, a.Store())
	p.Unclean, p.Start, p.Reason, p.LogStart, p.LogEnd = d.Unclean, d.Start, d.Reason, d.LogStart, d.LogEnd
	p.Believed = unseen(&d.Report)
	p.Records, p.Lost, p.Warnings = d.Records, out.Lost, append(p.Warnings, out.Warnings...)
	if d.Refused != nil { // nothing is cut or changed
		p.Open, p.Error = "refuse", Refusal(a, d.Refused)
		return p
	}
	p.TruncatedAt, p.CutBytes = out.TruncatedAt, out.CutBytes
	p.CutRecords, _ = d.Cut()
	for _, c := range changes {
		p.Changes = append(p.Changes, ChangeRow(c))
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

// PrintPlan prints a plan as text.
func PrintPlan(a *cli.App, p *Plan) {
	if p.Reason == "" { // refused before the log was read
		PrintLost(a, "lost", p.Lost, false)
		a.Labeled("refused", "%s", p.Error.Text)
		return
	}
	printLastStop(a, p.Unclean)
	a.Labeled("check", "from %d: %s; %d records", p.Start, p.Reason, p.Records)
	a.Labeled("commit log", "%d to %d", p.LogStart, p.LogEnd)
	if p.Believed > 0 {
		a.Labeled("believed", "%s", believed(a, p.LogStart, p.Believed, p.Unclean))
	}
	if p.TruncatedAt != nil {
		a.Labeled("cut", "at %d, %d bytes, %d whole records among them", *p.TruncatedAt, p.CutBytes, p.CutRecords)
	}
	for _, c := range p.Changes {
		a.Labeled("change", "%s: %s", c.File, c.What)
	}
	PrintLost(a, "lost", p.Lost, false)
	printWarnings(a, p.Warnings)
	if p.Error != nil {
		a.Labeled("refused", "%s", p.Error.Text)
		return
	}
	a.Labeled("estimate", "opening takes about %v", time.Duration(p.EstimateMs)*time.Millisecond)
}
