package derive

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ShownDelays is [Deriver.StoredDelays] for the parts of a store.
func (d *Deriver) ShownDelays(p interface {
	Stored() (mappedfile.FS, *commitlog.Log, *consumequeue.Table)
}) ([]ShownDelay, error) {
	return d.StoredDelays(p.Stored())
}
