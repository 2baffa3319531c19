package replica

import (
	"context"
	"maps"
	"sync"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// restarts collects the queues whose offsets began at 0 again. The master has deleted their topics and created them
// again, perhaps between two snapshots of its tables.
type restarts struct {
	mu sync.Mutex
	at map[names.Queue]int64 // physical offset of the queue's new first record
}

func (r *restarts) add(q names.Queue, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.at == nil {
		r.at = map[names.Queue]int64{}
	}
	r.at[q] = offset
}

// confirm removes the restarts that the master's queues already show, and returns their physical offsets by topic. The
// master has dispatched all earlier records, so a queue that it lacks is deleted, not late.
func (r *restarts) confirm(ctx context.Context, m *master) map[string]int64 {
	r.mu.Lock()
	waiting := maps.Clone(r.at)
	r.mu.Unlock()
	topics := map[string]int64{}
	for q, offset := range waiting {
		if empty, err := m.lacksQueue(ctx, q); empty || err != nil {
			continue
		}
		topics[q.Topic] = max(topics[q.Topic], offset)
		r.mu.Lock()
		if r.at[q] == offset {
			delete(r.at, q)
		}
		r.mu.Unlock()
	}
	return topics
}

// lacksQueue reports whether the master's queue ends at offset 0. It returns false with an error.
func (m *master) lacksQueue(ctx context.Context, q names.Queue) (bool, error) {
	end, err := m.queueEnd(ctx, q)
	return err == nil && end == 0, err
}

// queueEnd returns the queue offset after the last message of the master's queue.
func (m *master) queueEnd(ctx context.Context, q names.Queue) (int64, error) {
	return client.OffsetOf(m.call(ctx, remoting.GetMaxOffset, remoting.String("topic", q.Topic), remoting.Int("queueId", int64(q.ID))))
}
