package groupadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// rocketMQ carries out a request with RocketMQ's own requests.
type rocketMQ struct {
	client *client.Client
	addr   string
	*Request
	remark func(string)
}

func (b *rocketMQ) run(ctx context.Context) ([]Row, error) {
	switch b.Verb {
	case Rate:
		return nil, errors.New("it cannot limit the rate of a group, because RocketMQ has no request for that; limit the consumers instead")
	case Redrive:
		return nil, errors.New(`it cannot redrive, because RocketMQ has no request for that; use "storectl resend --group"`)
	}
	resp, err := b.ask(ctx, remoting.GetAllSubscriptionGroups)
	if err != nil {
		return nil, err
	}
	all, err := decodeGroups(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("its table of groups: %w", err)
	}
	if b.Verb == List {
		return b.list(ctx, all)
	}
	g, known := all[b.Group]
	switch {
	case !known:
		return nil, nil
	case b.Verb == Pause, b.Verb == Resume:
		g.paused = b.Verb == Pause
		req := remoting.NewRequest(remoting.CreateSubscriptionGroup).With(g.encode())
		_, err := b.client.Do(ctx, b.addr, req)
		return []Row{{Group: b.Group, Paused: g.paused}}, err
	}
	return b.runInTopics(ctx, Row{Group: b.Group, Paused: g.paused})
}

func (b *rocketMQ) runInTopics(ctx context.Context, group Row) ([]Row, error) {
	rows, err := b.status(ctx, group)
	switch {
	case err != nil, len(rows) == 0 && b.Topic != "":
		return nil, err
	case b.Verb == Reset:
		b.remark("RocketMQ moves only the offsets; retries and popped messages still come")
		return rows[:1], b.reset(ctx, &rows[0])
	case b.Verb == Delete && !b.DryRun:
		b.remark(`RocketMQ keeps the group's retry topics; remove them with "mqadmin deleteTopic"`)
		_, err = b.ask(ctx, remoting.DeleteSubscriptionGroup,
			remoting.String("groupName", b.Group), remoting.Bool("removeOffset", true), remoting.Bool("cleanOffset", true))
	default:
		b.remark("RocketMQ does not tell a topic's jobs, retries and dead letters; its offsets pass popped messages, so do not trim by them")
	}
	if len(rows) == 0 {
		rows = []Row{group}
	}
	return rows, err
}

func (b *rocketMQ) ask(ctx context.Context, code int32, fields ...remoting.Field) (*remoting.Command, error) {
	return b.client.Do(ctx, b.addr, remoting.NewRequest(code, fields...))
}

func (b *rocketMQ) list(ctx context.Context, all map[string]settings) (rows []Row, _ error) {
	for _, name := range slices.DeleteFunc(slices.Sorted(maps.Keys(all)), isSystem) {
		row := Row{Group: name, Paused: all[name].paused}
		topics, err := b.status(ctx, row)
		if err != nil {
			return nil, err
		}
		for _, t := range topics {
			row.Topics = append(row.Topics, t.Topic)
		}
		row.Topics = backlog.Topics(name, row.Topics)
		rows = append(rows, row)
	}
	return rows, nil
}

// status returns a copy of a group's row for each topic, including its retry topics.
func (b *rocketMQ) status(ctx context.Context, group Row) (rows []Row, _ error) {
	resp, err := b.ask(ctx, remoting.GetConsumeStats, remoting.String("consumerGroup", group.Group), remoting.String("topic", b.Topic))
	if err != nil {
		return nil, err
	}
	queues, err := decodeOffsets(resp.Body)
	for _, name := range slices.SortedFunc(maps.Keys(queues), names.Queue.Compare) {
		if len(rows) == 0 || group.Topic != name.Topic {
			group.Topic, group.Backlog = name.Topic, new(Backlog)
			rows = append(rows, group)
		}
		q := queues[name]
		group.Unread, group.Queues = group.Unread+max(0, q.End-q.FirstUnfinished), append(group.Queues, q)
	}
	return rows, err
}

// reset turns a status into the row of a reset. Before 5.x, the tool itself must commit the offsets of a group without consumers.
func (b *rocketMQ) reset(ctx context.Context, row *Row) error {
	topic := remoting.String("topic", b.Topic)
	for _, q := range row.Queues {
		to, err := b.target(ctx, q)
		if err != nil {
			return err
		}
		row.Moves = append(row.Moves, Move{q.ID, q.FirstUnfinished, to})
	}
	row.Backlog = nil
	if b.DryRun {
		return nil
	}
	resp, err := b.ask(ctx, remoting.InvokeResetOffset, topic, remoting.String("group", b.Group), remoting.Int("timestamp", b.Time),
		remoting.Bool("isForce", true), remoting.Int("queueId", -1), remoting.Int("offset", -1))
	if err == nil {
		moved, err := decodeOffsets(resp.Body)
		for i, m := range row.Moves {
			if q, ok := moved[names.Queue{Topic: b.Topic, ID: m.ID}]; ok {
				row.Moves[i].To = q.FirstUnfinished
			}
		}
		return err
	}
	if _, online := b.ask(ctx, remoting.GetConsumerConnections, remoting.String("consumerGroup", b.Group)); !client.HasCode(online, remoting.ConsumerNotOnline) {
		return err
	}
	for _, m := range row.Moves {
		_, err := b.ask(ctx, remoting.UpdateConsumerOffset, topic, remoting.String("consumerGroup", b.Group),
			remoting.Int("queueId", int64(m.ID)), remoting.Int("commitOffset", m.To))
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *rocketMQ) target(ctx context.Context, q Queue) (int64, error) {
	if b.Time == End {
		return q.End, nil
	}
	return client.OffsetOf(b.ask(ctx, remoting.SearchOffsetByTimestamp,
		remoting.String("topic", b.Topic), remoting.Int("queueId", int64(q.ID)), remoting.Int("timestamp", b.Time)))
}
