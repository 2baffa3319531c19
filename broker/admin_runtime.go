package broker

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// runtimeInfo serves 28, with the keys that mqadmin, the dashboard and the Prometheus exporter parse.
func (b *Broker) runtimeInfo(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	m, s := b.meter.read(), b.Stats()
	unsynced, undispatched := b.store.Backlog()
	disk, _ := b.store.DiskSpace() // zeros where the system does not report it: the exporter requires the keys
	ratio := diskRatioText(disk)
	table := map[string]string{
		"runtime":                  uptimeText(time.Since(b.began)),
		"brokerActive":             strconv.FormatBool(b.opts.ID == 0),
		"brokerVersionDesc":        "V4_9_7",
		"putTps":                   m.put.rates(),
		"getTransferedTps":         m.got.rates(), // 4.x's spelling
		"getTransferredTps":        m.got.rates(),
		"getFoundTps":              m.found.rates(),
		"getMissTps":               m.missed.rates(),
		"getTotalTps":              m.reads.rates(),
		"putMessageDistributeTime": b.counters.putClasses.String(),
		"putMessageAverageSize":    string(appendDouble(nil, float64(b.flows.whole.bytes.Load())/float64(max(s.Sent, 1)))),
		"putLatency99":             fmt.Sprintf("%.2f", s.Puts.Percentile(0.99).Seconds()*1000),
		"putLatency999":            fmt.Sprintf("%.2f", s.Puts.Percentile(0.999).Seconds()*1000),
		"remainHowManyDataToFlush": byteSize(unsynced),
		"dispatchBehindBytes":      strconv.FormatInt(undispatched, 10),
		"commitLogDirCapacity":     b.capacityText(disk),
		"commitLogDiskRatio":       ratio,
		"consumeQueueDiskRatio":    ratio,
	}
	for name, n := range b.runtimeNumbers(&m, &s) {
		table[name] = strconv.FormatInt(n, 10)
	}
	if b.rules.ReportsAsV5 {
		table["brokerVersion"], table["brokerVersionDesc"] = strconv.Itoa(int(remoting.Version533)), "V5_3_3"
	}
	if b.wantsV5Fields(req) {
		addV5Keys(table)
	}
	b.addDiskRatios(table)
	for level, offset := range b.store.DelayOffsets() {
		table[fmt.Sprintf("scheduleMessageOffset_%d", level)] = fmt.Sprintf("%d,%d", offset, b.scheduled(level))
	}
	resp := req.Reply(remoting.Success)
	resp.Body = route.AppendTable(nil, table)
	b.listPeers(resp)
	return resp, nil
}

func (b *Broker) runtimeNumbers(m *meterReadings, s *Stats) map[string]int64 {
	return map[string]int64{
		"bootTimestamp":               b.began.UnixMilli(),
		"brokerVersion":               int64(remoting.Version),
		"totalMemKBytes":              b.opts.Memory >> 10,
		"msgPutTotalYesterdayMorning": m.put.yesterday,
		"msgPutTotalTodayMorning":     m.put.today,
		"msgPutTotalTodayNow":         m.put.now,
		"msgGetTotalYesterdayMorning": m.got.yesterday,
		"msgGetTotalTodayMorning":     m.got.today,
		"msgGetTotalTodayNow":         m.got.now,
		"putMessageTimesTotal":        s.Sent,
		"putMessageFailedTimes":       s.SendsRefused,
		"putMessageSizeTotal":         b.flows.whole.bytes.Load(),
		"putMessageEntireTimeMax":     b.counters.longestPut.millis.Load(),
		"getMessageEntireTimeMax":     b.counters.longestGet.millis.Load(),
		"sendThreadPoolQueueSize":     s.Sends,
		"sendThreadPoolQueueCapacity": b.live().MaxSends,
		"pullThreadPoolQueueCapacity": b.opts.MaxHeld,
		"earliestMessageTimeStamp":    b.firstStoreTime(s.LogStart),
		"commitLogMinOffset":          s.LogStart,
		"commitLogMaxOffset":          s.LogEnd,
		"connections":                 int64(s.Connections),
		"heldPulls":                   s.Held,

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

// addDiskRatios adds the use of the queues' disk and of each log directory's disk, where it can be measured.
func (b *Broker) addDiskRatios(table map[string]string) {
	if b.opts.Store.FS != nil {
		return
	}
	dirs := map[string]string{"consumeQueueDiskRatio": filepath.Join(b.opts.Dir, recovery.QueueDir)}
	logDirs := b.opts.Store.LogDirs
	if len(logDirs) == 0 {
		logDirs = []string{filepath.Join(b.opts.Dir, logFolder)}
	}
	for _, dir := range logDirs {
		dirs["commitLogDiskRatio_"+dir] = dir
	}
	for key, dir := range dirs {
		var disk mappedfile.Usage
		err := withDir(nil, dir, func(fsys mappedfile.FS) (err error) {
			disk, err = mappedfile.DiskUsage(fsys)
			return err
		})
		if err == nil {
			table[key] = diskRatioText(disk)
		}
	}
}

// capacityText formats a disk's size and free space. 5.3.3 counts the reserved blocks as free, and 4.9.7 does not.
func (b *Broker) capacityText(disk mappedfile.Usage) string {
	free := disk.Total - disk.Used
	if b.rules.ReportsAsV5 {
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

// firstStoreTime returns the store time of the log's first message in Unix milliseconds, or -1.
func (b *Broker) firstStoreTime(start int64) int64 {
	for r, err := range b.store.Records(start) {
		if err != nil {
			break
		}
		return r.StoreTimestamp
	}
	return -1
}

// scheduled returns the end of a delay level's queue, or 0 if it is unknown.
func (b *Broker) scheduled(level int32) int64 {
	_, end, err := b.bounds(b.ctx, systopic.Schedule, level-1)
	if err != nil {
		return 0
	}
	return end
}
