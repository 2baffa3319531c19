package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// runtimeInfo serves 28. The names are those that the tools of the original look for; times that mean a queue of
// threads there are 0 here, where no request waits for one.
func (b *Broker) runtimeInfo(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	put, got := b.meter.read()
	s := b.Stats()
	o := b.live()
	table := map[string]string{
		"bootTimestamp":                         strconv.FormatInt(b.began.UnixMilli(), 10),
		"startAcceptSendRequestTimeStamp":       "0",
		"runtime":                               fmt.Sprintf("[ %s ]", time.Since(b.began).Round(time.Second)),
		"brokerVersion":                         strconv.Itoa(int(remoting.Version)),
		"brokerVersionDesc":                     "V4_9_7",
		"putTps":                                put.rates(),
		"getTransferedTps":                      got.rates(),
		"getFoundTps":                           got.rates(),
		"msgPutTotalYesterdayMorning":           strconv.FormatInt(put.yesterday, 10),
		"msgPutTotalTodayMorning":               strconv.FormatInt(put.today, 10),
		"msgPutTotalTodayNow":                   strconv.FormatInt(put.now, 10),
		"msgGetTotalYesterdayMorning":           strconv.FormatInt(got.yesterday, 10),
		"msgGetTotalTodayMorning":               strconv.FormatInt(got.today, 10),
		"msgGetTotalTodayNow":                   strconv.FormatInt(got.now, 10),
		"putMessageTimesTotal":                  strconv.FormatInt(s.Sent, 10),
		"putMessageSizeTotal":                   strconv.FormatInt(s.SentBytes, 10),
		"sendThreadPoolQueueSize":               strconv.FormatInt(s.Sends, 10),
		"sendThreadPoolQueueCapacity":           strconv.FormatInt(o.MaxSends, 10),
		"pullThreadPoolQueueSize":               "0",
		"pullThreadPoolQueueCapacity":           strconv.FormatInt(o.MaxHeld, 10),
		"queryThreadPoolQueueSize":              "0",
		"sendThreadPoolQueueHeadWaitTimeMills":  "0",
		"pullThreadPoolQueueHeadWaitTimeMills":  "0",
		"queryThreadPoolQueueHeadWaitTimeMills": "0",
		"pageCacheLockTimeMills":                "0",
		"remainHowManyDataToFlush":              "0 bytes",
		"earliestMessageTimeStamp":              strconv.FormatInt(b.firstStoreTime(s.LogStart), 10),
		"commitLogMinOffset":                    strconv.FormatInt(s.LogStart, 10),
		"commitLogMaxOffset":                    strconv.FormatInt(s.LogEnd, 10),
		"dispatchBehindBytes":                   "0",
		"connections":                           strconv.Itoa(s.Connections),
		"heldPulls":                             strconv.FormatInt(s.Held, 10),
	}
	if use, err := b.store.DiskUse(); err == nil {
		text := strconv.FormatFloat(use, 'f', 4, 64)
		table["commitLogDiskRatio"], table["consumeQueueDiskRatio"] = text, text
	}
	offsets := b.store.DelayOffsets()
	for _, level := range slices.Sorted(maps.Keys(offsets)) {
		table[fmt.Sprintf("scheduleMessageOffset_%d", level)] = fmt.Sprintf("%d,%d", offsets[level], b.scheduled(level))
	}
	return withBody(req, route.AppendTable(nil, table))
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
