package inspect

import (
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/recovery"
)

// Deriver returns the rules that derive queue units and index keys from this store's records. Delayed messages keep the
// delivery times of their stored units; delayLevels is as in [RebuildOptions]. Call release when done.
func (d *Dir) Deriver(delayLevels string, report func(Finding)) (deriver *recovery.Deriver, release func(), err error) {
	if view, ok := d.fsys.(*plainView); ok {
		d = d.withFS(&plainView{FS: view.FS, queues: view.flushed, flushed: view.flushed})
	}
	id, _ := d.lineBestEffort()
	deriver = &recovery.Deriver{}
	if deriver.Dialect, err = dialect.Parse(id.Line); err != nil {
		return nil, nil, err
	}
	waiting, err := d.keepDelays(deriver, delayLevels, report)
	if err != nil {
		waiting.close()
		return nil, nil, err
	}
	return deriver, waiting.close, nil
}
