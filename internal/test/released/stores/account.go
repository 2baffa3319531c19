package main

import (
	"context"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/message"
)

// accountFile lies beside the folder of the store in its archive.
const accountFile = "account.json"

// account is all that a program can read from a store.
type account struct {
	Dialect   string
	Messages  []stored
	Keys      map[string][]int64 // physical offsets of the messages of topic Orders with a key, newest first
	Open      []transaction
	Delivered map[int32]int64 // by delay level, up to which queue offset messages were delivered
	Consumers []progress.Offset
}

// stored is one message in its queue.
type stored struct {
	Topic                                      string
	QueueID, Flag, ReconsumeTimes              int32
	SysFlag                                    message.SysFlag
	QueueOffset, PhysicalOffset, PreparedAt    int64
	BornTimestamp, StoreTimestamp              int64
	TagsCode                                   int64 // of its queue unit; of a delayed message that waits, the time when it is due
	BornHost, StoreHost, Body, Properties, Key string
}

// transaction is an open one.
type transaction struct {
	Number, PhysicalOffset, StoreTimestamp int64
	Size, GroupHash                        int32
}

// describe reads the whole store.
func describe(ctx context.Context, s *rocketstore.Store) (*account, error) {
	a := &account{Dialect: s.Dialect().Name, Keys: make(map[string][]int64), Delivered: (*assembly.Store)(s).DelayOffsets(), Consumers: (*assembly.Store)(s).ConsumerOffsets()}
	for q, err := range s.Queues(ctx) {
		if err != nil {
			return nil, err
		}
		for r, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
			if err != nil {
				return nil, err
			}
			m := storedOf(&r)
			if m.TagsCode, err = tagsCode(ctx, s, &m); err != nil {
				return nil, err
			}
			a.Messages = append(a.Messages, m)
		}
	}
	for _, m := range a.Messages {
		for key := range message.Keys(m.Key) {
			if m.Topic != ordersTopic || a.Keys[key] != nil {
				continue
			}
			for r, err := range s.Query(ctx, rocketstore.QueryRequest{Topic: ordersTopic, Key: key}) {
				if err != nil {
					return nil, err
				}
				a.Keys[key] = append(a.Keys[key], r.PhysicalOffset)
			}
		}
	}
	for t, err := range s.OpenTransactions(ctx) {
		if err != nil {
			return nil, err
		}
		a.Open = append(a.Open, transaction{t.Number, t.PhysicalOffset, t.StoreTimestamp, t.Size, t.GroupHash})
	}
	return a, nil
}

func storedOf(r *commitlog.Record) stored {
	key, _ := message.Properties(r.Properties).Get(message.PropertyKeys)
	return stored{
		Topic: string(r.Topic), QueueID: r.QueueID, Flag: r.Flag, ReconsumeTimes: r.ReconsumeTimes, SysFlag: r.SysFlag,
		QueueOffset: r.QueueOffset, PhysicalOffset: r.PhysicalOffset, PreparedAt: r.PreparedTransactionOffset,
		BornTimestamp: r.BornTimestamp, StoreTimestamp: r.StoreTimestamp,
		BornHost: r.BornHost.String(), StoreHost: r.StoreHost.String(), Body: string(r.Body), Properties: string(r.Properties), Key: key,
	}
}

// tagsCode reads what the queue unit of a message holds besides its place.
func tagsCode(ctx context.Context, s *rocketstore.Store, m *stored) (code int64, err error) {
	got, err := s.Get(ctx, rocketstore.GetRequest{
		Topic: m.Topic, QueueID: m.QueueID, Offset: m.QueueOffset, Max: 1,
		Filter: func(tagsCode int64) bool {
			code = tagsCode
			return true
		},
	})
	got.Release()
	return code, err
}
