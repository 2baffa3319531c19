package operate

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

func TestGRPCFlagTakesEverySpelling(t *testing.T) {
	for line, want := range map[string]string{
		"": "false :0", "--grpc off": "false :0", "--grpc": "true :0", "--grpc --name 5": "true :0",
		"--grpc 9000 --name n": "true :9000", "--grpc=9000": "true :9000", "--grpc :9000": "true :9000", "--grpc 0": "true :-1",
		"--grpc 0.0.0.0": "true 0.0.0.0:0", "--grpc mq:1": "true mq:1", "--grpc [::]:1": "true :::1",
		"--grpc 70000": "want a port", "--grpc=data": "want a port", "--grpc=1 2": "unknown command", "1 --grpc": "unknown command",
	} {
		var f grpcFlag
		var o broker.Options
		cmd := &cobra.Command{}
		cmd.Flags().String("name", "", "")
		f.addTo(cmd, "")
		if err := cmp.Or(cmd.ParseFlags(strings.Fields(line)), cmd.ValidateArgs(cmd.Flags().Args())); err != nil {
			require.ErrorContains(t, err, want, line)
			continue
		}
		f.apply(&o)
		require.Equal(t, want, fmt.Sprintf("%t %s:%d", o.GRPC != nil, o.GRPCBindAddress, o.GRPCPort), line)
	}
}

func TestDevReplacesATakenGRPCPortUnlessItWasChosen(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	o := &rocketstoretest.Options{Broker: broker.Options{
		GRPC: grpcfront.New(), GRPCPort: taken.Addr().(*net.TCPAddr).Port, Logger: slog.New(slog.DiscardHandler),
	}}
	_, err = openDev(t.Context(), o, false)
	require.ErrorContains(t, err, "gRPC port")
	mq, err := openDev(t.Context(), o, true)
	require.NoError(t, err)
	require.NotEmpty(t, mq.GRPCAddr())
	require.NoError(t, mq.Close(t.Context()))
}
