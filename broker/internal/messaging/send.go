package messaging

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

const (
	// maxBatch limits the messages of a send, and the receipts of an acknowledgement.
	maxBatch = 1024
	// maxUnpacked limits the plain bytes of a request's GZIP bodies.
	maxUnpacked = 16 << 20
	// maxStoredProperties leaves room in a record for what timers and retries add. It is in bytes.
	maxStoredProperties = 30 << 10
)

// SendMessage stores the messages of one topic in their order. If one of them breaks a limit, none is stored.
func (s *Service) SendMessage(ctx context.Context, req *pb.SendMessageRequest) (*pb.SendMessageResponse, error) {
	var sends []core.SendRequest
	var entries []*pb.SendResultEntry
	x := &call{code: remoting.SendMessageV2}
	result := s.serve(ctx, x, func() (err error) {
		if sends, x.invalid = s.readSends(x, req.Messages); x.invalid != nil {
			sends = []core.SendRequest{{Topic: x.topic}}
		}
		entries, err = s.store(ctx, x, &sends[0], req.Messages)
		return err
	})
	if entries == nil {
		return &pb.SendMessageResponse{Status: result}, nil
	}
	for i := 1; i < len(sends); i++ {
		var one []*pb.SendResultEntry
		if len(entries) == i { // nothing follows a refused message, so that a retry keeps the order
			next := &call{code: remoting.SendMessageV2, topic: x.topic}
			result = s.serve(ctx, next, func() (err error) {
				one, err = s.store(ctx, next, &sends[i], req.Messages[i:])
				return err
			})
		}
		entries = append(entries, one...)
	}
	for _, m := range req.Messages[len(entries):] {
		entries = append(entries, &pb.SendResultEntry{Status: result, MessageId: m.SystemProperties.MessageId})
	}
	if slices.ContainsFunc(sends, func(r core.SendRequest) bool { return r.Type == typeTransaction }) {
		s.joinAsSender(ctx, x)
	}
	return &pb.SendMessageResponse{Status: statusOfAll(entries), Entries: entries}, nil
}

// readSends checks and translates messages, and sets the call's topic. It returns one batch, or one send for each message.
func (s *Service) readSends(x *call, messages []*pb.Message) ([]core.SendRequest, error) {
	if len(messages) == 0 {
		return nil, refuse(pb.Code_MESSAGE_CORRUPTED, "the request has no message")
	}
	x.topic = messages[0].Topic.GetName()
	if err := cmp.Or(checkTopic(x.topic), checkBatch(len(messages))); err != nil {
		return nil, err
	}
	sends, now, unpacked := make([]core.SendRequest, len(messages)), s.core.Now(), 0
	for i, m := range messages {
		if m.Topic.GetName() != x.topic {
			return nil, refuse(pb.Code_MESSAGE_CORRUPTED, "the messages of a request must have one topic: found %s and %.140q", x.topic, m.Topic.GetName())
		}
		if err := s.checkMessage(m, now); err != nil {
			return nil, err
		}
		sends[i] = storedForm(m, x.clientID, x.who.Account(), now)
		if list := m.UserProperties[message.PropertyMultiDispatch]; list != "" && s.core.Settings().Light.Sends { // otherwise it is only a header
			sends[i].Properties += message.Properties(appendText(nil, message.PropertyMultiDispatch, list))
		}
		if n := len(sends[i].Properties); n > maxStoredProperties {
			return nil, refuse(pb.Code_MESSAGE_PROPERTIES_TOO_LARGE, "user and system properties of %d bytes, at most %d are allowed", n, maxStoredProperties)
		}
		if m.SystemProperties.BodyEncoding == pb.Encoding_GZIP {
			n, err := s.replaceGzip(&sends[i])
			if err != nil {
				return nil, err
			}
			unpacked += n
			if unpacked > maxUnpacked {
				return nil, refuse(pb.Code_PAYLOAD_TOO_LARGE, "the bodies unpack to more than %d bytes: send smaller batches", maxUnpacked)
			}
		}
	}
	return joinSends(sends, s.maxBody()), nil
}

func checkBatch(entries int) error {
	if entries > maxBatch {
		return refuse(pb.Code_PAYLOAD_TOO_LARGE, "batch of %d entries, at most %d are allowed", entries, maxBatch)
	}
	return nil
}

// joinSends makes one batch of plain messages for one queue, up to a size in bytes. They then share one wait for the disk.
func joinSends(sends []core.SendRequest, limit int) []core.SendRequest {
	first, size := &sends[0], 0
	for i := range sends {
		r := &sends[i]
		size += batchbody.Overhead + len(r.Body) + len(r.Properties)
		plain := r.SysFlag == 0 && r.Type != typeDelay && r.Type != typePriority
		likeFirst := r.Type == first.Type && r.ShardingKey == first.ShardingKey
		if len(sends) == 1 || size > limit || !plain || !likeFirst {
			return sends
		}
	}
	all := make([]byte, 0, size)
	for i := range sends {
		item := batchbody.Item{Body: sends[i].Body, Properties: string(sends[i].Properties)}
		all = item.AppendTo(all)
	}
	first.Batch, first.Body, first.Properties = true, all, ""
	return sends[:1]
}

// shortfalls gives the error for a message that is stored, but less safely than the broker's settings demand.
var shortfalls = [...]error{
	core.NotSynced: &statusError{
		outcome{pb.Code_MASTER_PERSISTENCE_TIMEOUT, remoting.FlushDiskTimeout}, "the message is stored, but the disk did not confirm it in time",
	},
	core.NotReplicated: &statusError{
		outcome{pb.Code_HA_NOT_AVAILABLE, remoting.SlaveNotAvailable}, "the message is stored, but no slave has confirmed it",
	},
}

// store passes a send to the core, and returns an entry for each stored message, even with an error. The send is made from the
// first of the messages, or from all if it is a batch.
func (s *Service) store(ctx context.Context, x *call, r *core.SendRequest, messages []*pb.Message) ([]*pb.SendResultEntry, error) {
	count := 1
	x.group, x.body = r.Group, r.Body
	if r.Batch {
		x.code, count = remoting.SendBatchMessage, len(messages)
	}
	r.MixedByDefault = s.opts.AutoTopics
	sent, err := s.core.Sends.Send(ctx, &x.who, r)
	if err != nil {
		return nil, err
	}
	err = shortfalls[sent.Durability]
	entries, result := make([]*pb.SendResultEntry, count), statusOf(err)
	for i := range entries {
		id := messages[i].SystemProperties.MessageId
		entries[i] = &pb.SendResultEntry{Status: result, MessageId: id, TransactionId: id, Offset: sent.QueueOffset + int64(i), RecallHandle: sent.RecallHandle}
	}
	if r.Type == typeTransaction {
		_, offset, _ := message.ParseOffsetID(sent.IDs) // the store has just made it
		entries[0].TransactionId = transactionID{offset, sent.QueueOffset, sent.UniqueKey}.String()
	}
	return entries, err
}
