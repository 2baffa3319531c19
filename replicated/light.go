package replicated

import (
	"bytes"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// kindLight is the kind of records for light queues. A member that did not know them would not count their offsets.
const kindLight = "light queues"

// namesLightQueues reports whether a record of a change names a light queue. The record may still wait for its delivery.
func namesLightQueues(c *assembly.Change) (found bool) {
	visitRecords(c.Records, func(r commitlog.Record) {
		if found || !bytes.Contains(r.Properties, []byte(names.LightQueuePrefix)) { // cheaper than the lookup
			return
		}
		found = bytes.Contains(message.Lookup(r.Properties, message.PropertyMultiDispatch), []byte(names.LightQueuePrefix))
	})
	return found
}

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
