package rocketstore

import "maps"

// ConsumerGroups returns the sorted groups that have stored offsets for a topic.
func (s *Store) ConsumerGroups(topic string) []string {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	return s.progress.offsets.Groups(topic)
}

// ConsumedTopics returns the sorted topics for which a group has stored offsets.
func (s *Store) ConsumedTopics(group string) []string {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	return s.progress.offsets.Topics(group)
}

// GroupOffsets returns a copy of a group's stored offsets in a topic, by queue id.
func (s *Store) GroupOffsets(topic, group string) map[int32]int64 {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	offsets, ok := s.progress.offsets.Table.Get(topic + "@" + group)
	if !ok {
		return nil
	}
	return maps.Collect(offsets.All())
}
