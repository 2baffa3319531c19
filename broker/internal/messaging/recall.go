package messaging

import (
	"context"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// RecallMessage cancels a message that waits for its delivery time.
func (s *Service) RecallMessage(ctx context.Context, req *pb.RecallMessageRequest) (*pb.RecallMessageResponse, error) {
	x := &call{code: remoting.RecallMessage, topic: req.Topic.GetName(), invalid: checkTopic(req.Topic.GetName())}
	var id string
	result := s.serve(ctx, x, func() (err error) {
		id, err = s.recallAtOwner(ctx, x, req)
		return err
	})
	if result != statusOK {
		id = ""
	}
	return &pb.RecallMessageResponse{Status: result, MessageId: validText(id)}, nil
}
