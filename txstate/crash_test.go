package txstate_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/rocketstore/rocketstore/internal/test/tabletest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/txstate"
)

// crashFile is records to a file: more than a page, so that files are torn in many places.
const crashFile = 300

var crashes = tabletest.Crashes[*txstate.Table]{
	Open: func(fsys mappedfile.FS) (*txstate.Table, error) {
		return txstate.Open(fsys, txstate.Dir, &txstate.Options{SegmentSize: crashFile * txstate.RecordSize})
	},
	NewHistory: func() tabletest.History[*txstate.Table] { return &history{records: map[int64]txstate.State{}} },
	Stream:     1,
	MaxSteps:   80,
}

// history is what a workload did: records and their states now, and how much of it was acknowledged as durable.
type history struct {
	records map[int64]txstate.State // now
	next    int64
	durable map[int64]txstate.State // at the last sync
	first   int64                   // numbers below it may be deleted
}

func (h *history) synced() { h.durable = maps.Clone(h.records) }

// Work runs a random workload until the power fails.
func (h *history) Work(table *txstate.Table, rnd *rand.Rand) error {
	for range 400 {
		switch op := rnd.IntN(40); {
		case op < 20:
			for range rnd.IntN(8) {
				if err := table.Append(h.next, record(h.next)); err != nil {
					return err
				}
				h.records[h.next] = txstate.Prepared
				h.next++
			}
		case op < 34:
			number := h.first + rnd.Int64N(max(1, h.next-h.first))
			if h.records[number] != txstate.Prepared {
				continue
			}
			to := []txstate.State{txstate.Committed, txstate.RolledBack}[rnd.IntN(2)]
			h.records[number] = to // it may be there even if the power fails now
			if _, err := table.Update(number, record(number).CommitOffset, record(number).GroupHash, to); err != nil {
				return err
			}
		case op < 38:
			before := maps.Clone(h.records)
			if err := table.Sync(0); err != nil {
				return err
			}
			h.durable = before
		case op < 39:
			number := h.next - rnd.Int64N(min(50, h.next-h.first)+1)
			maps.DeleteFunc(h.durable, func(n int64, _ txstate.State) bool { return n >= number }) // whatever comes now
			if err := table.TruncateAfter(number); err != nil {
				return err
			}
			maps.DeleteFunc(h.records, func(n int64, _ txstate.State) bool { return n >= number })
			h.next = number
			h.synced()
		default:
			if h.next > h.first+2*crashFile {
				h.first += crashFile
				if _, err := table.DeleteBefore(record(h.first).CommitOffset); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// Check looks for what was acknowledged. Then it recovers as a dispatcher does, from the durable part
// on, and the table must be as if nothing had happened.
func (h *history) Check(table *txstate.Table) error {
	if _, err := table.Repair(); err != nil {
		return err
	}
	end, err := table.FindEnd(true)
	if err != nil {
		return err
	}
	durable := h.first
	for n := range h.durable {
		durable = max(durable, n+1)
	}
	if len(h.durable) > 0 && end < durable {
		return fmt.Errorf("the table ends at %d, %d was durable", end, durable)
	}
	if first, _ := table.Bounds(); first > h.first {
		return fmt.Errorf("the table begins at %d, not %d", first, h.first)
	}
	if err := h.checkDurable(table, durable); err != nil {
		return err
	}
	return h.again(table, durable)
}

func (h *history) checkDurable(table *txstate.Table, durable int64) error {
	for n := h.first; n < durable; n++ {
		got, err := table.Get(n)
		if err != nil {
			return err
		}
		want := record(n)
		want.State = got.State
		now, ok := h.records[n]
		if got != want || got.State != h.durable[n] && (!ok || got.State != now) {
			return fmt.Errorf("record %d is %+v, was %v, then %v", n, got, h.durable[n], now)
		}
	}
	return nil
}

func (h *history) again(table *txstate.Table, durable int64) error {
	if err := table.TruncateAfter(durable); err != nil {
		return err
	}
	for n := h.first; n < h.next; n++ {
		if err := table.Append(n, record(n)); err != nil {
			return err
		}
		if to := h.records[n]; to != txstate.Prepared {
			if _, err := table.Update(n, record(n).CommitOffset, record(n).GroupHash, to); err != nil {
				return err
			}
		}
	}
	open := map[int64]bool{}
	for e, err := range table.All(h.first) {
		if err != nil {
			return err
		}
		open[e.Number] = true
	}
	for n := h.first; n < h.next; n++ {
		if open[n] != (h.records[n] == txstate.Prepared) {
			return fmt.Errorf("record %d: open %v, want state %v", n, open[n], h.records[n])
		}
	}
	return nil
}

// After any power cut what was synced is there, with its old or its new state, and replaying
// the rest restores the table.
func TestSyncedRecordsOutliveAPowerCut(t *testing.T) { crashes.RequireNoLoss(t) }

// A suite that does not see a missing sync proves nothing.
func TestCrashSuiteSeesPlantedBugs(t *testing.T) { crashes.RequirePlantedBugsFound(t) }
