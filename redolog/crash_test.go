package redolog_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/rocketstore/rocketstore/internal/test/tabletest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
)

// crashFile is units to a file: more than a page, so that files are torn in many places.
const crashFile = 300

var crashes = tabletest.Crashes[*redolog.Log]{
	Open: func(fsys mappedfile.FS) (*redolog.Log, error) {
		return redolog.Open(fsys, redolog.Dir, &redolog.Options{SegmentSize: crashFile * redolog.UnitSize})
	},
	NewHistory: func() tabletest.History[*redolog.Log] { return &history{} },
	Stream:     2,
	MaxSteps:   60,
}

// errWrong stands where no call failed.
var errWrong = errors.New("wrong")

// history is what a workload did: units from first up to next, of which those below durable were acknowledged as durable.
type history struct{ first, next, durable int64 }

// Work runs a random workload until the power fails.
func (h *history) Work(log *redolog.Log, rnd *rand.Rand) error {
	for range 400 {
		switch op := rnd.IntN(40); {
		case op < 32:
			for range rnd.IntN(12) {
				if _, err := log.Append(unit(h.next)); err != nil {
					return err
				}
				h.next++
			}
		case op < 38:
			if err := log.Sync(0); err != nil {
				return err
			}
			h.durable = h.next
		case op < 39:
			number := h.next - rnd.Int64N(min(50, h.next-h.first)+1)
			h.durable = min(h.durable, number) // whatever comes now
			if _, err := log.TruncateFrom(unit(number).PhysicalOffset); err != nil {
				return err
			}
			h.next, h.durable = number, number
			if number == h.first {
				h.first, h.next, h.durable = 0, 0, 0 // it begins again
			}
		default:
			if h.next > h.first+2*crashFile {
				h.first += crashFile
				if _, err := log.DeleteBefore(unit(h.first).PhysicalOffset); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// Check looks for what was acknowledged. Then it recovers: it cuts what was not, and appends all again.
func (h *history) Check(log *redolog.Log) error {
	if _, err := log.Repair(); err != nil {
		return err
	}
	end, err := log.FindEnd(true)
	if err != nil || end < h.durable {
		return fmt.Errorf("the log ends at %d, %d was durable: %w", end, h.durable, cmp.Or(err, errWrong))
	}
	if first, _ := log.Bounds(); first > h.first {
		return fmt.Errorf("the log begins at %d, not %d", first, h.first)
	}
	if err := log.TruncateAfter(end); err != nil {
		return err
	}
	// What was not durable may be torn and look right: it is cut by index, since its offsets are not to be trusted.
	if err := log.TruncateAfter(h.durable); err != nil {
		return err
	}
	for n := h.first; n < h.next; n++ {
		appended, err := log.Append(unit(n))
		if err != nil || appended != (n >= h.durable) {
			return fmt.Errorf("unit %d of %+v: appended %v: %w", n, h, appended, cmp.Or(err, errWrong))
		}
	}
	n := h.first
	for e, err := range log.Replay(h.first) {
		if err != nil || e.Unit != unit(n) || e.Index != n {
			return fmt.Errorf("unit %d is %+v: %w", n, e, cmp.Or(err, errWrong))
		}
		n++
	}
	if n != h.next {
		return fmt.Errorf("the log ends at %d, not %d", n, h.next)
	}
	return nil
}

// After any power cut what was synced is there, and appending the rest again restores the log.
func TestSyncedUnitsOutliveAPowerCut(t *testing.T) { crashes.RequireNoLoss(t) }

// A suite that does not see a missing sync proves nothing.
func TestCrashSuiteSeesPlantedBugs(t *testing.T) { crashes.RequirePlantedBugsFound(t) }
