package recovery

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
)

// SetLimit makes CatchUp stop before the first record that ends after a physical offset. Any goroutine may call it.
func (d *Dispatcher) SetLimit(offset int64) { d.limit.Store(offset) }

// Limit returns the offset given to SetLimit, or math.MaxInt64. Any goroutine may call it.
func (d *Dispatcher) Limit() int64 { return d.limit.Load() }

// Allowed returns how far CatchUp may go now: up to the limit, and up to the first record that still waits for its
// sync. Any goroutine may call it.
func (d *Dispatcher) Allowed() int64 {
	held, _ := d.log.Held()
	return min(held, d.Limit())
}

// dropPastLimit returns how many of the n records just read are within the limit. The others will be read again.
func (d *Dispatcher) dropPastLimit(n int) int {
	limit := d.Allowed()
	for ; n > 0 && d.records[n-1].PhysicalOffset+int64(d.records[n-1].Size) > limit; n-- {
		d.reader.Unread(&d.records[n-1])
	}
	d.obeyed = limit
	return n
}

// SetGate makes CatchUp dispatch only as many records as g.Admit allows, and call g.Pass when all sinks have them.
func (d *Dispatcher) SetGate(g *batchlog.Visibility) { d.visibility = g }

// dropInvisible is dropPastLimit for the records that the visibility holds back. An error concerns the first record that is dropped.
func (d *Dispatcher) dropInvisible(n int) (admitted int, err error) {
	if d.visibility == nil {
		return n, nil
	}
	err = d.reader.Guard(func() (err error) {
		admitted, err = d.visibility.Admit(d.records[:n], d.obeyed)
		return err
	})
	if admitted < n {
		d.reader.Unread(&d.records[admitted])
	}
	return admitted, err
}

// LastLimit returns the limit that applied when CatchUp last returned.
func (d *Dispatcher) LastLimit() int64 { return d.obeyed }

// Rewind durably removes the records from a physical offset on from index, redo log and state table, and continues at that
// offset. last and storeTime describe the record before it, as in Last and StoreTime. The caller cuts queues and log.
func (d *Dispatcher) Rewind(ctx context.Context, log *commitlog.Log, offset, last, storeTime int64) error {
	d.singly = 0
	if offset > d.Offset() {
		d.reader.SeekTo(d.Offset()) // releases the bytes that will be cut
		return nil
	}
	d.reader.SeekTo(offset)
	d.last = last
	d.time.Store(storeTime)
	var states *stateSink // precedes the redo sink
	for _, sink := range d.sinks {
		var err error
		switch s := sink.(type) {
		case *queueSink:
			for k, begin := range s.recreated {
				s.recreated[k] = min(begin, offset)
			}
		case *indexSink:
			err = s.rewind(ctx, log, offset)
		case *stateSink:
			s.from = min(s.from, offset)
			states = s
		case *redoSink:
			var removed int64
			removed, err = s.log.TruncateFrom(offset)
			if err == nil && removed > 0 && states != nil {
				err = RebuildStates(ctx, log, &Transactions{States: states.table, Redo: s.log}, states.warn)
			}
		}
		if err != nil {
			return err
		}
	}
	return d.Sync(ctx)
}

// rewind drops the index files that reach a physical offset, and indexes their earlier records again.
func (s *indexSink) rewind(ctx context.Context, log *commitlog.Log, offset int64) error {
	s.from = 0
	if dropped, err := s.index.DropFrom(offset); err != nil || len(dropped) == 0 {
		return err
	}
	from, _ := log.Bounds()
	for _, f := range s.index.Files() {
		from = max(from, f.Header.EndOffset)
	}
	again := NewDispatcher(log, s.derive, from, s)
	defer again.Close()
	again.skipCRC(true) // keys are not part of the body
	again.SetLimit(offset)
	if err := again.CatchUp(ctx); err != nil && again.Offset() < offset {
		return err
	}
	return nil
}
