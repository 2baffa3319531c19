package read

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// keepLight reduces a database beside queue files to the light queues, or returns nil if the files have those too.
// With combineCQUseRocksdbForLmq, RocketMQ 5.5 writes them only to the database.
func (r *rocksQueues) keepLight(folders []storefs.Entry) *rocksQueues {
	ahead := false
	maps.DeleteFunc(r.queues, func(k names.Queue, q rocksQueue) bool {
		if !names.IsLight(k.Topic) {
			return true
		}
		_, end, _ := r.dir.QueueBounds(k.Topic, k.ID) // damaged files count as empty
		ahead = ahead || end < q.end+int64(len(q.later)/consumequeue.UnitSize)
		return end > q.end
	})
	unflushed := !r.dir.Clean() && !slices.ContainsFunc(folders, func(e storefs.Entry) bool { return names.IsLight(e.Name) })
	r.onlyLight = true
	if !ahead && !unflushed {
		return nil
	}
	return r
}

// lightInDatabase reports whether a light queue shows the contents of a database. Its one segment then has any size.
func (d *Dir) lightInDatabase(q QueueFiles) bool {
	view, ok := d.FS.(*plainView)
	if !ok || !names.IsLight(q.Topic) {
		return false
	}
	node, _ := view.lookup(q.Dir)
	return node != nil
}

// OffsetsFile returns the file in which a plain copy of the store must keep its consumer offsets. RocksDB has one table for all
// brokers, but with JSON a broker reads another file if it has enableLmq. Light queues, their groups and lite topics show that.
func (d *Dir) OffsetsFile() string {
	var offsets config.ConsumerOffsets
	var topics config.Topics
	_ = d.LoadTable(&offsets, finding.Ignore) // the reader of the tables reports errors
	if view, ok := d.FS.(*plainView); !ok || view.settings[offsets.File()] == nil {
		return offsets.File()
	}
	_ = d.LoadTable(&topics, finding.Ignore)
	queued, _ := d.Topics()
	light := slices.ContainsFunc(queued, names.IsLight)
	for key := range offsets.Table.All() {
		topic, group := config.SplitKey(key)
		light = light || names.IsLight(topic) || names.IsLight(group)
	}
	for _, t := range topics.Table.All() {
		kind, _ := t.Attributes.Get("message.type")
		light = light || kind == "LITE"
	}
	if light {
		return config.LMQOffsetsFile
	}
	return offsets.File()
}
