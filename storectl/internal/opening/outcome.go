package opening

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// Outcome is what recover prints as JSON.
type Outcome struct {
	Verdict
	Believed            int64                `json:"believed"` // bytes at the start of the log that were not read
	Replayed            int64                `json:"replayed"` // records
	Queues              map[string]*QueueRow `json:"queues"`
	Warnings            []WarningRow         `json:"warnings"`
	Messages            *int64               `json:"messages,omitempty"`            // with --count
	OpenTransactions    []int64              `json:"openTransactions"`              // physical offsets
	NextStateTableIndex *int64               `json:"nextStateTableIndex,omitempty"` // 3.1
	RedoLogUnits        *int64               `json:"redoLogUnits,omitempty"`        // 3.1
	Error               *WarningRow          `json:"error"`
}

// QueueRow holds the bounds of a queue.
type QueueRow struct {
	Min      int64  `json:"min"`
	Max      int64  `json:"max"`
	Readable *int64 `json:"readable,omitempty"` // with --count
}

// Recover opens and closes the store. A refusal is part of the outcome, not an error.
func Recover(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options, count bool) (*Outcome, error) {
	out := &Outcome{Open: "ok", Queues: map[string]*QueueRow{}, Warnings: []WarningRow{}, OpenTransactions: []int64{}}
	var x *verdict.Examined
	err := stores.CheckUnused(a, dir, o)
	if err == nil {
		if p, err := foresee(ctx, a, dir, *o); err == nil { // else opening reports the error, or creates the store
			x = examineIfFaulty(ctx, a, dir, o, p) // now, because recovery removes the traces of a loss
		}
	}
	var s *rocketstore.Store
	if err == nil {
		s, err = stores.OpenAsGuest(ctx, a, dir, o)
	}
	if err != nil && !stores.IsRefusal(err) {
		return nil, err
	}
	if err != nil {
		out.Open, out.Error = "refuse", Refusal(a, err)
		out.count(x, recovery.Refuse)
		return out, nil
	}
	out.report(s.Report(), a.Store())
	out.count(x, o.Recovery.OnDamage)
	remarkOnUnread(a, x, out.LogStart+out.Believed)
	err = out.content(ctx, s, count)
	return out, errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}

func (out *Outcome) report(r *recovery.Report, store remedy.Store) {
	out.Unclean, out.Start, out.Reason = r.Unclean, r.Start, r.Reason
	out.LogStart, out.LogEnd, out.CutBytes, out.Replayed = r.LogStart, r.LogEnd, r.CutBytes, r.Dispatched
	out.Believed = unseen(r)
	if r.TruncatedAt >= 0 {
		out.TruncatedAt = &r.TruncatedAt
	}
	for _, w := range r.Warnings {
		out.Warnings = append(out.Warnings, WarningRow{w.Kind, w.File, w.Offset, w.From, w.To, store.Fill(w.Text)})
	}
	out.Lost = out.With(verdict.RangesOf(r.Lost), nil)
}

// content adds queues and open transactions and, if count is set, the number of readable messages.
func (out *Outcome) content(ctx context.Context, s *rocketstore.Store, count bool) error {
	for q, err := range s.Queues(ctx) {
		if err != nil {
			return err
		}
		row := &QueueRow{Min: q.Min, Max: q.Max}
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
	if info, ok := (*assembly.Store)(s).StateTableInfo(); ok {
		out.NextStateTableIndex, out.RedoLogUnits = &info.Next, &info.RedoUnits
	}
	if !count {
		return nil
	}
	out.Messages = new(int64)
	for _, err := range (*assembly.Store)(s).Records(out.LogStart) {
		if err != nil {
			return err
		}
		*out.Messages++
	}
	return nil
}

// screenLines is the longest list of queues that does not push the warnings off the screen.
const screenLines = 40

// PrintOutcome prints what recovery did as text.
func PrintOutcome(a *cli.App, out *Outcome) {
	if out.Error != nil {
		a.Labeled("refused", "%s", out.Error.Text)
		PrintLost(a, "lost", out.Lost, false)
		return
	}
	printLastStop(a, out.Unclean)
	a.Labeled("checked", "from %d: %s", out.Start, out.Reason)
	a.Labeled("commit log", "%d to %d, %d records replayed", out.LogStart, out.LogEnd, out.Replayed)
	if out.Believed > 0 {
		a.Labeled("believed", "%s", believed(a, out.LogStart, out.Believed, out.Unclean))
	}
	if out.TruncatedAt != nil {
		a.Labeled("cut", "at %d, %d bytes", *out.TruncatedAt, out.CutBytes)
	}
	if out.Messages != nil {
		a.Labeled("messages", "%d", *out.Messages)
	}
	a.Labeled("open", "%d transactions", len(out.OpenTransactions))
	defer PrintLost(a, "lost", out.Lost, false)
	if len(out.Queues) <= screenLines {
		printWarnings(a, out.Warnings)
	} else {
		defer printWarnings(a, out.Warnings)
	}
	for _, name := range slices.Sorted(maps.Keys(out.Queues)) {
		q := out.Queues[name]
		readable := ""
		if q.Readable != nil {
			readable = fmt.Sprintf(", %d readable", *q.Readable)
		}
		a.Labeled("queue", "%s: %d to %d%s", name, q.Min, q.Max, readable)
	}
}
