package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// keepWait makes a waiting message arrive at its time, and never earlier. A delayed one becomes a timer where the brokers have
// timers, and else begins its delay again. It returns false for a timer that the brokers would deliver at once.
func (s *Sender) keepWait(ctx context.Context, r *Record, m *message.Message) (ok bool, err error) {
	due, level := r.waitsUntil()
	restarts := level != "" && s.RestartDelays
	if !restarts && due <= time.Now().UnixMilli() {
		return true, nil
	}
	timed, known := s.timed[m.Topic]
	if !known {
		timed, err = s.haveTimers(ctx, m.Topic)
		if err != nil {
			return true, err
		}
		s.timed[m.Topic] = timed
	}
	switch {
	case timed && !restarts:
		m.Properties, err = m.Properties.Set(message.PropertyTimerDeliverMillis, strconv.FormatInt(due, 10))
	case level != "":
		s.restarted++
		m.Properties, err = m.Properties.Set(message.PropertyDelay, level)
	default:
		return false, nil
	}
	return true, err
}

// waitsUntil returns when a waiting timer or delayed message is due, in Unix ms, and the level of a delayed one. It returns 0 for others.
func (r *Record) waitsUntil() (due int64, level string) {
	if timer, waits := r.WaitingTimer(); waits {
		return timer.Due, ""
	}
	if string(r.Topic) != names.ScheduleTopic {
		return 0, ""
	}
	if due = r.due; due == 0 {
		due = dueByDefault(&r.Record)
	}
	return due, strconv.Itoa(int(r.QueueID) + 1)
}

// haveTimers reports whether the brokers of a topic are ours or RocketMQ 5.
func (s *Sender) haveTimers(ctx context.Context, topic string) (bool, error) {
	c := (*client.Client)(s.Producer.Client())
	route, err := c.Route(ctx, topic, nil)
	if errors.Is(err, producer.ErrNoRoute) {
		route, err = c.Route(ctx, names.AutoCreateTopic, nil)
	}
	if err != nil {
		return false, fmt.Errorf("topic %s: %w", topic, err)
	}
	for _, q := range slices.CompactFunc(slices.Clone(route.Write), func(a, b producer.Queue) bool { return a.BrokerName == b.BrokerName }) {
		if s.Route.Broker != "" && q.BrokerName != s.Route.Broker {
			continue
		}
		addr, err := c.Master(q.BrokerName)
		if err != nil {
			return false, err
		}
		c.Meet(ctx, addr, c.Options().CallTimeout)
		if !c.IsOurs(addr) && c.Version(addr) < remoting.Version500 {
			return false, nil
		}
	}
	return true, nil
}

// openTransactions follows the transactions of all lines through an input.
type openTransactions struct {
	halves   *halves.Set
	foreign  halves.Foreign
	prepared preparedSet
}

func (t *openTransactions) add(r *commitlog.Record) {
	t.halves.Fold(r, halves.Progress{}, 0)
	t.foreign.Fold(r)
	t.prepared.fold(r)
}

func (t *openTransactions) count() int64 {
	n := len(t.prepared) + len(t.foreign.Open())
	for h := t.halves.From(0); h != nil; h = t.halves.From(h.Number + 1) {
		n++
	}
	return int64(n)
}
