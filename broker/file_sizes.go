package broker

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// spellings records which names have set a file size. RocketMQ 3.1 reads "maped…"; 4.9 and 5.x ignore it, but it is in
// many of their files. So it yields to "mapped…" and to the files of an existing store.
type spellings struct{ old, current int64 }

func (s spellings) onlyOld() bool { return s.old != 0 && s.current == 0 }

// sizeSettings returns both spellings of a file size.
func sizeSettings(suffix string, least int64, fields func(*Options) (*int64, *spellings)) []setting {
	current := properties.Number("mapped"+suffix, least, 1<<40, func(s *spellings) *int64 { return &s.current })
	old := properties.Number("maped"+suffix, least, 1<<40, func(s *spellings) *int64 { return &s.old })
	var both []setting
	for _, s := range []properties.Setting[spellings]{current, old} {
		both = append(both, setting{Name: s.Name, Get: func(o *Options) string {
			size, named := fields(o)
			if named.onlyOld() {
				return s.Get(named)
			}
			return strconv.FormatInt(*size, 10)
		}, Set: func(o *Options, v string) error {
			size, named := fields(o)
			err := s.Set(named, v)
			*size = cmp.Or(named.current, named.old, *size)
			return err
		}})
	}
	return both
}

// resolveOldSizes drops the sizes in the old spelling if the store exists, and warns about such lines.
func (o *Options) resolveOldSizes() {
	resolve := func(suffix string, size *int64, named *spellings) {
		log := o.Logger.With("name", "maped"+suffix, "use", "mapped"+suffix)
		switch {
		case named.old == 0 || named.old == named.current || o.Store.Dialect == "3.1":
		case *size != named.old:
			log.Warn("old spelling ignored, because the new one is set")
		case o.storeExists():
			log.Warn("old spelling ignored: the store keeps the size of its files")
			*size = 0
		default:
			log.Warn("old spelling used for the new store: RocketMQ 4.9 and 5.x need the new one to open it")
		}
		*named = spellings{}
	}
	resolve("FileSizeCommitLog", &o.Store.SegmentSize, &o.logSize)
	resolve("FileSizeConsumeQueue", &o.Store.QueueSegmentSize, &o.queueSize)
}

// storeExists reports whether the store has a commit log or queues. Opening the store reports unreadable folders.
func (o *Options) storeExists() (exists bool) {
	_ = withDir(o.Store.FS, o.Dir, func(fsys mappedfile.FS) error {
		for _, dir := range []string{derive.CommitLogDir, recovery.QueueDir} {
			entries, _ := fsys.ReadDir(dir)
			exists = exists || len(entries) > 0
		}
		return nil
	})
	return exists
}

// nameSizeSetting adds the name of the setting to the store's error about a size that contradicts its files.
func nameSizeSetting(err error) error {
	if strings.Contains(err.Error(), "Retention.MaxDisk is") {
		return fmt.Errorf("%w; the setting is maxDisk", err)
	}
	for option, name := range map[string]string{
		"SegmentSize": "mappedFileSizeCommitLog", "QueueSegmentSize": "mappedFileSizeConsumeQueue",
		"IndexSlots": "maxHashSlotNum", "IndexEntries": "maxIndexNum",
		"StateSegmentSize": "tranStateTableMapedFileSize", "RedoSegmentSize": "tranRedoLogMapedFileSize",
	} {
		if text := err.Error(); strings.Contains(text, " "+option+" ") && strings.Contains(text, " asked for") {
			return fmt.Errorf("%w: remove the setting %s to use the store's size", err, name)
		}
	}
	return err
}
