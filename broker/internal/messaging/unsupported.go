package messaging

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
)

var (
	errLite = refuse(pb.Code_NOT_IMPLEMENTED, "lite topics cannot be subscribed to: consume their parent topic, or pull their light queues")
	errPull = refuse(pb.Code_NOT_IMPLEMENTED, "pull consumers are not supported over gRPC: use a simple or a push consumer")
)

// explainUnsupported replaces the error of a method that the service lacks with one that has advice.
func explainUnsupported(method string, err error) error {
	switch method {
	case "PullMessage", "UpdateOffset", "GetOffset", "QueryOffset":
		return status.Error(codes.Unimplemented, errPull.Error())
	case "SyncLiteSubscription":
		return status.Error(codes.Unimplemented, errLite.Error())
	}
	return err
}
