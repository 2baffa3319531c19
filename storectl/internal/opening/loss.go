package opening

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// Examine checks a whole store, as the verb check does.
func Examine(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options) (x *verdict.Examined, err error) {
	err = stores.WithDir(a, &stores.Reading{LogDirs: o.LogDirs}, dir, func(d *read.Dir) (err error) {
		bar := a.Progress()
		defer bar.Clear()
		x, err = verdict.Examine(ctx, d, check.Options{DelayLevels: o.Recovery.DelayLevels, Progress: bar.Update})
		return err
	})
	return x, err
}

// examineIfFaulty checks the whole store if a plan shows a fault, or the user expects one. Opening reads too little to count a loss.
// The result is nil for a store that looks sound, and for one that cannot be checked; opening reports why.
func examineIfFaulty(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options, p *Plan) *verdict.Examined {
	looksSound := p.Error == nil && p.TruncatedAt == nil && len(p.Warnings) == 0 && !p.Any()
	if looksSound && o.Recovery.OnDamage == recovery.Refuse {
		return nil
	}
	x, err := Examine(ctx, a, dir, o)
	if err != nil {
		return nil
	}
	return x
}

// count replaces the loss that an opening has seen with that of a check, which may be nil. Only a cut loses more than is destroyed.
func (v *Verdict) count(x *verdict.Examined, choice recovery.OnDamage) {
	if x == nil {
		return
	}
	seen := v.Ranges
	v.Lost = verdict.Count(&x.Stats.Loss).WithNextOf(seen)
	if choice == recovery.CutAndKeep {
		v.Lost = v.With(seen, nil)
	}
}

// remarkOnUnread names the repair for damage in the part of the log that opening does not read.
func remarkOnUnread(a *cli.App, x *verdict.Examined, unreadEnd int64) {
	if x == nil {
		return
	}
	isUnread := func(f finding.Finding) bool { return finding.IsLogDamage(f) && f.From < unreadEnd }
	if slices.ContainsFunc(x.Needs[remedy.SkipDamage], isUnread) {
		a.Remark(fmt.Sprintf("the log is damaged before offset %d, where opening does not read it; for that damage, run %s",
			unreadEnd, remedy.Run("repair", "--accept-loss").TextFor(a.Store())))
	}
}

// HasLoss reports whether an opening finds messages lost. Some losses show only in a warning, because nobody can count them.
func HasLoss(lost verdict.Lost, warnings []WarningRow) bool {
	return lost.Any() || slices.ContainsFunc(warnings, func(w WarningRow) bool {
		isOfLog := w.File == derive.CommitLogDir || layout.IsKept(w.File)
		return w.Kind == kinds.DelayUnknown || w.Kind == kinds.Missing && isOfLog
	})
}

// PrintLost prints the lost messages and their sum. After a cut, no next message is left.
func PrintLost(a *cli.App, label string, lost verdict.Lost, isCut bool) {
	for _, reason := range lost.Unknown {
		a.Labeled("unknown", "%s", reason)
	}
	for _, l := range lost.Ranges {
		text := fmt.Sprintf("queue offsets %d to %d", l.From, l.To)
		if l.From == l.To {
			text = fmt.Sprintf("queue offset %d", l.From)
		}
		if !isCut {
			text += fmt.Sprintf(", the next one is %d", l.NextReadable)
		}
		a.Labeled(label, "%s/%d: %s", l.Topic, l.QueueID, text)
	}
	for _, at := range lost.Prepared {
		a.Labeled(label, "the prepared message at %d, whose transaction was open", at)
	}
	if lost.Messages > 0 {
		a.Labeled(label, "%s in all", lost.Total())
	}
}
