package fix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/opening"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// RepairResult is what a repair without a kind prints as JSON.
type RepairResult struct {
	verdict.Lost
	Actions   []string      `json:"actions,omitempty"`
	TakenBack []string      `json:"takenBack,omitempty"`
	Journal   string        `json:"journal,omitempty"` // empty if nothing was changed
	Refused   string        `json:"refused,omitempty"`
	Verdict   verdict.State `json:"verdict"` // of the store as it is now
	Todo      []string      `json:"todo,omitempty"`

	tally string
}

const needsConsent = "messages would be lost; to give them up, add --accept-loss"

// wholeRepair is a repair without a kind.
type wholeRepair struct {
	a               *cli.App
	dir             string
	o               *rocketstore.Options
	dry, acceptLoss bool
}

// run checks the store, repairs it, checks it again, and prints the result.
func (w wholeRepair) run(ctx context.Context) error {
	var found *verdict.Examined
	err := stores.Repair(w.a, w.dir, w.o, true, func(*repair.Repair) (err error) { // a refusal must not leave even a lock file
		found, err = opening.Examine(ctx, w.a, w.dir, w.o)
		return err
	})
	if err != nil {
		return err
	}
	if found.Unread != nil {
		return fmt.Errorf("%w; nothing was changed, because a repair must read the whole store", found.Unread)
	}
	result := &RepairResult{Lost: verdict.Count(&found.Stats.Loss)}
	switch {
	case found.Wants(remedy.Action.Blocks):
		result.Refused = "another step must come first"
	case !found.Wants(remedy.Action.Repairs):
	case found.Summary.Loses && !w.acceptLoss && !w.dry:
		result.Refused = needsConsent
	default:
		err = stores.Repair(w.a, w.dir, w.o, w.dry, func(r *repair.Repair) (err error) {
			found, err = w.repair(ctx, r, found, result)
			return err
		})
	}
	if err != nil {
		return err
	}
	v := found.Verdict(stores.ForAdvice(w.a, w.dir, w.o.LogDirs))
	result.Verdict, result.tally = v.State, v.Tally
	for _, step := range v.Steps {
		if len(step.Problems) > 0 { // the advice to keep the result of a check has none
			result.Todo = append(result.Todo, step.Todo)
		}
	}
	if v.State != verdict.Healthy || result.Any() || len(result.Unknown) > 0 {
		w.a.Raise(cli.StatusFindings)
	}
	if w.a.JSON {
		return w.a.Line(result)
	}
	w.print(result)
	return nil
}

// repair fills the result, and returns the check of the store as it is afterwards.
func (w wholeRepair) repair(ctx context.Context, r *repair.Repair, found *verdict.Examined, result *RepairResult) (*verdict.Examined, error) {
	o := repair.AllOptions{AcceptLoss: w.acceptLoss, Recover: w.recover, TieredDir: w.a.Tiered, Rebuild: rebuild.Options{
		Dialect: w.o.Dialect, DelayLevels: w.o.Recovery.DelayLevels,
		Sizes: read.Sizes{CommitLog: w.o.SegmentSize, Queue: w.o.QueueSegmentSize, IndexSlots: w.o.IndexSlots, IndexEntries: w.o.IndexEntries},
	}}
	if w.dry {
		dir, err := os.MkdirTemp("", "storectl-repair-")
		if err != nil {
			return nil, err
		}
		defer func() { _ = os.RemoveAll(dir) }() // a leftover only costs space
		if o.Scratch, err = mappedfile.OpenDir(dir, nil); err != nil {
			return nil, err
		}
		defer func() { _ = o.Scratch.(io.Closer).Close() }() // nothing in it is kept
	}
	j, lost, err := r.All(ctx, found, o)
	result.Lost = lost
	switch {
	case err != nil && j != nil:
		return nil, partlyChanged(err)
	case errors.Is(err, repair.ErrLoss):
		result.Refused, found.Summary.Loses = needsConsent, true
		return found, nil
	case errors.Is(err, repair.ErrNoCure), errors.Is(err, repair.ErrNothing):
		result.Refused, found.Summary.Repaired = err.Error(), true
		return found, nil
	case stores.IsRefusal(err):
		result.Refused, found.Summary.Refused = opening.Refusal(w.a, err).Text, true
		return found, nil
	case err != nil && !strings.Contains(err.Error(), "nothing was changed"):
		return nil, stores.WithRepairAdvice(fmt.Errorf("%w; nothing was changed", err))
	case err != nil:
		return nil, err
	}
	result.Actions, result.TakenBack = j.Actions, slices.Compact(j.TakenBack)
	if w.dry {
		found.Summary.Loses = found.Summary.Loses || lost.Any()
		return found, nil
	}
	result.Journal = j.Dir()
	if found, err = opening.Examine(ctx, w.a, w.dir, w.o); err != nil {
		return nil, fmt.Errorf("the repair is done, but not its last check: %w", err)
	}
	found.Summary.Repaired = true
	return found, nil
}

// recover recovers a draft of the store.
func (w wholeRepair) recover(ctx context.Context, draft mappedfile.FS, lostHalves bool) ([]recovery.Lost, error) {
	o := *w.o
	o.Wiring.Draft, o.Wiring.LostHalves = draft, lostHalves
	o.HoldDelayed, o.Recovery.OnDamage = true, recovery.Skip
	s, err := stores.OpenAsGuest(ctx, w.a, w.dir, &o)
	if err != nil {
		return nil, err
	}
	for _, warning := range s.Report().Warnings {
		if warning.Kind == kinds.DelayUnknown || warning.Kind == kinds.OffsetPastEnd { // the last check finds no trace of these
			w.a.Remark("warning: " + warning.Text)
		}
	}
	for _, err = range s.OpenTransactions(ctx) { // closing saves the progress of transactions only if the store has read them
		if err != nil {
			break
		}
	}
	return s.Report().Lost, errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}

func (w wholeRepair) print(r *RepairResult) {
	a, does, loses := w.a, "done", "lost"
	if r.Journal == "" {
		does, loses = "would do", "would lose"
	}
	for _, action := range r.Actions {
		a.Labeled(does, "%s", action)
	}
	opening.PrintLost(a, loses, r.Lost, false)
	for _, text := range r.TakenBack {
		a.Labeled("takes back", "%s", text)
	}
	if r.Refused != "" {
		a.Labeled("refused", "%s", r.Refused)
	}
	if r.Journal == "" {
		fmt.Fprintln(a.Out, "nothing was changed")
	} else {
		a.Labeled("journal", "%s; the flag --undo takes the repair back", r.Journal)
	}
	for i, todo := range r.Todo {
		a.Labeled("to do:", "%d. %s", i+1, todo)
	}
	a.Labeled("verdict", "%s", r.tally)
}
