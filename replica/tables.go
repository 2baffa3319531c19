package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// tables is a snapshot of a master's topics, groups and progress.
type tables struct {
	topics         config.Topics
	consumerGroups config.SubscriptionGroups
	offsets        config.ConsumerOffsets
	modes          config.RequestModes
	delays         config.DelayOffsets
	timers         timerlog.Checkpoint // zero unless the master runs RocketMQ's timer
	// state is read after the progress. The progress is valid only for a log that reaches state.end: a shorter log may
	// lack the retry, delivery or commit of a message that the progress counts as finished.
	state masterState
}

func (m *master) tables(ctx context.Context) (t *tables, err error) {
	t = new(tables)
	if err := m.fetch(ctx, remoting.GetAllConsumerOffset, &t.offsets, &t.offsets.Header); err != nil {
		return nil, err
	}
	if err := m.fetch(ctx, remoting.GetAllDelayOffset, &t.delays, &t.delays.Header); err != nil {
		return nil, err
	}
	if t.timers, err = m.timerCheckpoint(ctx); err != nil {
		return nil, err
	}
	if t.state, err = m.state(ctx); err != nil {
		return nil, err
	}
	if err := m.fetch(ctx, remoting.GetAllTopicConfig, &t.topics, &t.topics.Header); err != nil {
		return nil, err
	}
	if m.hasModes { // without them, POP consumers would pull from a promoted copy, and miss their open messages
		if err := m.fetch(ctx, remoting.GetAllRequestModes, &t.modes, &config.Header{}); err != nil {
			return nil, err
		}
	}
	return t, m.fetch(ctx, remoting.GetAllSubscriptionGroups, &t.consumerGroups, &t.consumerGroups.Header)
}

func (m *master) fetch(ctx context.Context, code int32, t config.Table, h *config.Header) error {
	resp, err := m.call(ctx, code)
	if err != nil {
		return err
	}
	if err = config.Decode(resp.Body, t); err == nil && h.LacksTable() {
		err = errors.New("the table is missing")
	}
	if err != nil {
		return fmt.Errorf("%w: the master's %s: %w", ErrInvalid, t.File(), err)
	}
	return nil
}

// tableWriter saves snapshots of the master's tables in the copy.
type tableWriter struct {
	store    *assembly.Store
	fsys     mappedfile.FS // the store's directory
	master   *master
	previous *tables // the last snapshot that was saved, or nil
	// copiedUntil is the store time of the copy's last record when it was opened, by the master's clock.
	copiedUntil int64
	restarts    restarts
	warned      bool                // see warnPartial
	hasEnds     bool                // see copyEnds
	ahead       map[groupQueue]bool // the offsets that the copy has kept after the master lost them
	fetchedAt   time.Time           // when fetchState last failed
	fetchedFor  int64               // start of the log at its last attempt
	keptBefore  int64               // the store has the master's kept files from before this physical offset
}

// groupQueue is a queue as one group reads it.
type groupQueue struct {
	names.Queue
	group string
}

// save stores a snapshot. The copy's log must have reached t.state.end.
func (w *tableWriter) save(ctx context.Context, t *tables) error {
	t.topics.Line, t.consumerGroups.Line = w.store.Dialect().Name, w.store.Dialect().Name
	if t.consumerGroups.Line != "5.3" && strings.HasPrefix(t.state.version, "V4_") {
		dropNewerDefaults(&t.consumerGroups)
	}
	if err := errors.Join(w.store.SaveTable(&t.topics), w.store.SaveTable(&t.consumerGroups)); err != nil { // independent files
		return err
	}
	if t.modes.Table.Len() > 0 { // no request removes a mode
		if err := w.store.SaveTable(&t.modes); err != nil {
			return err
		}
	}
	if err := w.saveSkipSign(t.state.skipped); err != nil { // before the offsets, which may have passed jobs that the skip has lost
		return err
	}
	ends, err := w.pruneQueues(ctx, t)
	if err != nil {
		return err
	}
	w.setOffsets(t, ends)
	w.setDelays(t, ends)
	if err := w.saveTimers(t.timers, ends[names.Queue{Topic: names.TimerTopic, ID: 0}]); err != nil {
		return err
	}
	w.previous = t
	return w.store.SaveConsumerOffsets()
}

// saveSkipSign takes over the master's sign of skipped damage, unless the copy has it or its log starts after that damage.
func (w *tableWriter) saveSkipSign(skipped int64) error {
	if start, _ := w.store.Bounds(); skipped <= start || skipped <= w.store.SkippedBefore() {
		return nil
	}
	return derive.SaveSkipSign(w.fsys, skipped)
}

// setDelays adopts the progress of the delay levels. A master of ours also tells what it has delivered ahead of a waiting message.
func (w *tableWriter) setDelays(t *tables, ends map[names.Queue]int64) {
	own, master := w.store.Progress(), progress.Of(&t.offsets, &t.delays)
	for _, d := range append(own.Delays(), master.Delays()...) {
		d = master.Delay(d.Level)
		d.Offset = min(d.Offset, ends[names.Queue{Topic: names.ScheduleTopic, ID: int32(d.Level - 1)}])
		own.SetDelay(d)
	}
}

// dropNewerDefaults makes the groups save the members of 5.x only if they are set. A rocketstore broker always sends
// those members, but omits them from its own file.
func dropNewerDefaults(groups *config.SubscriptionGroups) {
	for _, g := range groups.Table.All() {
		*g = config.Group{
			Name: g.Name, ConsumeEnable: g.ConsumeEnable, ConsumeFromMinEnable: g.ConsumeFromMinEnable,
			ConsumeBroadcastEnable: g.ConsumeBroadcastEnable, RetryQueues: g.RetryQueues, RetryMaxTimes: g.RetryMaxTimes,
			BrokerID: g.BrokerID, WhichBrokerWhenConsumeSlowly: g.WhichBrokerWhenConsumeSlowly,
			NotifyConsumerIDsChanged: g.NotifyConsumerIDsChanged, ConsumeMessageOrderly: g.ConsumeMessageOrderly,
			ConsumeTimeoutMinutes: g.ConsumeTimeoutMinutes, SysFlag: g.SysFlag, Attributes: g.Attributes,
		}
	}
}

// pruneQueues drops the queues that the master deleted with their topics. It returns the ends of the other queues.
func (w *tableWriter) pruneQueues(ctx context.Context, t *tables) (map[names.Queue]int64, error) {
	ends := map[names.Queue]int64{}
	for q, err := range (*rocketstore.Store)(w.store).Queues(ctx) {
		if err != nil {
			return nil, err
		}
		ends[names.Queue{Topic: q.Topic, ID: q.QueueID}] = q.Max
	}
	recreated := w.restarts.confirm(ctx, w.master)
	for q, end := range ends {
		before := t.state.end
		if _, listed := t.topics.Table.Get(q.Topic); listed {
			before = recreated[q.Topic]
		}
		if before == 0 || end == 0 || names.IsSystem(q.Topic) || strings.HasPrefix(q.Topic, names.LightQueuePrefix) {
			continue
		}
		if deleted, _ := w.master.lacksQueue(ctx, q); !deleted {
			continue // the master may still have the queue
		}
		if err := w.store.DropQueue(ctx, q.Topic, q.ID, before); err != nil {
			return nil, err
		}
		delete(ends, q)
	}
	return ends, nil
}

// setOffsets adopts the groups' progress. No offset may pass the end of its queue, or the group would skip new messages.
func (w *tableWriter) setOffsets(t *tables, ends map[names.Queue]int64) {
	(*rocketstore.Store)(w.store).ForgetConsumerOffsets(func(topic, group string) bool {
		_, hasOffsets := t.offsets.Table.Get(topic + "@" + group)
		_, hasTopic := t.topics.Table.Get(topic)
		_, hasGroup := t.consumerGroups.Table.Get(group)
		deletedAtMaster := !hasTopic || !hasGroup
		return !hasOffsets && deletedAtMaster
	})
	ahead := map[groupQueue]bool{}
	for key, offsets := range t.offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if topic == names.BatchTopic {
			continue
		}
		for id, offset := range offsets.All() {
			own, _ := w.store.ConsumerOffset(topic, group, id)
			q := groupQueue{names.Queue{Topic: topic, ID: id}, group}
			if offset < own && !names.ReadByStore(topic) && w.wasLost(t, q, offset) {
				offset, ahead[q] = own, true
			}
			w.store.SetOffset(topic, group, id, min(offset, w.endOf(q.Queue, ends)))
		}
	}
	w.ahead = ahead
	// The progress in the trailers of batches goes last, so that the store applies newer trailers over the snapshot.
	if end := ends[names.Queue{Topic: names.BatchTopic, ID: batchlog.TrailerQueue}]; end > 0 {
		w.removeOffsets(t)
		next, _ := t.offsets.At(names.BatchTopic, names.BatchGroup, batchlog.TrailerQueue)
		(*rocketstore.Store)(w.store).SetConsumerOffset(names.BatchTopic, names.BatchGroup, batchlog.TrailerQueue, min(next, end))
	}
}

// removeOffsets removes the offsets that the master has removed. The copy may have them from an earlier batch.
func (w *tableWriter) removeOffsets(t *tables) {
	progress := w.store.Progress()
	for _, o := range progress.List() {
		_, has := t.offsets.At(o.Topic, o.Group, o.QueueID)
		q := groupQueue{names.Queue{Topic: o.Topic, ID: o.QueueID}, o.Group}
		switch {
		case has || names.StoreGroup(o.Group):
		case w.wasLost(t, q, 0):
			w.ahead[q] = true
		default:
			progress.Remove(o.Topic, o.Group, o.QueueID)
		}
	}
}

// endOf returns the end of a queue. That of a deleted topic is not listed, but continues at its old end.
func (w *tableWriter) endOf(q names.Queue, ends map[names.Queue]int64) int64 {
	if end, listed := ends[q]; listed {
		return end
	}
	if info, live := (*rocketstore.Store)(w.store).Queue(q.Topic, q.ID); !live {
		return info.Max
	}
	return 0 // the queue is newer than the snapshot
}

// wasLost reports whether the master's offset is below the copy's because the master restarted without saving it. Otherwise
// somebody has set it back, perhaps after a batch that the copy has applied too.
func (w *tableWriter) wasLost(t *tables, q groupQueue, offset int64) bool {
	if w.previous == nil {
		return w.copiedUntil > 0 && t.state.boot > w.copiedUntil
	}
	before, _ := w.previous.offsets.At(q.Topic, q.group, q.ID)
	restarted := t.state.boot != w.previous.state.boot
	stillCatchingUp := w.ahead[q] && offset >= before
	return restarted || stillCatchingUp
}
