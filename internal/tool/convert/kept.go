package convert

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/message"
)

// The kept records begin the new log, in their old order. Those that consumers can read keep their queue offsets. The others have
// stayed for a service, and billions of offsets may be missing between two of them. A plain queue needs a filler for each, and
// RocketMQ repeats a message at each filler. So no such gap reaches the result:
//
//   - Delay levels, revive queues, marks and trailers are read in order. Their unfinished records close up before those of the log.
//   - Done lists and op messages name timers and half messages by their queue offsets, so a lower offset may be taken. The
//     waiting ones are added again at the ends of their queues, and their old ids lead there.
//   - Any other record is hidden from consumers, and is left out. If it is an open job, the group gets a copy with the same
//     deadline; see parkJobs. A dead letter is added again at the end of its queue. The old ids lead to these copies too.
//
// A record with light queues may be hidden in only some of its queues. It then stays, and gets no unit in those.

// isAddedAgain reports whether the kept records of a topic move to the end of the log.
func isAddedAgain(topic string) bool { return topic == names.TimerTopic || topic == names.HalfTopic }

// closesUp reports whether the kept records of a topic get the queue offsets before those of the log.
func closesUp(topic string) bool { return names.OfStore(topic) && !isAddedAgain(topic) }

// planKept finds where the queues with kept records continue, and how far their readers are.
func (c *conversion) planKept(ctx context.Context) (err error) {
	if c.kept.IsEmpty() {
		return nil
	}
	src := c.source.Source()
	defer src.Close()
	for name, k := range c.kept.Queues {
		q := c.queue([]byte(name.Topic), name.ID)
		if q.end < k.End() { // it has lost its files
			q.end, q.last = k.End(), consumequeue.Filler()
		}
		if !closesUp(name.Topic) {
			continue
		}
		if q.nextKept, err = src.Queue(name.Topic, name.ID).MinFor(c.logStart); err != nil {
			return keptError(err)
		}
	}
	var delays config.DelayOffsets
	_, _ = config.Load(c.source.Mapped(), &delays) // writeSettings reports errors
	c.wasDelivered, err = timers.ApplyDeliveries(ctx, c.source, &delays)
	return err
}

// keptError says what to do about a kept file that cannot be read.
func keptError(cause error) error {
	return fmt.Errorf("%w; a conversion needs all kept files: run storectl check, and restore those that it names from a backup or another copy", cause)
}

// leavesPlace reports whether a record is kept, and is finished, hidden or added again.
func (c *conversion) leavesPlace(r *read.LogRecord) bool {
	if !read.IsKept(r) {
		return false
	}
	switch topic := string(r.Topic); {
	case strings.HasPrefix(topic, names.RevivePrefix):
		last, ok := c.offsets.At(topic, revive.Group, r.QueueID)
		return ok && r.QueueOffset <= last
	case names.OfStore(topic):
		return isAddedAgain(topic) || c.wasDelivered(&r.Record)
	}
	hidden := true
	_ = c.deriver.Units(&r.Record, func(p derive.Placement) error { // it fails only if this function does
		hidden = hidden && c.isHidden(p)
		return nil
	})
	return hidden
}

// dropHiddenClaims takes the light queues in which a record is hidden out of its properties.
func (c *conversion) dropHiddenClaims(r *read.LogRecord) {
	if !read.IsKept(r) {
		return
	}
	var queues, offsets []string
	drops := false
	_ = c.deriver.Units(&r.Record, func(p derive.Placement) error { // it fails only if this function does
		switch {
		case derive.IsOwn(&r.Record, string(p.Topic), p.QueueID):
		case c.isHidden(p):
			drops = true
		default:
			queues, offsets = append(queues, string(p.Topic)), append(offsets, strconv.FormatInt(p.QueueOffset, 10))
		}
		return nil
	})
	if !drops {
		return
	}
	p := message.Properties(r.Properties)
	if len(queues) == 0 {
		p = p.Delete(message.PropertyMultiDispatch).Delete(message.PropertyMultiQueueOffset)
	} else { // shorter values always fit
		p, _ = p.Set(message.PropertyMultiDispatch, strings.Join(queues, ","))
		p, _ = p.Set(message.PropertyMultiQueueOffset, strings.Join(offsets, ","))
	}
	r.Properties = []byte(p)
	r.Size = int32(r.EncodedSize())
}

// closeUp gives a kept record its queue offset in the result.
func (c *conversion) closeUp(r *commitlog.Record) {
	if r.PhysicalOffset >= c.logStart || !closesUp(string(r.Topic)) {
		return
	}
	q, old := c.queue(r.Topic, r.QueueID), placeOf(r)
	r.QueueOffset = q.nextKept
	q.nextKept++
	if r.QueueOffset != old.at {
		c.origins[placeOf(r)] = old
	}
}

// isHidden reports whether a unit is that of a kept record which the queue's consumers cannot read.
func (c *conversion) isHidden(p derive.Placement) bool {
	if p.Unit.PhysicalOffset >= c.logStart || closesUp(string(p.Topic)) {
		return false
	}
	k, listed := c.kept.Queues[names.Queue{Topic: string(p.Topic), ID: p.QueueID}]
	return !listed || p.QueueOffset < k.First
}

// addKept adds the waiting timers, the open half messages and the hidden dead letters of the kept files.
func (c *conversion) addKept(ctx context.Context, log *logWriter, add func(*message.Message) error) error {
	if c.kept.IsEmpty() {
		return nil
	}
	index, err := timers.Index(ctx, c.source)
	if err != nil {
		return err
	}
	before, open := read.LogRange{To: c.logStart}, map[int64]bool{}
	for it, err := range pending.List(ctx, c.source, pending.Query{Kinds: []string{pending.Transaction, pending.Dead}, Range: before}, finding.Ignore) {
		if err != nil {
			return err
		}
		r := &it.Record
		open[r.PhysicalOffset] = it.Kind == pending.Transaction || c.isHidden(derive.Placement{Topic: r.Topic, QueueID: r.QueueID, QueueOffset: r.QueueOffset})
	}
	return c.source.EachServed(ctx, c.source.Log(ctx, before, finding.Ignore), func(r *read.LogRecord) (err error) {
		waits := string(r.Topic) == names.TimerTopic && index.Waits(r.QueueOffset)
		if !waits && !open[r.PhysicalOffset] {
			return nil
		}
		if waits {
			timerindex.PinJobID(&r.Record, log.segmentSize)
		}
		m := copyOf(&r.Record)
		if names.OfGroup(r.Topic) { // the letter keeps its age and its rank
			first, _ := backlog.FirstLetterOf(&r.Record)
			if m.Properties, err = m.Properties.Set(reserved.FirstLetter, first.String()); err != nil {
				return err
			}
		}
		c.origins[c.nextPlace(m)] = placeOf(&r.Record)
		if err := add(m); err != nil {
			return err
		}
		return log.fillRow(r.PhysicalOffset)
	})
}

// copyOf returns the message of a record, for another place. The copy ends no transaction, and is in no light queue.
// A timer or a half message keeps the names of those that its delivery will reach.
func copyOf(r *commitlog.Record) *message.Message {
	m := r.Message()
	m.SysFlag, m.PreparedTransactionOffset = m.SysFlag.WithTransaction(0), 0
	m.Properties = m.Properties.Delete(message.PropertyCRC32)
	if !isAddedAgain(m.Topic) || m.Property(message.PropertyMultiQueueOffset) != "" {
		m.Properties = m.Properties.Delete(message.PropertyMultiDispatch)
	}
	return m
}
