package ends

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
)

// Counter adds up how far all queues reach before a place in the log. A checkpoint saves the sum. After a crash, a lower
// sum shows that a queue has lost durable units, which the end of the log cannot show for an idle queue.
type Counter struct {
	physical int64
	counted  map[*consumequeue.Queue]int64 // spares reading the queues that have not grown
}

// Before returns the sum of the queue offsets at which the queues pass a physical offset. All earlier records must be
// dispatched, and dispatch may go on meanwhile. logEnd returns the present end of the log.
func (c *Counter) Before(table *consumequeue.Table, physical int64, logEnd func() int64) (sum int64, err error) {
	if c.counted == nil || physical < c.physical {
		c.counted = make(map[*consumequeue.Queue]int64, table.Len())
	}
	c.physical = physical
	maps.DeleteFunc(c.counted, func(q *consumequeue.Queue, _ int64) bool { return q.Removed() })
	// In this order, a queue that is shelved or brought back meanwhile never counts twice.
	queues := slices.Collect(table.All())
	table.VisitShelved(func(_ string, _ int32, end int64) { sum += end })
	for _, q := range queues {
		if q.Removed() {
			continue
		}
		_, at := q.Bounds()
		if q.Reserved() > at && len(q.Segments()) == 0 { // its bounds wait for a postponed replay, and recovery counts its saved end
			at = q.Reserved()
		} else if c.counted[q] != at && logEnd() > physical {
			if at, err = q.MinFor(physical); err != nil {
				return 0, err
			}
		}
		c.counted[q] = at
		sum += at
	}
	return sum, nil
}
