//go:build interop

package interop_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheJavaGRPCClientReceivesByPriority(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	b := startGRPCBroker(t, builtStorectl(t), 0)
	createTypedTopic(t, b.addr, "Urgent", "PRIORITY")
	p := wireLine{module: "grpc52"}.startJava(t, t.TempDir(), false, "rocketstore.interop.Priorities", b.endpoints, "Urgent", "1", "0", "5", "99", "1", "3", "5")
	eventually(t, 2*patience, p, "the end of the program", p.exited)
	require.Contains(t, p.log.String(), "received [99, 5, 5, 3, 1, 1, 0]")
}
