package messaging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// transactionID names a prepared message, so the broker need not remember it. Its text is OFFSET.NUMBER.KEY.
type transactionID struct {
	physicalOffset, number int64
	key                    string // the message's id
}

func (t transactionID) String() string {
	return fmt.Sprintf("%d.%d.%s", t.physicalOffset, t.number, t.key)
}

func parseTransactionID(text string) (transactionID, error) {
	if parts := strings.SplitN(text, ".", 3); len(parts) == 3 {
		offset, badOffset := strconv.ParseUint(parts[0], 10, 62)
		number, badNumber := strconv.ParseUint(parts[1], 10, 62)
		if badOffset == nil && badNumber == nil {
			return transactionID{int64(offset), int64(number), parts[2]}, nil
		}
	}
	return transactionID{physicalOffset: -1}, refusal.NoTransaction.Errorf("invalid transaction id %.80q: use the id from the send or from a check", text)
}

// EndTransaction commits or rolls back. Without a resolution the transaction stays open.
func (s *Service) EndTransaction(ctx context.Context, req *pb.EndTransactionRequest) (*pb.EndTransactionResponse, error) {
	topic := req.Topic.GetName()
	id, err := parseTransactionID(req.TransactionId)
	if id.key != "" && req.MessageId != "" && id.key != req.MessageId {
		err = refusal.NoTransaction.Errorf("the transaction id belongs to the message %.80q, not to %.80q", id.key, req.MessageId)
	}
	commit := req.Resolution == pb.TransactionResolution_COMMIT
	end := core.EndRequest{
		ProducerGroup: topic, PreparedOffset: id.physicalOffset, Number: id.number, Commit: commit,
		Unasked: req.Source != pb.TransactionSource_SOURCE_SERVER_CHECK,
		Unknown: !commit && req.Resolution != pb.TransactionResolution_ROLLBACK, Topic: topic, UniqueKey: id.key,
	}
	x := &call{code: remoting.EndTransaction, topic: topic, group: topic, invalid: cmp.Or(checkTopic(topic), err)}
	return &pb.EndTransactionResponse{Status: s.serve(ctx, x, func() error { return s.core.Transactions.End(ctx, &x.who, end) })}, nil
}

// joinAsSender lets checks reach the sender of a prepared message. Its settings may name the topic only minutes later.
func (s *Service) joinAsSender(ctx context.Context, send *call) {
	if c := s.roster.find(keyOf(send)); c != nil && !slices.Contains(c.role.Load().topics, send.topic) {
		s.join(ctx, &call{topic: send.topic}, func(r *role) { r.addTopics(send.topic) })
	}
}

var (
	errNoStream   = errors.New("the producer has no telemetry stream")
	errOtherTopic = errors.New("the transaction belongs to a remoting producer whose group has the name of a topic")
)

// CheckTransaction puts a check on the client's telemetry stream.
func (c *client) CheckTransaction(_ context.Context, check *clients.Check) error {
	t, r := c.streams.latest(), check.Record
	switch {
	case t == nil:
		return errNoStream
	case string(r.Topic) != check.Group:
		return errOtherTopic
	}
	m := message.Received{Message: *r.Message(), QueueOffset: check.Number, PhysicalOffset: check.PhysicalOffset, StoreTimestamp: r.StoreTimestamp}
	var out outgoing
	_ = out.fill(&m, &pb.Resource{Name: m.Topic}, c.service.unpackers) // a marked body still lets the producer decide
	out.system.MessageType, out.system.StoreHost = pb.MessageType_TRANSACTION, m.StoreHost.String()
	id := transactionID{check.PhysicalOffset, check.Number, validText(m.Property(message.PropertyUniqueKey))}
	return t.ask(&pb.TelemetryCommand{Status: statusOK, Command: &pb.TelemetryCommand_RecoverOrphanedTransactionCommand{
		RecoverOrphanedTransactionCommand: &pb.RecoverOrphanedTransactionCommand{Message: &out.message, TransactionId: id.String()},
	}})
}
