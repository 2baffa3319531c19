package read

import (
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Destination returns the queue for which a waiting or given-up message is bound, or the record's own. topic aliases the record.
func Destination(r *commitlog.Record) (topic []byte, queue int32, held bool) {
	if !names.HasRealTopic(r.Topic) {
		return r.Topic, r.QueueID, false
	}
	if topic = message.Lookup(r.Properties, message.PropertyRealTopic); topic == nil {
		topic = r.Topic
	}
	if id, err := strconv.ParseUint(string(message.Lookup(r.Properties, message.PropertyRealQueueID)), 10, 31); err == nil {
		queue = int32(id)
	}
	return topic, queue, true
}
