package remote

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/timerlog"
)

// Follower is a slave or a live copy that is connected to the HA port.
type Follower struct {
	Addr  string
	Since time.Time
	// From is the physical offset at which its transfer began. Acknowledged is the last offset that it confirmed, or 0.
	From, Acknowledged int64
}

// maxInSyncGap is the lag in bytes below which a follower counts as in sync. Java: haMaxGapNotInSync.
const maxInSyncGap = 256 << 20

// replicationStatus reports the followers. The transfer rate is the average since a follower connected.
func replicationStatus(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	all := x.host.Followers()
	_, end := v.Bounds()
	var inSync int64
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("haConnectionInfo"), all, func(text []byte, f Follower) []byte {
		lag := end - f.Acknowledged
		if lag < maxInSyncGap {
			inSync++
		}
		entry := fastjson.OpenObject(text)
		entry.Text("addr", f.Addr)
		entry.Int("diff", lag)
		entry.Bool("inSync", lag < maxInSyncGap)
		entry.Int("slaveAckOffset", f.Acknowledged)
		entry.Int("transferFromWhere", f.From)
		entry.Int("transferredByteInSecond", max(f.Acknowledged-f.From, 0)/max(int64(time.Since(f.Since).Seconds()), 1))
		return entry.Close()
	})
	o.Int("inSyncSlaveNums", inSync)
	if x.core.Follows() {
		leader, _, _ := v.Peers()
		own := fastjson.OpenObject(o.Key("haClientRuntimeInfo"))
		own.Text("masterAddr", leader)
		own.Int("maxOffset", end)
		o.B = own.Close()
	}
	o.Bool("master", !x.core.Follows())
	o.Int("masterCommitLogMaxOffset", end)
	return x.body(o.Close())
}

func allConsumerOffsets(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	tables := map[string]map[int32]int64{}
	for _, p := range v.ConsumerOffsets() {
		key := p.Topic + "@" + p.Group
		if tables[key] == nil {
			tables[key] = map[int32]int64{}
		}
		tables[key][p.QueueID] = p.Offset
	}
	return x.body(objectWith("offsetTable", route.AppendMap(nil, tables, appendIntTable)))
}

func allDelayOffsets(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	var table config.DelayOffsets
	for _, d := range v.Delays() {
		table.Table.Set(int32(d.Level), d.Offset)
		if len(d.After.Except) > 0 { // RocketMQ ignores that member
			table.Delivered.Set(int32(d.Level), d.After)
		}
	}
	text, err := config.Text(&table)
	return x.req.ReplyWith(bytes.Join(bytes.Fields(text), nil)), err
}

// allRequestModes is polled by 5.x slaves. The table is empty, because every group pulls.
func allRequestModes(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	text, err := v.RequestModes()
	return x.req.ReplyWith(text), err
}

// timerCheckpoint is polled by 5.x slaves. It reports the checkpoint that the store keeps for RocketMQ, or zeros.
// A promoted slave continues there.
func timerCheckpoint(_ context.Context, x *call, _ *core.View) (*remoting.Command, error) {
	const wireSize = 7 * 8
	c, err := x.host.TimerCheckpoint()
	if err != nil {
		return nil, fmt.Errorf("read the timer's checkpoint: %w", err)
	}
	c = timerlog.Checkpoint{ReadTime: c.ReadTime, QueueOffset: c.QueueOffset, MasterQueueOffset: c.QueueOffset}
	return x.body(c.Append(nil)[:wireSize])
}

// timerMetrics is polled by 5.x slaves. The table is empty, because this broker does not count timers by topic.
func timerMetrics(_ context.Context, x *call, _ *core.View) (*remoting.Command, error) {
	return x.body([]byte(`{"dataVersion":{"counter":0,"stateVersion":0,"timestamp":0},"timingCount":{}}`))
}
