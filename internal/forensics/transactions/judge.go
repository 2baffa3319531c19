package transactions

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/txstate"
)

// judge holds histories against the files that a broker goes by.
type judge struct {
	dir    *read.Dir
	log    read.RecordReader
	clean  bool
	damage int64 // physical offset of the last damage so far, or -1

	table   *table
	restart *restart // nil after a clean stop

	saved       halves.Progress // as RocketMQ reads it
	trusted     halves.Progress // as our next opening leaves it
	unsettled   int64
	foreign     halves.Foreign
	foreignOpen map[int64]bool // by physical offset; set by finish
}

// newJudge returns a usable judge also after an error.
func newJudge(ctx context.Context, d *read.Dir, report func(finding.Finding)) (*judge, error) {
	j := &judge{dir: d, log: d.RecordReader(), clean: d.Clean(), damage: -1, table: newTable(ctx, d)}
	j.log.Refresh()
	if !j.clean && d.HasStateTable() {
		j.restart = newRestart(ctx, d)
	}
	if !d.HasHalfTopic() {
		return j, nil
	}
	var offsets config.ConsumerOffsets
	loadErr := d.LoadTable(&offsets, report) // if the file is damaged, all half messages count
	j.saved.Half, _ = offsets.At(names.HalfTopic, names.TransactionGroup, 0)
	j.saved.Op, _ = offsets.At(names.OpTopic, names.TransactionGroup, 0)
	if j.outruns(names.HalfTopic, j.saved.Half) || j.outruns(names.OpTopic, j.saved.Op) {
		j.trusted = halves.Progress{Half: min(j.saved.Half, j.firstOf(names.HalfTopic)), Op: min(j.saved.Op, j.firstOf(names.OpTopic))}
		return j, loadErr
	}
	unsettled, err := d.Unsettled(ctx)
	j.trusted, j.unsettled = j.saved, unsettled
	return j, cmp.Or(loadErr, err)
}

// outruns reports whether the next opening finds that the progress in a topic may rest on lost records; see [halves.Progress].
func (j *judge) outruns(topic string, saved int64) bool {
	first, end, err := j.dir.QueueBounds(topic, 0)
	if err != nil || first == end { // recovery rebuilds the queue
		return false
	}
	if saved > max(end, j.dir.Ends().Next(topic, 0)) {
		return true
	}
	last, ok, _ := j.dir.UnitAt(topic, 0, end-1)
	if !ok || last.IsFiller() || last.PhysicalOffset < j.log.Start() {
		return false
	}
	r, err := j.log.At(last.PhysicalOffset)
	return r == nil && err == nil
}

// firstOf returns the queue offset of a topic's first message in the segments.
func (j *judge) firstOf(topic string) int64 {
	src := j.dir.Source()
	defer src.Close()
	first, _ := src.Bounds(topic, 0)
	return first
}

func (j *judge) close() {
	j.log.Close()
	j.table.close()
}

func (j *judge) finish() {
	j.foreignOpen = map[int64]bool{}
	for _, h := range j.foreign.Open() {
		j.foreignOpen[h.PhysicalOffset] = true
	}
}

// holdsOpen reports whether the engine takes the newest half message of a transaction for open. Unless that is plain, it passes the
// transaction's records through the engine's own rule.
func (j *judge) holdsOpen(h *History) bool {
	h.openAt = h.half.PhysicalOffset
	switch {
	case !h.Half:
		return false
	case h.half.Number < 0:
		return j.foreignOpen[h.half.PhysicalOffset]
	case h.closed && !h.hasUnlinked, h.half.Number < j.trusted.Half:
		return false
	}
	open := halves.NewSet()
	for _, e := range h.Events {
		if r, _ := j.log.At(e.At); r != nil { // a running store may have deleted it
			open.Fold(r, j.trusted, j.unsettled)
		}
	}
	last := open.Last()
	if last != nil {
		h.openAt = last.PhysicalOffset
	}
	return last != nil
}

// decide completes a history.
func (j *judge) decide(h *History) error {
	if h.Half {
		j.decideHalf(h)
		return nil
	}
	return j.decidePrepared(h)
}

func (j *judge) decideHalf(h *History) {
	asked := slices.IndexFunc(h.Events, func(e Event) bool { return e.number >= max(0, j.saved.Half) && !e.named })
	h.Open = j.holdsOpen(h)
	if h.Open {
		h.At = h.openAt
	}
	h.Asked = asked >= 0 || h.Open && h.half.Number < 0
	file := j.dir.OffsetsFile
	switch {
	case h.Open && !h.Asked:
		h.AtRisk = h.Outcome == Undecided
		h.Reason = Reason{Text: "the progress in " + file() + " has passed it, so RocketMQ never asks; rocketstore goes back to it", File: file()}
	case h.Open && h.opPassed:
		h.Reason = Reason{Text: "the progress in " + file() + " has passed its op message, so the broker asks the producer again", File: file()}
		h.Fault = &finding.Finding{
			Kind: finding.PassedTransaction, Severity: finding.Warning, File: file(),
			Text: fmt.Sprintf("the progress has passed the op message that ends the half message at %d, but not that half message", h.At),
		}
	case h.Open && h.Outcome != Undecided:
		h.Reason = j.reasonAt(h.At, "no op message ends its copy at %d, so the broker asks the producer again", h.At)
	case h.Open:
	case h.Outcome == Undecided && (h.At < j.log.Start() || h.half.Number < 0):
		h.Outcome, h.Reason = Ended, j.reasonAt(h.At, "it has ended, but the log no longer shows how")
	case h.Outcome == Undecided:
		h.Outcome = Lost
		h.Reason = Reason{Text: "it has no outcome, but the progress in " + file() + " has passed it, so nobody asks the producer", File: file()}
		h.Fault = &finding.Finding{
			Kind: finding.PassedTransaction, Severity: finding.Warning, File: file(),
			Expected: "at most " + finding.Decimal(h.Number), Found: finding.Decimal(j.saved.Half),
			Text: fmt.Sprintf("the transaction of the half message at %d has no outcome, but the progress has passed it", h.At),
		}
	case h.Asked:
		at := h.Events[asked].At
		h.AtRisk = h.Outcome == Committed
		h.Reason = j.reasonAt(at, "no op message ends its copy at %d, so RocketMQ asks the producer again; rocketstore does not", at)
	case h.Outcome == GivenUp:
		h.Reason = j.reasonAt(h.At, "it waits in %s for an operator", names.GiveUpTopic)
	}
}

func (j *judge) decidePrepared(h *History) error {
	h.Open = h.Outcome == Undecided
	row, found, err := j.table.find(h.Number, h.At)
	if err != nil {
		return err
	}
	carried := h.Number
	if found {
		h.Number = row.Number
	}
	h.Asked = found && row.State == txstate.Prepared
	h.Fault = j.tableFault(h, &row, found)
	if h.Fault != nil && found {
		h.Reason.File, h.Reason.Offset = h.Fault.File, h.Fault.Offset
	}
	if j.restart != nil {
		h.Asked = j.restart.open[h.At]
	}
	switch {
	case h.noGroup && h.Open:
		h.Asked, h.Reason = false, j.reasonAt(h.At, "it names no producer group, so nobody can be asked")
	case j.restart != nil && h.Asked != h.Open:
		h.AtRisk = true
		h.Reason = Reason{Text: j.restart.reason(h.Open), File: derive.RedoLogDir}
	case j.restart != nil:
	case h.Open && !found:
		h.Reason = Reason{Text: derive.StateTableDir + " lacks it, so RocketMQ never asks the producer", File: derive.StateTableDir}
	case h.Asked != h.Open:
		effect := "keeps asking"
		if h.Open {
			effect = "never asks"
		}
		h.Reason.Text = fmt.Sprintf("record %d of %s says %v, so RocketMQ %s the producer", row.Number, derive.StateTableDir, row.State, effect)
	case h.Open && carried != row.Number:
		text := fmt.Sprintf("it has number %d, but %d in %s, so RocketMQ refuses the answer to its own question", carried, row.Number, derive.StateTableDir)
		h.Reason = Reason{text, row.File, row.Offset}
	}
	return nil
}

// tableFault compares a history with its record in the state table.
func (j *judge) tableFault(h *History, row *StateRecord, found bool) *finding.Finding {
	lag := finding.Warning
	if !j.clean {
		lag = finding.Info
	}
	if !found {
		if !h.Open || j.table.unread {
			return nil
		}
		if h.Number < j.table.first || h.noGroup { // its file has expired, or 3.1 has skipped the message
			lag = finding.Info
		}
		place := j.reasonAt(h.At, "the prepared message at %d is open and not in the state table", h.At)
		return &finding.Finding{
			Kind: finding.MissingState, Severity: lag, File: place.File, Offset: place.Offset, Text: place.Text,
			Expected: fmt.Sprintf("record %d of the state table", h.Number),
		}
	}
	severity, what := finding.Error, "the log has no such commit or rollback"
	switch {
	case row.State == txstate.Prepared && !h.Open:
		severity, what = lag, "the log shows that the transaction has ended"
	case row.State == txstate.Prepared, row.State == txstate.Committed && h.Count(Commit) > 0, row.State == txstate.RolledBack && h.Count(Rollback) > 0:
		return nil
	case j.damage >= 0: // the commit or rollback may be in the damaged range
		severity = finding.Warning
	}
	return &finding.Finding{
		Kind: finding.StateBehind, Severity: severity, File: row.File, Offset: row.Offset + stateField,
		Expected: h.State().String(), Found: row.State.String(),
		Text: fmt.Sprintf("record %d of the state table, message at %d: %s", row.Number, h.At, what),
	}
}

// stateField is the offset of the state in a record of the state table.
const stateField = 20

// reasonAt returns a reason that a record of the log shows.
func (j *judge) reasonAt(at int64, format string, args ...any) Reason {
	reason := Reason{Text: fmt.Sprintf(format, args...), File: derive.CommitLogDir}
	if r, ok, _ := j.log.Read(at, finding.Ignore); ok { // a running store may have deleted it
		reason.File, reason.Offset = read.PlaceOf(&r)
	}
	return reason
}
