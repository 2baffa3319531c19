package messaging

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
)

var (
	errLite = refuse(pb.Code_NOT_IMPLEMENTED, "lite topics cannot be subscribed to: consume their parent topic, or pull their light queues")
	errPull = refuse(pb.Code_NOT_IMPLEMENTED, "pull consumers are not supported over gRPC: use a simple or a push consumer")
)

// unimplemented returns the gRPC error with which the proxy refuses a method.
func unimplemented(why error) error { return status.Error(codes.Unimplemented, why.Error()) }

// PullMessage is refused.
func (*Service) PullMessage(*pb.PullMessageRequest, pb.MessagingService_PullMessageServer) error {
	return unimplemented(errPull)
}

// UpdateOffset is refused.
func (*Service) UpdateOffset(context.Context, *pb.UpdateOffsetRequest) (*pb.UpdateOffsetResponse, error) {
	return nil, unimplemented(errPull)
}

// GetOffset is refused.
func (*Service) GetOffset(context.Context, *pb.GetOffsetRequest) (*pb.GetOffsetResponse, error) {
	return nil, unimplemented(errPull)
}

// QueryOffset is refused.
func (*Service) QueryOffset(context.Context, *pb.QueryOffsetRequest) (*pb.QueryOffsetResponse, error) {
	return nil, unimplemented(errPull)
}

// SyncLiteSubscription is refused.
func (*Service) SyncLiteSubscription(context.Context, *pb.SyncLiteSubscriptionRequest) (*pb.SyncLiteSubscriptionResponse, error) {
	return nil, unimplemented(errLite)
}
