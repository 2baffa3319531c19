package derive

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ReadDeletions is [LoadDeletions], and adds what the files show if RocketMQ was the last writer. A topic then counts as deleted
// if it has neither a queue file nor an entry in a sound table of topics. Files that cannot be read show nothing.
//
// A crash may cost both the queue and the entry of a new topic. So without a clean stop and other queues, the table must also be
// younger than the record.
func ReadDeletions(fsys mappedfile.FS) (*Deletions, error) {
	d, err := LoadDeletions(fsys)
	aborted, abortErr := safefile.Exists(fsys, layout.Abort)
	aborted = aborted || abortErr != nil
	var topics config.Topics
	sound := sync.OnceValue(func() bool {
		notice, err := config.Load(fsys, &topics)
		_, ofBroker := topics.Table.Get(names.SelfTestTopic)
		return notice == nil && err == nil && ofBroker
	})
	changed := func() int64 { return cmp.Or(topics.Version, new(config.DataVersion)).Timestamp }
	changedAfter := func(t time.Time) bool { return sound() && changed() > t.UnixMilli() }
	d.foreign = wasRocketMQLast(fsys, aborted, changedAfter)
	if !d.foreign || !sound() {
		return d, err
	}
	t := takeover{bound{math.MaxInt64, changed()}, map[string]bool{}}
	for name := range topics.Table.All() {
		t.Kept[name] = true
	}
	hasQueues, readable := t.keepQueued(fsys)
	if b, _ := safefile.ReadPrefix(fsys, CheckpointFile, 8); hasQueues && !aborted && len(b) == 8 {
		t.Until = max(t.Until, int64(binary.BigEndian.Uint64(b))) // the store time of the last record
	}
	if readable {
		d.file.Takeovers, d.inferred = append(d.file.Takeovers, t), true
	}
	return d, err
}

// keepQueued adds the topics that have a queue file. It reports whether any topic has a folder, and whether it could read them.
func (t *takeover) keepQueued(fsys mappedfile.FS) (found, readable bool) {
	for _, root := range []string{QueueDir, BatchQueueDir} {
		entries, err := fsys.ReadDir(root)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, false
		}
		onlyInDatabase := root == QueueDir && hasQueueDatabase(fsys) && !slices.ContainsFunc(entries, fs.DirEntry.IsDir)
		if onlyInDatabase {
			return false, false
		}
		for _, e := range entries {
			found = true
			if !t.Kept[e.Name()] && mayHaveFiles(fsys, path.Join(root, e.Name())) {
				t.Kept[e.Name()] = true
			}
		}
	}
	return found, true
}

func hasQueueDatabase(fsys mappedfile.FS) bool {
	return isRocksDB(fsys, QueueDir) || isRocksDB(fsys, layout.QueueDatabase)
}

// mayHaveFiles reports whether a topic's folder is more than the empty one that RocketMQ may leave after a deletion.
func mayHaveFiles(fsys mappedfile.FS, dir string) bool {
	entries, err := fsys.ReadDir(dir)
	return err != nil || len(entries) > 0
}

// markerSlack allows for archives and file systems that round the time of the store's marker.
const markerSlack = 2 * time.Second

// wasRocketMQLast reports whether RocketMQ has written to the store after this module, or instead of it. changedAfter reports
// whether the table of topics states a later change.
func wasRocketMQLast(fsys mappedfile.FS, aborted bool, changedAfter func(time.Time) bool) bool {
	entries, err := fsys.ReadDir(ConfigDir)
	if err != nil {
		return false
	}
	info := infoOf(entries, path.Base(layout.Marker))
	if info == nil {
		return true
	}
	marker, err := ownfile.LoadMarker(fsys)
	if err != nil || marker.Clean == nil {
		return false
	}
	end := marker.Clean.LogEnd
	if end < 0 && aborted { // the crash may be ours
		return false
	}
	if end >= 0 && marker.SegmentSize > 0 && hasRecordAt(fsys, end, marker.SegmentSize) {
		return true
	}
	// Our broker's last change precedes its last marker. The time of the file spares most openings the table.
	stopped, table := info.ModTime().Add(markerSlack), infoOf(entries, path.Base(layout.Topics))
	return !info.ModTime().IsZero() && table != nil && table.ModTime().After(stopped) && changedAfter(stopped)
}

// hasRecordAt reports whether a record or a blank begins at a physical offset.
func hasRecordAt(fsys mappedfile.FS, physical, segmentSize int64) bool {
	file := path.Join(CommitLogDir, mappedfile.SegmentName(physical-physical%segmentSize))
	b := make([]byte, commitlog.BlankSize)
	if err := ReadPadded(fsys, file, b, physical%segmentSize); err != nil {
		return false
	}
	return BeginsRecord(b) || commitlog.IsBlank(b)
}
