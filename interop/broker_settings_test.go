//go:build interop

package interop_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/namesrv"
)

// TestMqadminChangesSettingsAndAttributes uses the real mqadmin 5.5.0.
func TestMqadminChangesSettingsAndAttributes(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const addr = "127.0.0.1:10921"
	var ahead atomic.Int64
	ns, file := startOurs(t, namesrv.Options{}), filepath.Join(t.TempDir(), "broker.conf")
	o := broker.Options{Name: "broker-ours", Port: 10921, NameServers: []string{ns.addr}, Dir: t.TempDir(), ConfigFile: file}
	_, err := o.SetProperties("reserveTimeEnable=true")
	require.NoError(t, err)
	o.Store.Dialect, o.Store.Now = "5.3", func() int64 { return time.Now().UnixMilli() + ahead.Load() }
	store := startOurBroker(t, o).broker.Store()
	tool := &mqadmin{t, wire55().startJava(t, t.TempDir(), true, "rocketstore.interop.ToolDriver", ns.addr), ns.addr}
	put := func(topic string, size int) error {
		_, err := store.Put(t.Context(), &message.Message{Topic: topic, Body: make([]byte, size)})
		return err
	}
	require.NoError(t, put("Short", 2000))
	require.NoError(t, put("Long", 2000))

	tool.shows(`transactionCheckInterval +=  30000`, "getBrokerConfig", "-b", addr)
	changes := strings.Fields(`fileReservedTime=48 deleteWhen=02;14 diskMaxUsedSpaceRatio=99 maxMessageSize=1000 transactionCheckMax=3
		timerWheelEnable=false timerMaxDelaySec=600 maxDelayTimeMills=60000 recallMessageEnable=false allowRecallWhenBrokerNotWriteable=false`)
	for _, change := range changes {
		name, value, _ := strings.Cut(change, "=")
		tool.shows("update broker config success", "updateBrokerConfig", "-b", addr, "-k", name, "-v", value)
		tool.shows("(?m)^"+name+" +=  "+value+"$", "getBrokerConfig", "-b", addr)
	}
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, changes, strings.Fields(string(written)))
	require.ErrorIs(t, put("Long", 2000), rocketstore.ErrMessageIllegal)

	ahead.Store((25 * time.Hour).Milliseconds())
	tool.shows("cannot keep topic Short", "updateTopic", "-b", addr, "-t", "Short", "-a", "+reserve.time=49")
	tool.shows("success", "updateTopic", "-b", addr, "-t", "Short", "-a", "+reserve.time=24")
	tool.shows("success", "updateTopic", "-b", addr, "-t", "Long", "-a", "+reserve.time=26")
	eventually(t, patience, tool.process, "the trim", func() bool {
		return strings.Contains(strings.Join(strings.Fields(tool.run("topicStatus", "-t", "Short")), " "), "broker-ours 0 1 1")
	})
	tool.shows(`broker-ours +0 +0 +1 `, "topicStatus", "-t", "Long")

	tool.shows("success", "updateSubGroup", "-b", addr, "-g", "G", "--attributes", "+priority.factor=50")
	tool.shows("success", "updateSubGroup", "-b", addr, "-g", "G", "--attributes=-priority.factor")
}
