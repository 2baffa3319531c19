//go:build interop

package interop_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestGRPCRatesBesideTheRealBroker runs grpcload against the real 5.3.3 and then against ours. Both have their default file
// sizes and flush asynchronously. The real proxy runs in the broker's process, which saves it a hop and a JVM. No name server
// is counted. INTEROP_GRPC_FLAGS holds more flags for grpcload.
func TestGRPCRatesBesideTheRealBroker(t *testing.T) {
	if !measures(t, "INTEROP_GRPC_BENCH") {
		return
	}
	load := filepath.Join(t.TempDir(), "grpcload")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", load, "./grpcload").CombinedOutput()
	require.NoError(t, err, "%s", out)
	var original, own map[string]int
	t.Run("real", func(t *testing.T) {
		// RocketMQ's scripts take and touch several GiB at the start. This heap grows only as needed.
		t.Setenv("_JAVA_OPTIONS", "-XX:TieredStopAtLevel=4 -XX:+UseG1GC -Xmx1g -XX:MaxDirectMemorySize=1g")
		p, _ := startRealWithProxy(t, "flushDiskType=ASYNC_FLUSH\nwaitTimeMillsInSendQueue=10000\n")
		original = measureGRPC(t, p, load, "-warm-up=150s")
	})
	t.Run("ours", func(t *testing.T) {
		b := startGRPCBroker(t, builtStorectl(t), 0, "dialect=5.3", "flushDiskType=ASYNC_FLUSH")
		own = measureGRPC(t, b.process, load, "-warm-up=1s")
	})
	if original == nil || own == nil {
		return
	}
	t.Logf("%-44s %8s %8s %6s", "", "real", "ours", "ratio")
	for _, row := range [][2]string{
		{"sends", "sends/s"},
		{"batchAcks", "receives/s, acknowledged in batches"},
		{"singleAcks", "receives/s, acknowledged one by one"},
		{"memory", "most private memory (RssAnon), MiB"},
	} {
		t.Logf("%-44s %8d %8d %6.2f", row[1], original[row[0]], own[row[0]], float64(own[row[0]])/float64(original[row[0]]))
	}
}

// measureGRPC returns the medians of the load program's rounds, and the server's most "memory" in MiB.
func measureGRPC(t *testing.T, server *javaProcess, program string, flags ...string) map[string]int {
	createTypedTopic(t, defaultRemoting, "Load", "NORMAL")
	load := startProcess(t, exec.Command(program, append(flags, strings.Fields(os.Getenv("INTEROP_GRPC_FLAGS"))...)...), false)
	figures := map[string]int{}
	for ; !load.exited(); time.Sleep(100 * time.Millisecond) {
		figures["memory"] = max(figures["memory"], server.privateMiB(t))
	}
	t.Logf("%d MiB, rounds:\n%s", figures["memory"], load.log)
	require.True(t, load.cmd.ProcessState.Success())
	rounds := map[string][]int{}
	for line := range strings.Lines(load.log.String()) {
		var round map[string]int
		require.NoError(t, json.Unmarshal([]byte(line), &round))
		for name, value := range round {
			rounds[name] = append(rounds[name], value)
		}
	}
	for name, values := range rounds {
		slices.Sort(values)
		figures[name] = values[len(values)/2]
	}
	return figures
}

func (p *javaProcess) privateMiB(t *testing.T) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kib int
	_, err = fmt.Sscan(rest, &kib)
	require.NoError(t, err)
	return kib >> 10
}
