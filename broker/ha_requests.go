package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// maxInSyncGap is the lag in bytes below which a follower counts as in sync. Java: haMaxGapNotInSync.
const maxInSyncGap = 256 << 20

// replicationStatus serves 907. The transfer rate is the average since the follower connected.
func (b *Broker) replicationStatus(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	all := b.Followers()
	_, end := b.store.Bounds()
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
	if b.follows() {
		own := fastjson.OpenObject(o.Key("haClientRuntimeInfo"))
		own.Text("masterAddr", b.member.Status().Leader)
		own.Int("maxOffset", end)
		o.B = own.Close()
	}
	o.Bool("master", !b.follows())
	o.Int("masterCommitLogMaxOffset", end)
	return withBody(req, o.Close())
}

// allRequestModes serves 402, which 5.x slaves poll. The table is empty, because every group pulls.
func (b *Broker) allRequestModes(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	return withBody(req, []byte(`{"messageRequestModeMap":{}}`))
}

// timerCheckpoint serves 60, which 5.x slaves poll. It reports the checkpoint that the store keeps for RocketMQ, or zeros.
// A promoted slave continues there.
func (b *Broker) timerCheckpoint(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	const wireSize = 7 * 8
	var c timerlog.Checkpoint
	err := withDir(b.opts.Store.FS, b.opts.Dir, func(fsys mappedfile.FS) (err error) {
		c, err = timerlog.ReadCheckpoint(fsys)
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the timer's checkpoint: %w", err)
	}
	c = timerlog.Checkpoint{ReadTime: c.ReadTime, QueueOffset: c.QueueOffset, MasterQueueOffset: c.QueueOffset}
	return withBody(req, c.Append(nil)[:wireSize])
}

// timerMetrics serves 61, which 5.x slaves poll. The table is empty, because this broker does not count timers by topic.
func (b *Broker) timerMetrics(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	return withBody(req, []byte(`{"dataVersion":{"counter":0,"stateVersion":0,"timestamp":0},"timingCount":{}}`))
}

// effectiveOptions returns the current options with the values that the store chose. A follower needs them for its copy.
func (b *Broker) effectiveOptions() *Options {
	o, layout := *b.live(), b.store.Layout()
	o.HA = o.HA && b.addr != nil // only Start opens the port
	s := &o.Store
	s.Dialect, s.DelayLevels = layout.Dialect, cmp.Or(s.DelayLevels, layout.DelayLevels)
	s.SegmentSize, s.QueueSegmentSize = layout.SegmentSize, layout.QueueSegmentSize
	s.IndexSlots, s.IndexEntries = layout.IndexSlots, layout.IndexEntries
	s.MaxMessageSize = cmp.Or(s.MaxMessageSize, b.rules.MaxMessageSize)
	s.StateSegmentSize, s.RedoSegmentSize = layout.StateSegmentSize, layout.RedoSegmentSize
	s.Compaction = b.effectiveCompaction(s.Compaction)
	return &o
}
