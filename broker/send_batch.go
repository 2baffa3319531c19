package broker

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/internal/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// sendBatch stores a batch, all or none.
func (b *Broker) sendBatch(ctx context.Context, req *remoting.Command, s *sendRequest, common message.Message) (*remoting.Command, error) {
	if strings.HasPrefix(s.topic, systopic.RetryPrefix) || strings.HasPrefix(s.topic, systopic.DeadLetterPrefix) {
		return nil, refused(remoting.MessageIllegal, "batch request does not support retry group %s", s.topic)
	}
	items, err := batchbody.Decode(req.Body)
	if err != nil {
		return nil, refused(remoting.MessageIllegal, "%v", err)
	}
	shared, err := b.stored(s.properties)
	if err != nil {
		return nil, refused(remoting.MessageIllegal, "%v", err)
	}
	if delay, _ := shared.Get(message.PropertyDelay); delay != "" && delay != "0" {
		return nil, refused(remoting.MessageIllegal, "a batch cannot be delayed: %s %s", message.PropertyDelay, delay)
	}
	batch, all := make([]*message.Message, len(items)), make([]message.Message, len(items))
	for i, item := range items {
		m := &all[i]
		*m = common
		m.Flag, m.Body = item.Flag, item.Body
		m.Properties = message.Properties(item.Properties)
		if n := len(m.Properties); n > 0 && m.Properties[n-1] != '\x02' {
			m.Properties += "\x02"
		}
		m.Properties += shared
		if err := b.checkKey(m); err != nil { // RocketMQ accepts it, and never serves it
			return nil, err
		}
		batch[i] = m
	}
	results, err := b.store.PutBatch(ctx, batch)
	code, err := putCode(err, b.lacksSlave(batch[0]))
	if err != nil {
		return nil, err
	}
	ids, records := make([]string, len(results)), int64(0)
	for i := range results {
		ids[i] = results[i].MessageID()
		records += int64(results[i].Size)
	}
	b.countSent(common.Topic, int64(len(items)), len(req.Body), records)
	return b.sendReply(req, code, strings.Join(ids, ","), shared, common.QueueID, results[0].QueueOffset), nil
}
