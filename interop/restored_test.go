//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestJavaConsumersThatRunThroughARestoreSkipNothing(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	storectl, b := tool(t), startGRPCBroker(t, builtStorectl(t), 0, quickGRPCSettings()...)
	dir, url := b.command[slices.Index(b.command, "--store")+1], "file://"+t.TempDir()
	createTypedTopic(t, b.addr, "Orders", "NORMAL")
	client := wireLines()[2].startJava(t, t.TempDir(), true, toolDriver, b.names)
	client.do(t, "join push push Orders client")
	client.do(t, "poll lite lite Orders")
	await := func(n int) {
		t.Helper()
		for _, name := range []string{"push", "lite"} {
			for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
				got, err := strconv.Atoi(client.do(t, "count "+name)[0])
				require.NoError(t, err)
				if got >= n {
					break
				}
				require.Less(t, time.Since(began), 2*patience, "%s has %d messages, want %d", name, got, n)
			}
		}
	}
	client.do(t, "send Orders 4")
	await(4)
	b.end(t, syscall.SIGTERM)
	storectl("backup", dir, url)
	b.start(t)
	client.do(t, "send Orders 20") // the consumers reach offset 12 in two queues
	await(24)

	b.end(t, syscall.SIGKILL)
	require.NoError(t, os.RemoveAll(dir))
	storectl("restore", url, dir)
	var bodies []string
	for i := range 15 {
		bodies = append(bodies, fmt.Sprint("new", i))
		storectl("put", dir, "--topic", "Orders", "--tag", "TagA", "--body", bodies[i])
	}
	b.start(t)
	await(24 + 15) // without the ten skipped ones, even four repeated messages do not reach that
	eventually(t, patience, b.process, "the push consumer has all new messages", func() bool {
		seen := client.do(t, "seen push")
		return !slices.ContainsFunc(bodies, func(body string) bool { return !slices.Contains(seen, body) })
	})
}
