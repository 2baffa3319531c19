package messaging

import (
	"cmp"
	"context"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// consumerCall returns a call that names a group and a topic.
func consumerCall(code int32, group, topic *pb.Resource) *call {
	x := &call{code: code, group: group.GetName(), topic: topic.GetName()}
	x.invalid = cmp.Or(checkResource(topic), checkGroup(x.group))
	return x
}

// AckMessage finishes messages, and answers with a result for each.
func (s *Service) AckMessage(ctx context.Context, req *pb.AckMessageRequest) (*pb.AckMessageResponse, error) {
	x := consumerCall(remoting.AckMessage, req.Group, req.Topic)
	if x.invalid = cmp.Or(x.invalid, checkBatch(len(req.Entries))); len(req.Entries) == 0 && x.invalid == nil {
		x.invalid = refuse(pb.Code_BAD_REQUEST, "the acknowledgement has no entry")
	}
	entries := make([]*pb.AckMessageResultEntry, min(len(req.Entries), maxBatch))
	receipts, scope := make([]core.Receipt, 0, 1), s.scopeOf(x)
	for i, e := range req.Entries[:len(entries)] {
		r, err := parseReceipt(e.ReceiptHandle, scope)
		if err == nil {
			receipts = append(receipts, r)
		}
		entries[i] = &pb.AckMessageResultEntry{MessageId: words.ShortValue(e.MessageId), ReceiptHandle: words.ShortValue(e.ReceiptHandle), Status: statusOf(err)}
	}
	var each []error
	if result := s.serve(ctx, x, func() (err error) {
		each, err = s.core.Pops.Ack(ctx, &x.who, x.group, x.topic, receipts)
		return err
	}); result != statusOK {
		return &pb.AckMessageResponse{Status: result}, nil
	}
	for _, e := range entries {
		if e.Status == statusOK && each != nil {
			e.Status, each = statusOf(each[0]), each[1:]
		}
		if e.Status != statusOK {
			s.warn(x, "gRPC acknowledgement refused", e.Status)
		}
	}
	return &pb.AckMessageResponse{Status: statusOfAll(entries), Entries: entries}, nil
}

// ChangeInvisibleDuration sets the time after which a message comes again, and answers with a new handle.
func (s *Service) ChangeInvisibleDuration(ctx context.Context, req *pb.ChangeInvisibleDurationRequest) (*pb.ChangeInvisibleDurationResponse, error) {
	x := consumerCall(remoting.ChangeInvisibleTime, req.Group, req.Topic)
	scope, invisible := s.scopeOf(x), req.InvisibleDuration.AsDuration().Truncate(time.Millisecond)
	r, err := parseReceipt(req.ReceiptHandle, scope)
	if req.GetSuspend() {
		err = refuse(pb.Code_NOT_IMPLEMENTED, "suspending a message is not supported: every delivery counts as an attempt")
	}
	x.invalid = cmp.Or(x.invalid, checkInvisible(invisible, 0), err)
	resp := &pb.ChangeInvisibleDurationResponse{ReceiptHandle: words.ShortValue(req.ReceiptHandle)} // clients adopt it even after a refusal
	resp.Status = s.serve(ctx, x, func() (err error) {
		r, err = s.core.Pops.Change(ctx, &x.who, x.group, x.topic, r, invisible)
		return err
	})
	if resp.Status == statusOK {
		resp.ReceiptHandle = formatReceipt(r, scope)
	}
	return resp, nil
}

// checkInvisible refuses a time outside the limits. The texts begin like the proxy's, because programs look for them.
func checkInvisible(d, least time.Duration) error {
	switch {
	case d < least:
		return refuse(pb.Code_ILLEGAL_INVISIBLE_TIME, "the invisibleTime is too small. min is %d ms", least.Milliseconds())
	case d > maxInvisible:
		return refuse(pb.Code_ILLEGAL_INVISIBLE_TIME, "the invisibleTime is too large. max is %d ms", maxInvisible.Milliseconds())
	}
	return nil
}

// ForwardMessageToDeadLetterQueue finishes a message and stores its dead letter. With an invalid handle it does nothing and
// answers OK: a client repeats the call after any other answer, and its FIFO group stands still.
func (s *Service) ForwardMessageToDeadLetterQueue(
	ctx context.Context, req *pb.ForwardMessageToDeadLetterQueueRequest,
) (*pb.ForwardMessageToDeadLetterQueueResponse, error) {
	x := consumerCall(remoting.ConsumerSendMessageBack, req.Group, req.Topic)
	r, err := parseReceipt(req.ReceiptHandle, s.scopeOf(x))
	x.invalid = cmp.Or(x.invalid, err)
	result := s.serve(ctx, x, func() error { return s.core.Pops.Reject(ctx, &x.who, x.group, x.topic, r) })
	if result.Code == pb.Code_INVALID_RECEIPT_HANDLE {
		result = statusOK
	}
	return &pb.ForwardMessageToDeadLetterQueueResponse{Status: result}, nil
}
