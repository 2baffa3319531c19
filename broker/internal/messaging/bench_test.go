package messaging

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/message"
)

func usualMessage() *pb.Message {
	m := newMessage("NORMAL", "01024269C6D0F7000105F1E3A200000001")
	p := m.SystemProperties
	m.Body, m.UserProperties = make([]byte, 1024), map[string]string{"region": "north"}
	p.Tag, p.Keys, p.BornHost, p.BornTimestamp = new("paid"), []string{"order-7"}, "shop", timestamppb.Now()
	return m
}

func BenchmarkOutgoing(b *testing.B) {
	r := storedForm(usualMessage(), "", "", 0)
	m, out := &message.Received{Body: r.Body, Properties: r.Properties}, new(outgoing)
	b.ReportAllocs()
	for b.Loop() {
		*out = outgoing{}
		_ = out.fill(m, nil, nil)
	}
}

// handleStream keeps the handles of an answer.
type handleStream struct {
	grpc.ServerStream
	ctx     context.Context
	handles []string
}

func (s *handleStream) Context() context.Context { return s.ctx }

func (s *handleStream) Send(r *pb.ReceiveMessageResponse) error {
	if m := r.GetMessage(); m != nil {
		s.handles = append(s.handles, m.SystemProperties.GetReceiptHandle())
	}
	return nil
}

// BenchmarkCalls measures the service, the core and the store for one message, without gRPC.
func BenchmarkCalls(b *testing.B) {
	for _, calls := range []string{"send", "receive+ack"} {
		b.Run("calls="+calls, func(b *testing.B) {
			u := newBroker(b, largeSegments).user("a", "G")
			stream := &handleStream{ctx: &exchange{Context: b.Context(), link: new(link), proof: proof{clientID: "a"}, ended: true}}
			send, req := &pb.SendMessageRequest{Messages: []*pb.Message{usualMessage()}}, u.request("NORMAL")
			ack := &pb.AckMessageRequest{Group: u.group, Topic: req.MessageQueue.Topic, Entries: []*pb.AckMessageEntry{{}}}
			check := func(result *pb.Status) {
				if result != statusOK {
					b.Fatal(result)
				}
			}
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				check(must(u.service.SendMessage(stream.ctx, send)).Status)
			}
			if calls == "send" {
				return
			}
			b.ResetTimer()
			for left := b.N; left > 0; left -= len(stream.handles) {
				stream.handles = stream.handles[:0]
				require.NoError(b, u.service.ReceiveMessage(req, stream))
				require.NotEmpty(b, stream.handles)
				for _, ack.Entries[0].ReceiptHandle = range stream.handles {
					check(must(u.service.AckMessage(stream.ctx, ack)).Status)
				}
			}
		})
	}
}
