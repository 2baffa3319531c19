package jobs

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// source is the store as package pops reads it. Release it after the last record.
type source struct {
	records *reader.Source
	*shared
}

func (s *shared) Source() source { return source{s.Store.Reader().Source(), s} }

func (s source) Release() { s.records.Release() }

func (s source) Bounds(topic string, id int32) (first, end int64) {
	return s.Store.Held(s.Store.Reader().Queue(topic, id))
}

func (s source) SkipGap(topic string, id int32, at int64) int64 {
	return s.records.SkipGap(topic, id, at)
}

// Record does not call a record damaged while the broker group may still repair it.
func (s source) Record(topic string, id int32, at int64) (*commitlog.Record, error) {
	r, err := s.records.Record(topic, id, at)
	if errors.Is(err, reader.ErrNotMended) {
		err = fmt.Errorf("%w: topic %s, queue offset %d", reader.ErrNotMended, topic, at)
	}
	return r, err
}

func (s source) Unit(topic string, id int32, at int64) (consumequeue.Unit, error) {
	return s.unitAt(s.Store.Reader().Queue(topic, id), at)
}

func (s source) AppendFillers(fillers []int64, name names.Queue, from, to int64) []int64 {
	q := s.Store.Reader().Queue(name.Topic, name.ID)
	if q == nil {
		return fillers
	}
	first, _ := q.Bounds() // an archive may have the messages before it
	var units [256]consumequeue.Unit
	for at := max(from, first); at < to; {
		n, _ := q.Read(at, units[:min(int64(len(units)), to-at)]) // a consumer meets the error again
		if n == 0 {
			break
		}
		for _, u := range units[:n] {
			if u.IsFiller() {
				fillers = append(fillers, at)
			}
			at++
		}
	}
	return fillers
}

func (s source) NextOffset(topic string, id int32) int64 { return s.Store.NextOffset(topic, id) }

func (s source) ReviveQueues() (all []names.Queue) {
	for topic := range s.Store.Topics(names.RevivePrefix) {
		for q := range s.Store.Reader().Queues(topic) {
			all = append(all, names.Queue{Topic: topic, ID: q.ID()})
		}
	}
	return all
}

func (s source) Offset(topic, group string, id int32) (int64, bool) {
	return s.Store.Progress().Offset(topic, group, id)
}

func (s source) Floor(topic string, id int32) int64 {
	return s.Removals.Floor(s.Store.Reader().Queue(topic, id))
}

func (s source) DeletedAt(topic string) int64 { return s.Removals.DeletedAt(topic) }

func (s source) QueueIDs(topic string) (ids []int32) {
	for q := range s.Store.Reader().Queues(topic) {
		ids = append(ids, q.ID())
	}
	slices.Sort(ids)
	return ids
}

func (s source) OffsetTopics(group string) []string { return s.Store.Progress().Topics(group) }

func (s source) Delay(level int) progress.Delay { return s.Store.Progress().Delay(level) }

func (s source) RecordAt(physical int64) *commitlog.Record {
	r, v, err := s.Store.Reader().Find(physical)
	defer v.Release()
	if err != nil {
		return nil
	}
	r.Topic, r.Body, r.Properties = slices.Clone(r.Topic), nil, nil
	return &r
}
