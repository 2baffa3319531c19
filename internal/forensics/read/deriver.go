package read

import (
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// Deriver returns the rules that derive queue units and index keys from this store's records. Delayed messages keep the
// delivery times of their stored units; delayLevels is as in rebuild.Options. Call release when done.
func (d *Dir) Deriver(delayLevels string, report func(finding.Finding)) (deriver *derive.Deriver, release func(), err error) {
	if view, ok := d.FS.(*plainView); ok {
		d = d.WithFS(&plainView{FS: view.FS, queues: view.flushed, flushed: view.flushed})
	}
	id, _ := d.LineBestEffort()
	deriver = &derive.Deriver{}
	if deriver.Dialect, err = derive.DialectOf(id, id.Line); err != nil {
		return nil, nil, err
	}
	release, err = d.KeepDelays(deriver, delayLevels, report)
	if err != nil {
		release()
		return nil, nil, err
	}
	return deriver, release, nil
}
