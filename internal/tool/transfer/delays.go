package transfer

import (
	"context"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// defaultLevels returns RocketMQ's default levels, which an export and an import need for each delayed message.
var defaultLevels = sync.OnceValue(func() derive.DelayLevels {
	levels, _ := derive.ParseDelayLevels(dialect.V53().DelayLevels) // they are valid
	return levels
})

// dueByDefault returns the time of a delayed message under RocketMQ's default levels, in Unix ms.
func dueByDefault(r *commitlog.Record) int64 {
	return defaultLevels().DeliverAt(int(r.QueueID)+1, r.StoreTimestamp)
}

// findDelivered finds the delayed messages whose copies follow in the input. Raw records and the exports of earlier releases have no
// marks, and an export cannot mark what is delivered after it.
func (s *Spool) findDelivered(ctx context.Context) error {
	src := &delaySource{spool: s, levels: map[int32][]delayedPlace{}}
	tables := progress.New("", "")
	if _, err := delays.CatchUp(src, func(_, _ int64, visit func(*commitlog.Record)) error { return src.walk(ctx, visit) }, 0, 0, tables); err != nil {
		return err
	}
	finished, delivered := delays.Finished(src, tables), map[int64]bool{}
	r := commitlog.Record{Topic: []byte(names.ScheduleTopic)}
	for id, places := range src.levels {
		for at, p := range places {
			r.QueueID, r.QueueOffset = id, int64(at)
			if !p.marked && finished(&r) {
				delivered[p.number] = true
			}
		}
	}
	s.delivered = delivered
	return nil
}

// delaySource is a state.Source of the schedule topic in a spool. It numbers the records itself, because the input may mix stores.
type delaySource struct {
	spool  *Spool
	levels map[int32][]delayedPlace // by queue id
	record Record
	b      []byte
}

// delayedPlace locates a delayed message: in the spool's file, in the input, and in stored order.
type delayedPlace struct {
	inFile, number, order int64
	marked                bool // its line says that it is delivered
}

// walk visits all records, and finds the delayed ones.
func (d *delaySource) walk(ctx context.Context, visit func(*commitlog.Record)) error {
	var placed commitlog.Record
	for r, err := range d.spool.All() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		default:
		}
		if err != nil {
			return err
		}
		order := placed.PhysicalOffset + 1
		if string(r.Topic) == names.ScheduleTopic && r.QueueID < derive.MaxLevels {
			d.levels[r.QueueID] = append(d.levels[r.QueueID], delayedPlace{r.inFile, r.Number, order, r.timer == TimerFinished})
		}
		placed = r.Record
		placed.PhysicalOffset = order
		visit(&placed)
	}
	return nil
}

// Bounds implements state.Source.
func (d *delaySource) Bounds(_ string, id int32) (first, end int64) {
	return 0, int64(len(d.levels[id]))
}

// Record implements state.Source.
func (d *delaySource) Record(_ string, id int32, at int64) (_ *commitlog.Record, err error) {
	if at < 0 || at >= int64(len(d.levels[id])) {
		return nil, nil
	}
	p := d.levels[id][at]
	d.b, err = d.spool.readAt(p.inFile, d.b, &d.record)
	d.record.QueueOffset, d.record.PhysicalOffset = at, p.order
	return &d.record.Record, err
}
