package transactions

import (
	"context"
	"sync"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/txstate"
)

// table finds the record of a prepared message in the state table.
type table struct {
	files  []derive.Segment
	units  unitfile.Reader
	first  int64 // number of the first record
	unread bool  // its folder cannot be listed

	// moved holds the records that their message's number does not lead to, by its physical offset. A rebuild leaves those, and only
	// for the transactions that were open then.
	moved func() map[int64]StateRecord
}

func newTable(ctx context.Context, d *read.Dir) *table {
	files, err := d.ListSegments(derive.StateTableDir, finding.Ignore)
	t := &table{files: files, unread: err != nil}
	if len(files) > 0 {
		t.units, t.first = d.UnitReader(files), files[0].Start/txstate.RecordSize
	}
	t.moved = sync.OnceValue(func() map[int64]StateRecord { return movedRecords(ctx, d) })
	return t
}

// maxMoved limits the memory for moved records.
const maxMoved = 1 << 18

func movedRecords(ctx context.Context, d *read.Dir) map[int64]StateRecord {
	moved, log := map[int64]StateRecord{}, d.RecordReader()
	defer log.Close()
	for s, err := range StateTable(ctx, d, finding.Ignore) {
		if err != nil || len(moved) == maxMoved {
			break
		}
		if r, _ := log.At(s.CommitOffset); r != nil && r.QueueOffset != s.Number && !IsFiller(&s, r.QueueOffset) {
			moved[s.CommitOffset] = s
		}
	}
	return moved
}

// find returns the record of the prepared message at a physical offset, which carries a number.
func (t *table) find(number, at int64) (s StateRecord, found bool, _ error) {
	if len(t.files) == 0 {
		return s, false, nil
	}
	if i, ok := storefs.SegmentOf(t.files, number*txstate.RecordSize); ok {
		b, err := t.units.Bytes(number*txstate.RecordSize, txstate.RecordSize)
		if err != nil {
			return s, false, err
		}
		if record, bad := txstate.Decode(b); bad == nil && record.CommitOffset == at {
			return StateRecord{number, record, t.files[i].File, number*txstate.RecordSize - t.files[i].Start}, true, nil
		}
	}
	s, found = t.moved()[at]
	return s, found, nil
}

func (t *table) close() { t.units.Close() }
