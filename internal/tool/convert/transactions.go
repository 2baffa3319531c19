package convert

import (
	"cmp"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/message"
)

// addTransactions moves the transactions of transRocksDBEnable to the half topic, as a store does.
func (c *conversion) addTransactions(foreign *halves.Foreign, add func(*message.Message) error) error {
	moved := 0
	for _, h := range foreign.Unended() {
		r, ok, err := c.source.RecordAt(h.PhysicalOffset, finding.Ignore)
		if !ok {
			return cmp.Or(err, fmt.Errorf("the half message at %d is gone; stop the broker, and convert again", h.PhysicalOffset))
		}
		copied, op, err := halves.Move(&r.Record)
		if err == nil && !h.Settled {
			c.origins[c.nextPlace(copied)] = placeOf(&r.Record)
			moved++
			err = add(copied)
		}
		if err == nil {
			err = add(op)
		}
		if err != nil {
			return fmt.Errorf("the half message at %d: %w", h.PhysicalOffset, err)
		}
	}
	if moved > 0 {
		c.notef("open transactions moved from rocksdbstore to the half topic: %d", moved)
	}
	return nil
}
