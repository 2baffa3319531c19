package derive

import (
	"errors"
	"os"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ReuseBackup makes an empty file on a disk that refuses new files, for example for lack of inodes. It gives up the .bak
// of a table that loads without it, and reports whether it found one.
func ReuseBackup(fsys mappedfile.FS, name string) bool {
	for _, t := range []config.Table{&config.DelayOffsets{}, &config.ConsumerOffsets{}, &config.SubscriptionGroups{}, &config.Topics{}} {
		notice, err := config.Load(fsys, t)
		if notice != nil || err != nil {
			continue
		}
		if err := fsys.Rename(t.File()+".bak", name); err != nil {
			continue
		}
		f, err := fsys.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			return false
		}
		err = fsys.SyncDir(layout.Config) // first, so that a power cut does not bring back an empty .bak
		if err == nil {
			err = f.Truncate(0)
		}
		return errors.Join(err, f.Close()) == nil
	}
	return false
}
