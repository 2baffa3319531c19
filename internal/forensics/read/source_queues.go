package read

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// QueuesOf lists the queues of the topics that have a prefix, in no order. It includes those that only a scan has found.
func (s *Source) QueuesOf(prefix string) (all []names.Queue, err error) {
	err = s.Prepare(context.Background())
	if s.tail != nil {
		for topic, queues := range s.tail.queues {
			for _, q := range queues {
				if strings.HasPrefix(topic, prefix) {
					all = append(all, q.name)
				}
			}
		}
	}
	list, _ := s.dir.Kept() // opening a queue reports it
	for q := range list.Queues {
		if strings.HasPrefix(q.Topic, prefix) && !slices.Contains(all, q) {
			all = append(all, q)
		}
	}
	if s.logOnly || err != nil {
		return all, err
	}
	topics, err := s.dir.Topics()
	for _, topic := range topics {
		if !strings.HasPrefix(topic, prefix) {
			continue
		}
		found, failure := s.dir.QueueFiles(QueueFilter{Topic: topic})
		err = errors.Join(err, failure)
		for _, files := range found {
			if q := (names.Queue{Topic: topic, ID: files.QueueID}); !slices.Contains(all, q) {
				all = append(all, q)
			}
		}
	}
	return all, err
}

// NextOffset returns the queue offset that the next message will get.
func (s *Source) NextOffset(topic string, id int32) int64 {
	return max(s.queue(topic, id).end, s.ends().Next(topic, id))
}

// ScannedIDs returns the ids of those queues of a topic that the scan has found, or that have kept messages. They may lack files.
func (s *Source) ScannedIDs(topic string) (ids []int32) {
	s.scanTopicOnce(topic)
	if s.tail != nil {
		ids = slices.Collect(maps.Keys(s.tail.queues[topic]))
	}
	list, _ := s.dir.Kept() // opening a queue reports it
	for q := range list.Queues {
		if q.Topic == topic && !slices.Contains(ids, q.ID) {
			ids = append(ids, q.ID)
		}
	}
	return ids
}
