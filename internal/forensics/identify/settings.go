package identify

import (
	"cmp"
	"maps"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
)

// brokerConf returns the sizes under the names of RocketMQ's settings. The store's marker supplies those that no file shows yet,
// because RocketMQ would otherwise create files of its default sizes.
func (s *survey) brokerConf() map[string]int64 {
	sizes, marker, fileSize := s.id.Sizes, s.dir.Marker(), "mappedFileSize"
	if s.id.Dialect == dialect.V31().Name {
		fileSize = "mapedFileSize"
	}
	shape := index.Shape{Slots: sizes.IndexSlots, Entries: sizes.IndexEntries}
	saved := index.Shape{Slots: marker.IndexSlots, Entries: marker.IndexEntries}
	savedFitsFiles := s.id.Index.Files == 0 || saved.Size()*int64(s.id.Index.Files) == s.id.Index.Bytes
	if s.id.Index.Entries == 0 && savedFitsFiles { // only keys show a shape
		shape = saved
	}
	compaction := s.compactionSizes(compactlog.Sizes{Log: marker.CompactionLogSize, Units: marker.CompactionQueueSize})
	conf := map[string]int64{
		fileSize + "CommitLog":            cmp.Or(sizes.CommitLog, marker.SegmentSize),
		fileSize + "ConsumeQueue":         cmp.Or(sizes.Queue, marker.QueueSegmentSize),
		"mappedFileSizeConsumeQueueExt":   sizes.Extension,
		"mapperFileSizeBatchConsumeQueue": sizes.BatchQueue,
		"maxHashSlotNum":                  int64(shape.Slots),
		"maxIndexNum":                     int64(shape.Entries),
		"compactionMappedFileSize":        compaction.Log - compaction.Units, // RocketMQ rounds an exact multiple up
		"compactionCqMappedFileSize":      compaction.Units,
		"tranStateTableMapedFileSize":     cmp.Or(sizes.StateTable, marker.StateSegmentSize),
		"tranRedoLogMapedFileSize":        cmp.Or(sizes.RedoLog, marker.RedoSegmentSize),
	}
	maps.DeleteFunc(conf, func(_ string, size int64) bool { return size <= 0 })
	return conf
}

// compactionSizes returns the sizes of the compaction files, or the saved ones if there are none. A check reports unreadable files.
func (s *survey) compactionSizes(saved compactlog.Sizes) compactlog.Sizes {
	dir, err := compactlog.Open(s.dir.Mapped(), compactlog.Options{ReadOnly: true, Sizes: saved})
	if err != nil {
		dir, err = compactlog.Open(s.dir.Mapped(), compactlog.Options{ReadOnly: true})
	}
	if err != nil || len(dir.Queues()) == 0 {
		return saved
	}
	return dir.Sizes()
}
