package simulation

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

func harmsDelays(seed uint64) bool { return seed%6 == 4 }

// harmDelayFile loses or falsifies the progress of the delay levels in the stopped store. The model is not told, because nothing may
// be lost or repeated for it. Damage in the log could hide deliveries, and a member takes its progress from its group.
func (w *world) harmDelayFile() {
	m := w.model
	logShowsAll := len(m.log) > 0 && !m.skipped && !m.wasCut && w.group == nil
	if !w.harmsDelays || !logShowsAll || w.disk.space().size > 0 || !w.oneIn(2) {
		return
	}
	fsys := w.disk.power
	check(volume.UnlessMissing(fsys.Remove(layout.DelayOffsets + layout.Backup)))
	check(volume.UnlessMissing(fsys.Remove(layout.DelayOffsets)))
	check(fsys.SyncDir(layout.Config))
	offsets := fmt.Sprintf(`{"offsetTable":{1:%d,2:%d}}`, w.rng.IntN(8), pick(w, 0, 1, 1000))
	text := pick(w, "", "{\x00", offsets)
	if !m.clean { // after a crash, only the place where a level stands is examined, and a twin may mislead that
		text = ""
	}
	if text != "" {
		check(safefile.Replace(fsys, layout.DelayOffsets, []byte(text), 0o640))
	}
	w.say("the progress of the delay levels becomes %q", text)
	w.whole, w.offsite.edited = false, true
}
