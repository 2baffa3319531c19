//go:build interop

package interop_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Neither the exporter nor the dashboard runs here. The script makes their calls through the library that both use.
func TestCallsOfExporterAndDashboardMatchTheRealServers(t *testing.T) {
	compareWithRealServers(t, "monitoring", func(t *testing.T, run *scriptRun) {
		if run.vars["BROKER"] == ourToolBroker {
			requireExporterKeys(t, run.process.do(t, "call fetchBrokerRuntimeStats", ourToolBroker))
		}
	})
}

// requireExporterKeys checks the form of each runtime value that the exporter parses. One missing or malformed value
// costs it all runtime metrics.
func requireExporterKeys(t *testing.T, rows []string) {
	t.Helper()
	table := map[string]string{}
	for _, row := range rows {
		key, value, _ := strings.Cut(strings.TrimPrefix(row, "result.table."), "=")
		table[key] = value
	}
	const number, size = `\d+\.\d+`, `\d+(\.\d)? ([KMGTPE]i)?B`
	for _, form := range []struct{ pattern, keys string }{
		{`-?\d+`, `bootTimestamp brokerVersion commitLogMaxOffset commitLogMinOffset dispatchBehindBytes dispatchMaxBuffer
			earliestMessageTimeStamp getMessageEntireTimeMax pageCacheLockTimeMills
			msgGetTotalTodayMorning msgGetTotalTodayNow msgGetTotalYesterdayMorning
			msgPutTotalTodayMorning msgPutTotalTodayNow msgPutTotalYesterdayMorning
			pullThreadPoolQueueCapacity pullThreadPoolQueueHeadWaitTimeMills pullThreadPoolQueueSize
			queryThreadPoolQueueCapacity queryThreadPoolQueueHeadWaitTimeMills queryThreadPoolQueueSize
			sendThreadPoolQueueCapacity sendThreadPoolQueueHeadWaitTimeMills sendThreadPoolQueueSize
			putMessageEntireTimeMax putMessageSizeTotal putMessageTimesTotal
			remainTransientStoreBufferNumbs startAcceptSendRequestTimeStamp`},
		{number, "commitLogDiskRatio consumeQueueDiskRatio putLatency99 putLatency999 putMessageAverageSize"},
		{number + " " + number + " " + number, "getFoundTps getMissTps getTotalTps getTransferedTps getTransferredTps putTps"},
		{size, "remainHowManyDataToFlush"},
		{"Total : " + size + ", Free : " + size + `\.`, "commitLogDirCapacity"},
		{`(\[[^ :]+\]:\d+ ){13}`, "putMessageDistributeTime"},
		{`.+`, "brokerVersionDesc runtime"},
	} {
		for key := range strings.FieldsSeq(form.keys) {
			require.Regexp(t, "^"+form.pattern+"$", table[key], key)
		}
	}
}
