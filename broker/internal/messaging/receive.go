package messaging

import (
	"cmp"
	"context"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

const (
	minPolling   = 5 * time.Second
	minInvisible = 10 * time.Second
	// renewedInvisible is the first invisible time of a message whose receipt the broker renews.
	renewedInvisible = time.Minute
	// answerTime is what a long poll leaves of the client's deadline.
	answerTime = 500 * time.Millisecond
	// usualTimeout is the request timeout of a client whose settings are unknown.
	usualTimeout = 3 * time.Second
	// maxAnswer limits the bytes of one answer. Its last message may exceed that.
	maxAnswer = 2 << 20
	// messageOverhead is about what a message in an answer takes besides its body and properties, in bytes.
	messageOverhead = 1 << 10
)

var statusEmpty = &pb.Status{Code: pb.Code_MESSAGE_NOT_FOUND, Message: "no new message"}

// receive is one ReceiveMessage while it is served.
type receive struct {
	*call
	service *Service
	req     *pb.ReceiveMessageRequest
	client  *client
	pop     *core.Pop
	taken   []core.Popped
	answer  []outgoing // one for each taken message
	bytes   int        // of the answer
}

// ReceiveMessage hands out messages from all queues of a topic, and waits if there are none.
func (s *Service) ReceiveMessage(req *pb.ReceiveMessageRequest, stream pb.MessagingService_ReceiveMessageServer) error {
	ctx := stream.Context()
	r := receive{call: consumerCall(remoting.PopMessage, req.Group, req.MessageQueue.GetTopic()), service: s, req: req}
	result := s.serve(ctx, r.call, func() error {
		if err := r.take(ctx); err != nil || len(r.taken) == 0 {
			return err
		}
		r.translate(ctx)
		if len(r.taken) > 0 && !s.unread.reserve(r.who.Owner(), r.from.RemoteAddrPort(), r.bytes) {
			r.pop.Undo(r.taken)
			return errUnread
		}
		return nil
	})
	switch {
	case result != statusOK:
		return writeAnswer(stream, result, nil)
	case len(r.taken) == 0:
		return writeAnswer(stream, statusEmpty, nil)
	}
	owner, conn, size := r.who.Owner(), r.from.RemoteAddrPort(), r.bytes
	defer exchangeOf(ctx).atEnd(func() { s.unread.release(owner, conn, size) })
	err := writeAnswer(stream, statusOK, r.answer)
	if err != nil {
		r.pop.Undo(r.taken) // clients drop an incomplete answer
	}
	return err
}

// take pops messages. The wait also ends when the client leaves or the service is drained.
func (r *receive) take(ctx context.Context) (err error) {
	s := r.service
	if r.client, err = s.clientOf(ctx, r.call); err != nil {
		return err
	}
	request, err := r.popRequest(ctx)
	r.invalid = cmp.Or(r.invalid, err)
	if r.pop, err = s.core.Pops.Pop(ctx, &r.who, &request); err != nil {
		return err
	}
	if r.taken, err = r.pop.Take(ctx); err != nil || len(r.taken) > 0 {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	defer context.AfterFunc(r.client.alive, cancel)()
	r.taken, err = r.pop.Wait(ctx)
	return err
}

// popRequest translates the request. It ignores the queue's id, because the Node client always names queue 0.
func (r *receive) popRequest(ctx context.Context) (core.PopRequest, error) {
	p := core.PopRequest{
		Group: r.group, Topic: r.topic, QueueID: -1, Count: int(min(r.req.BatchSize, maxReceive)), MaxBytes: maxAnswer,
		Invisible: r.req.InvisibleDuration.AsDuration().Truncate(time.Millisecond), AttemptID: r.req.GetAttemptId(), ByGroup: true,
	}
	if r.req.AutoRenew {
		p.Invisible, p.Holder = renewedInvisible, r.service.holders.of(r.from.RemoteAddrPort(), r.client)
		p.NoRuns = r.client.language == "GO" // its push consumer goes on with a run while it retries a message
	}
	if p.Count < 1 {
		return p, refuse(pb.Code_BAD_REQUEST, "batch size %d: want at least 1", p.Count)
	}
	var badTime, badFilter error
	p.Wait, badTime = pollingTime(ctx, r.req.LongPollingTimeout, cmp.Or(r.client.role.Load().timeout, usualTimeout))
	p.Expression, p.SQL, badFilter = readFilter(r.req.FilterExpression)
	return p, cmp.Or(badTime, checkInvisible(p.Invisible, minInvisible), badFilter)
}

// pollingTime returns how long a receive waits. The wish may be nil.
func pollingTime(ctx context.Context, wish *durationpb.Duration, requestTimeout time.Duration) (time.Duration, error) {
	left := time.Duration(math.MaxInt64)
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	if left < minPolling {
		code := pb.Code_ILLEGAL_POLLING_TIME
		if v := header(ctx, headerVersion); v != "" && v < "5.0.3" { // these clients do not know that code
			code = pb.Code_BAD_REQUEST
		}
		return 0, refuse(code, "%v until the deadline, but a receive needs %v: raise the await duration", left.Round(time.Millisecond), minPolling)
	}
	wait := left - requestTimeout/2
	if wish != nil {
		wait = wish.AsDuration()
	}
	return min(max(wait, minPolling), maxPolling, left-answerTime), nil
}

// translate builds the answer. It gives back the messages for which unpacked bodies have left no room.
func (r *receive) translate(ctx context.Context) {
	s, scope, topic := r.service, r.service.scopeOf(r.call), bareResource(r.req.MessageQueue.Topic)
	invisible := durationpb.New(r.req.InvisibleDuration.AsDuration()) // without unknown fields
	if r.req.AutoRenew {
		invisible = durationpb.New(renewedInvisible)
	}
	r.answer = make([]outgoing, len(r.taken))
	n, storeHost := 0, ""
	for ; n < len(r.taken) && r.bytes < maxAnswer; n++ {
		p, out, receipt := &r.taken[n], &r.answer[n], r.taken[n].Handle()
		m := message.Received{Message: p.Message, QueueOffset: receipt.Offset, PhysicalOffset: p.PhysicalOffset(), StoreTimestamp: p.StoreTimestamp}
		if err := out.fill(&m, topic, s.unpackers); err != nil {
			s.warn(r.call, "a body is delivered compressed", statusOf(refuse(pb.Code_MESSAGE_CORRUPTED, "message %s of %s: %v", m.ID(), r.topic, err)))
		}
		if n == 0 || m.StoreHost != r.taken[n-1].Message.StoreHost {
			storeHost = m.StoreHost.String()
		}
		out.attempt, out.receipt = int32(p.Attempt), formatReceipt(receipt, scope)
		out.system.ReceiptHandle, out.system.InvisibleDuration, out.system.StoreHost = &out.receipt, invisible, storeHost
		if r.client.isNode() && !out.fitForNode() {
			break
		}
		r.bytes += messageOverhead + len(out.message.Body) + len(m.Properties)
	}
	r.pop.Undo(r.taken[max(n, 1):])
	if n == 0 {
		r.withhold(ctx, &r.answer[0])
	}
	r.taken, r.answer = r.taken[:n], r.answer[:n]
}

// withhold treats a message that the client cannot read as a failed attempt. It goes to another client later, or becomes a
// dead letter. The Node client would lose the whole answer, again and again.
func (r *receive) withhold(ctx context.Context, out *outgoing) {
	why := refuse(pb.Code_MESSAGE_BODY_TOO_LARGE, "message %s of %s has more than %d bytes", out.system.MessageId, r.topic, maxNodeMessage)
	r.service.warn(r.call, "a message is too large for the Node client", statusOf(why))
	_, _ = r.service.ChangeInvisibleDuration(ctx, &pb.ChangeInvisibleDurationRequest{ // it logs its refusal
		Group: r.req.Group, Topic: r.req.MessageQueue.Topic, ReceiptHandle: out.receipt, InvisibleDuration: durationpb.New(minInvisible),
	})
}

// writeAnswer sends the status, the messages and the time.
func writeAnswer(stream pb.MessagingService_ReceiveMessageServer, result *pb.Status, messages []outgoing) error {
	resp := &pb.ReceiveMessageResponse{Content: &pb.ReceiveMessageResponse_Status{Status: result}}
	if err := stream.Send(resp); err != nil {
		return err
	}
	one := new(pb.ReceiveMessageResponse_Message) // Send encodes before it returns, and no stats handler keeps the response
	for i := range messages {
		resp.Content, one.Message = one, &messages[i].message
		if err := stream.Send(resp); err != nil {
			return err
		}
	}
	resp.Content = &pb.ReceiveMessageResponse_DeliveryTimestamp{DeliveryTimestamp: timestamppb.Now()}
	return stream.Send(resp)
}
