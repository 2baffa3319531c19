package pb_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
)

// Otherwise a program that also links Apache's Go client would panic at its start.
func TestApachesNamesAreOnTheWireButNotInTheRegistry(t *testing.T) {
	require.Equal(t, "apache.rocketmq.v2.MessagingService", pb.MessagingService_ServiceDesc.ServiceName)
	require.Equal(t, "/apache.rocketmq.v2.MessagingService/SendMessage", pb.MessagingService_SendMessage_FullMethodName)
	require.Zero(t, protoregistry.GlobalFiles.NumFilesByPackage("apache.rocketmq.v2"))
	require.Equal(t, "rocketstore/messaging.proto", pb.File_rocketstore_messaging_proto.Path())
}
