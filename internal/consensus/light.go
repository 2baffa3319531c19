package consensus

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// countClaims moves the light queues of a record past the offsets that the store has given it.
func (o queueOffsets) countClaims(r *commitlog.Record) {
	derive.LightClaims(r, func(queue []byte, offset int64) {
		queues := o.of(queue)
		queues[0] = max(queues[0], offset+1)
	})
}

// visitRecords calls visit for each of some records that the store has encoded.
func visitRecords(b []byte, visit func(commitlog.Record)) {
	for len(b) > 0 {
		r, err := commitlog.Decode(b)
		if err != nil {
			return
		}
		visit(r)
		b = b[r.Size:]
	}
}
