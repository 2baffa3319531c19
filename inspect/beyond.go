package inspect

import (
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/tiered"
)

// Compaction opens the compaction logs for reading, as they are now. A store without any has no queues there.
func (d *Dir) Compaction() (*compactlog.Dir, error) {
	return compactlog.Open(d.mapped(), compactlog.Options{ReadOnly: true})
}

// Tiered opens tiered storage as it is now, inside the store or in TieredDir. It returns nil for a store without any, and an
// error if its folder is not found. The caller closes the result, even nil.
func (d *Dir) Tiered() (*tiered.Dir, error) {
	return tiered.Open(d.mapped(), tiered.Options{Dir: d.TieredDir})
}
