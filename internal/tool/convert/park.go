package convert

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// parkJobs moves the open jobs whose kept records are hidden to the parking queues of their groups. Only check points lead there.
// A job keeps its id, its deadline, its attempts and its rank.
func (c *conversion) parkJobs(log *logWriter, add func(*message.Message) error) error {
	src := c.source.Source()
	defer src.Close()
	parked := 0
	for _, key := range slices.SortedFunc(maps.Keys(c.jobs.Queues), pops.GroupQueueKey.Compare) {
		gq, topic := c.jobs.Queues[key], key.StoredTopic()
		first := c.kept.Queues[names.Queue{Topic: topic, ID: gq.ID}].First
		c.addBacklog(gq)
		for _, at := range slices.Sorted(maps.Keys(gq.Jobs)) {
			j := gq.Jobs[at]
			if j.Removed || j.Gone || j.Physical >= c.logStart || at >= first {
				continue
			}
			r, err := src.Record(topic, gq.ID, at)
			if r != nil {
				j.Since, j.Deadline = cmp.Or(j.Since, r.StoreTimestamp), cmp.Or(j.Deadline, r.StoreTimestamp) // a backlog is due at once
				err = c.park(gq, j, r, log, add)
			}
			if errors.Is(err, commitlog.ErrMessageIllegal) {
				err = fmt.Errorf("its copy is too large (%w); finish or cancel that job, and convert again", err)
			}
			if r == nil || err != nil {
				return fmt.Errorf("the job of %s at offset %d of %s/%d: %w", gq.Name, at, topic, gq.ID, cmp.Or(err, errDiffers))
			}
			parked++
		}
	}
	if parked > 0 {
		c.notef("open jobs moved from kept files to the retry topics of their groups, with their deadlines: %d", parked)
	}
	return nil
}

// addBacklog makes waiting jobs of the hidden messages that have stayed for a group, because they once waited for an ordered job.
func (c *conversion) addBacklog(gq *pops.GroupQueue) {
	k := c.kept.Queues[names.Queue{Topic: gq.StoredTopic(), ID: gq.ID}]
	for _, run := range k.Runs {
		for at := max(run.From, gq.Next, gq.Floor); at < min(run.To, k.First, gq.PendingBefore); at++ {
			if gq.Jobs[at] == nil && !gq.IsDone(at) {
				gq.Jobs[at] = &pops.Job{Offset: at, Marked: true, Recorded: true, Failed: true}
			}
		}
	}
}

// park adds the copy of a job and its check point, and ends the job in its old place.
func (c *conversion) park(gq *pops.GroupQueue, j *pops.Job, r *commitlog.Record, log *logWriter, add func(*message.Message) error) error {
	m, err := parkedCopy(gq, j, r)
	if err != nil {
		return err
	}
	to := c.nextPlace(m)
	c.origins[to] = place{names.Queue{Topic: gq.StoredTopic(), ID: gq.ID}, j.Offset}
	if err := add(m); err != nil {
		return err
	}
	if err := log.fillRow(j.Physical); err != nil {
		return err
	}
	if j.Offset >= gq.Next { // the group's offset ends a mark
		gq.Popped = j.Offset + 1
	}
	for _, p := range j.Points {
		ack := revive.Record{Pop: p.Pop(), Broker: p.Broker, Offsets: []int64{j.Offset}, Invisible: p.Invisible}
		if err := addRevive(add, &ack, p.Place); err != nil {
			return err
		}
	}
	return addRevive(add, new(c.checkPointOf(gq, j, to)), c.reviveQueue())
}

// parkedCopy returns the message of a job with the properties of a retry. One that a work queue has copied before has them.
func parkedCopy(gq *pops.GroupQueue, j *pops.Job, r *commitlog.Record) (_ *message.Message, err error) {
	m := copyOf(r)
	m.Topic, m.QueueID = gq.TopicOf(pops.FromRetry), pops.ParkingQueue
	var more []string
	if gq.From == pops.FromTopic {
		m.ReconsumeTimes, m.Properties = 0, reserved.ForRetry(m.Properties).Delete(reserved.Original).Delete(reserved.JobID)
		more = append(more, reserved.Original, backlog.Original{QueueID: gq.ID, Offset: j.Offset, StoreTime: r.StoreTimestamp}.String())
		if id := jobid.Stated(r); id.IsTimed() {
			more = append(more, reserved.JobOriginal, id.String())
		}
	}
	if m.Property(reserved.Owner) == "" {
		more = append(more, reserved.Owner, gq.Name+" "+strconv.Itoa(int(gq.ID)))
	}
	if m.Property(reserved.FirstPop) == "" {
		more = append(more, reserved.FirstPop, strconv.FormatInt(j.Since, 10))
	}
	added, err := message.NewProperties(more...)
	m.Properties = m.Properties.Rewrite("", added)
	return m, err
}
