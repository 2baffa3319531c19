package convert

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// The jobs in kvStore become check points at the end of the log, and the offsets of their groups move past them.

// readJobs reads the source's jobs. The comparison at the end reports the files that cannot be read.
func (c *conversion) readJobs(ctx context.Context) (err error) {
	if c.jobs, err = timers.Jobs(ctx, c.source, pops.InLog); err != nil {
		c.jobs = new(pops.State)
		c.lostf("the state of POP consumers could not be read: %v", err)
	}
	c.findNames()
	return ctx.Err()
}

// queueEnd returns the queue offset after the last unit that the result gets.
func (c *conversion) queueEnd(topic string, id int32) int64 {
	q := cmp.Or(c.queues[names.Queue{Topic: topic, ID: id}], new(sourceQueue))
	if q.batch {
		return math.MaxInt64 // its files are only copied
	}
	return q.newEnd
}

// isPending reports whether a job still has a message, in the log or in an archive.
func (c *conversion) isPending(gq *pops.GroupQueue, j *pops.Job) bool {
	return !j.Removed && j.Offset < c.queueEnd(gq.StoredTopic(), gq.ID)
}

// passPopped moves the offsets past the messages that kvStore shows as received.
func (c *conversion) passPopped(jobs *pops.State, offsets *config.ConsumerOffsets) {
	for _, gq := range jobs.Queues {
		if to := min(gq.Popped, c.queueEnd(gq.StoredTopic(), gq.ID)); to > max(0, gq.Saved) {
			offsets.Set(gq.StoredTopic(), gq.Name, gq.ID, to)
		}
	}
}

// checkPointOf returns a check point for a job whose record has a place.
func (c *conversion) checkPointOf(gq *pops.GroupQueue, j *pops.Job, p place) revive.Record {
	heldInOrder := j.Marked && j.Recorded
	return revive.Record{
		Topic: p.queue.Topic, Group: gq.Name, QueueID: p.queue.ID, StartOffset: p.at, Time: j.Since, Broker: c.broker,
		CheckPoint: true, Offsets: []int64{p.at}, Invisible: j.Deadline - j.Since, Tries: j.Tries, Suspended: j.Tries == 0 && !j.InLine(),
		Failed: j.Failed, LastError: j.LastError, Keyed: heldInOrder || slices.ContainsFunc(j.Points, func(p *pops.Point) bool { return p.Keyed }),
	}
}

// checkPoints returns one check point for each job of kvStore, by deadline.
func (c *conversion) checkPoints() (all []revive.Record) {
	for _, gq := range c.jobs.Queues {
		for _, j := range gq.Jobs {
			if j.Stored && c.isPending(gq, j) {
				all = append(all, c.checkPointOf(gq, j, place{names.Queue{Topic: gq.StoredTopic(), ID: gq.ID}, j.Offset}))
			}
		}
	}
	slices.SortFunc(all, func(a, b revive.Record) int {
		return cmp.Or(cmp.Compare(a.Due(), b.Due()), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.QueueID, b.QueueID), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	return all
}

// addJobs passes the check points to add.
func (c *conversion) addJobs(add func(*message.Message) error) error {
	points := c.checkPoints()
	if len(points) == 0 {
		return nil
	}
	for _, p := range points {
		if err := addRevive(add, &p, c.reviveQueue()); err != nil {
			return err
		}
	}
	c.notef("open jobs moved from kvStore to check points in the log: %d. Start the broker without popConsumerKVServiceEnable. "+
		"RocketMQ needs timerWheelEnable=true, brokerClusterName=%s and brokerName=%s for them (see --broker-name)", len(points), c.cluster, c.broker)
	return nil
}

// addRevive adds a check point or an acknowledgement, which waits in the timer for a revive queue.
func addRevive(add func(*message.Message) error, r *revive.Record, to names.Queue) error {
	pairs := pops.TimerProperties(r, to)
	properties, err := message.NewProperties(pairs[:]...)
	if err != nil {
		return err
	}
	return add(&message.Message{Topic: names.TimerTopic, BornTimestamp: r.Time, Body: r.AppendTo(nil), Properties: properties})
}

// reviveQueue returns the one that every broker reads.
func (c *conversion) reviveQueue() names.Queue {
	return names.Queue{Topic: names.RevivePrefix + string(c.cluster)}
}

// findNames sets the names that RocketMQ must find in a check point. A broker lists a topic for each, except in config/rdb.
func (c *conversion) findNames() {
	var cluster, broker string
	var topics config.Topics
	_, _ = config.Load(mappedfile.IOFS(c.source.FS), &topics) // writeSettings reports errors
	for topic := range topics.Table.All() {
		if name, ok := strings.CutPrefix(topic, names.RevivePrefix); ok {
			cluster = name
		} else if name, ok := strings.CutPrefix(topic, names.MemberPrefix); ok {
			broker = name
		}
	}
	if p := c.jobs.Newest; p != nil { // a work queue may have been given its names
		cluster, broker = strings.TrimPrefix(p.Place.Topic, names.RevivePrefix), cmp.Or(p.Broker, broker)
	}
	c.cluster, c.broker = []byte(cmp.Or(string(c.cluster), cluster, "DefaultCluster")), cmp.Or(c.opts.BrokerName, broker, "broker-a")
}
