package remote

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/rates"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// runtimeInfo returns the keys that mqadmin, the dashboard and the Prometheus exporter parse.
func runtimeInfo(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	t := x.core.Traffic()
	sent, puts := t.Sent.Totals(), t.Puts.Load()
	unsynced, undispatched := v.Backlog()
	disk, _ := v.Retention().Usage() // zeros where the system does not report it: the exporter requires the keys
	ratio := diskRatioText(disk)
	table := map[string]string{
		"runtime":                  uptimeText(time.Since(x.core.Census().Since)),
		"brokerActive":             strconv.FormatBool(x.core.Settings().ID == 0),
		"brokerVersionDesc":        "V4_9_7",
		"putTps":                   ratesText(t.Sent),
		"getTransferedTps":         ratesText(t.Pulled), // 4.x's spelling
		"getTransferredTps":        ratesText(t.Pulled),
		"getFoundTps":              ratesText(t.Found),
		"getMissTps":               ratesText(t.Missed),
		"getTotalTps":              ratesText(t.Found, t.Missed),
		"putMessageDistributeTime": t.PutClasses.String(),
		"putMessageAverageSize":    string(appendDouble(nil, float64(sent.Bytes)/float64(max(sent.Messages, 1)))),
		"putLatency99":             fmt.Sprintf("%.2f", puts.Percentile(0.99).Seconds()*1000),
		"putLatency999":            fmt.Sprintf("%.2f", puts.Percentile(0.999).Seconds()*1000),
		"remainHowManyDataToFlush": byteSize(unsynced),
		"dispatchBehindBytes":      strconv.FormatInt(undispatched, 10),
		"commitLogDirCapacity":     capacityText(x, disk),
		"commitLogDiskRatio":       ratio,
		"consumeQueueDiskRatio":    ratio,
	}
	for name, n := range runtimeNumbers(x, v) {
		table[name] = strconv.FormatInt(n, 10)
	}
	if before := v.SkippedBefore(); before > 0 {
		table["rocketstoreSkipped"] = strconv.FormatInt(before, 10)
	}
	if x.core.Dialect().ReportsAsV5 {
		table["brokerVersion"], table["brokerVersionDesc"] = strconv.Itoa(int(remoting.Version533)), "V5_3_3"
	}
	if x.wantsV5Fields() {
		addV5Keys(table)
	}
	addDiskRatios(x.host, table)
	for level, offset := range v.DelayOffsets() {
		_, end, _ := v.QueueBounds(ctx, names.Queue{Topic: names.ScheduleTopic, ID: level - 1}) // 0 if it is unknown
		table[fmt.Sprintf("scheduleMessageOffset_%d", level)] = fmt.Sprintf("%d,%d", offset, end)
	}
	resp := x.req.ReplyWith(route.AppendTable(nil, table))
	listPeers(resp, v)
	return resp, nil
}

func runtimeNumbers(x *call, v *core.View) map[string]int64 {
	t, o, census := x.core.Traffic(), x.core.Settings(), x.core.Census()
	sent := t.Sent.Totals()
	putYesterday, putToday, putNow := t.Sent.Days()
	gotYesterday, gotToday, gotNow := t.Pulled.Days()
	start, end := v.Bounds()
	return map[string]int64{
		"bootTimestamp":               census.Since.UnixMilli(),
		"brokerVersion":               int64(remoting.Version),
		"totalMemKBytes":              o.Memory >> 10,
		"msgPutTotalYesterdayMorning": putYesterday,
		"msgPutTotalTodayMorning":     putToday,
		"msgPutTotalTodayNow":         putNow,
		"msgGetTotalYesterdayMorning": gotYesterday,
		"msgGetTotalTodayMorning":     gotToday,
		"msgGetTotalTodayNow":         gotNow,
		"putMessageTimesTotal":        sent.Messages,
		"putMessageFailedTimes":       t.SendsRefused.Load(),
		"putMessageSizeTotal":         sent.Bytes,
		"putMessageEntireTimeMax":     t.LongestPut.Millis(),
		"getMessageEntireTimeMax":     t.LongestGet.Millis(),
		"sendThreadPoolQueueSize":     census.Sends,
		"sendThreadPoolQueueCapacity": o.MaxSends,
		"pullThreadPoolQueueCapacity": o.MaxHeld,
		"earliestMessageTimeStamp":    v.FirstStoreTime(),
		"commitLogMinOffset":          start,
		"commitLogMaxOffset":          end,
		"connections":                 int64(x.Server.Stats().Connections),
		"heldPulls":                   census.Waiting,

		// This broker has no thread pools, buffer pools or start delay. RocketMQ reports an unused pool as MaxInt32.
		"remainTransientStoreBufferNumbs":       math.MaxInt32,
		"startAcceptSendRequestTimeStamp":       0,
		"pullThreadPoolQueueSize":               0,
		"queryThreadPoolQueueSize":              0,
		"queryThreadPoolQueueCapacity":          0,
		"sendThreadPoolQueueHeadWaitTimeMills":  0,
		"pullThreadPoolQueueHeadWaitTimeMills":  0,
		"queryThreadPoolQueueHeadWaitTimeMills": 0,
		"pageCacheLockTimeMills":                0,
		"EndTransactionQueueSize":               0,
		"EndTransactionThreadPoolQueueCapacity": 0,
		"dispatchMaxBuffer":                     0,
	}
}

// addV5Keys adds what a 5.x broker reports with idle thread pools and an idle timer.
func addV5Keys(table map[string]string) {
	for _, pool := range []string{"ack", "litePull"} {
		for _, measure := range []string{"Size", "Capacity", "HeadWaitTimeMills"} {
			table[pool+"ThreadPoolQueue"+measure] = "0"
		}
	}
	table["timerReadBehind"], table["timerOffsetBehind"], table["timerCongestNum"] = "0", "0", "0"
	table["timerEnqueueTps"], table["timerDequeueTps"] = "0.0", "0.0"
}

// capacityText formats a disk's size and free space. 5.3.3 counts the reserved blocks as free, and 4.9.7 does not.
func capacityText(x *call, disk mappedfile.Usage) string {
	free := disk.Total - disk.Used
	if x.core.Dialect().ReportsAsV5 {
		free += disk.Reserved
	}
	return fmt.Sprintf("Total : %s, Free : %s.", byteSize(disk.Total+disk.Reserved), byteSize(free))
}

func diskRatioText(disk mappedfile.Usage) string {
	return strconv.FormatFloat(disk.Ratio(), 'f', 4, 64)
}

func uptimeText(d time.Duration) string {
	s := int64(d.Seconds())
	return fmt.Sprintf("[ %d days, %d hours, %d minutes, %d seconds ]", s/86400, s/3600%24, s/60%60, s%60)
}

// byteSize formats a size as the exporter parses it: "512 B", "1.5 GiB".
func byteSize(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	size, units := float64(n)/1024, "KMGTPE"
	for size >= 1024 {
		size, units = size/1024, units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", size, units[0])
}

func addDiskRatios(h Host, table map[string]string) {
	queues, logs := h.Disks()
	if queues != nil {
		table["consumeQueueDiskRatio"] = diskRatioText(*queues)
	}
	for dir, disk := range logs {
		table["commitLogDiskRatio_"+dir] = diskRatioText(disk)
	}
}

// ratesText formats the sum of some rates over the last 10, 60 and 600 seconds.
func ratesText(meters ...rates.Meter) string {
	var short, middle, long float64
	for _, m := range meters {
		short, middle, long = short+m.Rate(10), middle+m.Rate(60), long+m.Rate(600)
	}
	return fmt.Sprintf("%.2f %.2f %.2f", short, middle, long)
}
