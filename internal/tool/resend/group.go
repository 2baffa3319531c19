package resend

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/consumption"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// toAllGroups is the way on if one group cannot be reached alone.
const toAllGroups = "send to all groups, with --to-topic and without --to-group"

// addressToGroup moves m to the retry topic that a group reads. For POP that is the first form of the name: clients cannot
// send to the second, and brokers serve both.
func (r *run) addressToGroup(ctx context.Context, m *message.Message, it *pending.Item, group string) error {
	k, queue := pops.Key{Topic: m.Topic, Name: group}, m.QueueID
	g, listed := r.tables.Groups.Table.Get(k.Name)
	if listed && g.ConsumeMessageOrderly {
		return fmt.Errorf("group %s consumes in order, so it takes no retries: use \"storectl group redrive\", or %s", k.Name, toAllGroups)
	}
	popped, err := r.usesPop(ctx, k, it)
	switch pulled := k.Pulled().Topic; {
	case err != nil:
		return err
	case popped:
		m.Topic, m.QueueID = k.TopicOf(pops.FromRetry), 0
		return set(m, reserved.Owner, k.Name+" "+strconv.Itoa(int(queue)))
	case r.knows(group, pulled), r.tables.Reads(k.Name, k.Topic), it.Group == group:
		if !r.knows(group, pulled) {
			r.Guessed = group
		}
		m.Topic, m.QueueID = pulled, 0
		return set(m, message.PropertyRetryTopic, k.Topic)
	}
	return fmt.Errorf("group %s has neither an offset in %s nor a retry topic: check the name with \"storectl group list\", "+
		"or %s", k.Name, k.Topic, toAllGroups)
}

// knows reports whether the store has a retry topic of a group.
func (r *run) knows(group, topic string) bool {
	_, listed := r.tables.Topics.Table.Get(topic)
	return listed || r.tables.Reads(group, topic)
}

// usesPop reports whether a group takes a topic with POP or as a work queue.
func (r *run) usesPop(ctx context.Context, k pops.Key, it *pending.Item) (_ bool, err error) {
	switch {
	case r.knows(k.Name, k.TopicOf(pops.FromRetry)), r.knows(k.Name, k.TopicOf(pops.FromRetryV2)),
		it.Group == k.Name && message.Lookup(it.Record.Properties, reserved.FirstPop) != nil:
		return true, nil
	case r.tables.Reads(k.Name, k.Pulled().Topic): // a heartbeat alone lists that topic, also for POP
		return false, nil
	case r.popping == nil:
		r.popping, err = r.findPopping(ctx)
	}
	return r.popping[k], err
}

// findPopping returns the groups that have jobs, or whose finished pops are still in the log.
func (r *run) findPopping(ctx context.Context) (map[pops.Key]bool, error) {
	jobs, err := timers.Jobs(ctx, r.dir, pops.InQueues)
	if err != nil {
		return nil, err
	}
	found := maps.Clone(jobs.Worked)
	for _, gq := range jobs.Queues {
		found[gq.Key] = found[gq.Key] || len(gq.Jobs) > 0 || gq.Popped > 0
	}
	err = r.dir.EachServed(ctx, r.dir.Log(ctx, read.LogRange{}, finding.Ignore), func(stored *read.LogRecord) error {
		if k, ok := consumption.ShowsPop(&stored.Record); ok {
			found[k] = true
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// ensureTopic makes sure that consumers can reach a topic of the stopped store. It creates a retry topic, as a broker would.
func (r *run) ensureTopic(topic string) error {
	if _, listed := r.tables.Topics.Table.Get(topic); !listed && !r.created[topic] && isRetry(topic) && r.SaveTable != nil {
		topics := new(config.Topics) // that of r.tables is empty if the file cannot be read
		if _, err := config.Load(mappedfile.IOFS(r.dir.FS), topics); err != nil {
			return err
		}
		state.ListTopic(topics, topic, 1)
		err := r.SaveTable(topics)
		r.created[topic] = err == nil
		return err
	}
	if !isRetry(topic) && r.tables.Lacks(topic) {
		return fmt.Errorf("%s lacks the topic %s, so no consumer would get the message: send through a broker", r.tables.Topics.File(), topic)
	}
	return nil
}
