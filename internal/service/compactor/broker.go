package compactor

import (
	"slices"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Editor is the type of [Options].EditTopics.
type Editor = func(edit func(*config.Topics) bool) error

// EditWith replaces [Options].EditTopics until undo is called. A broker keeps the table in memory, and would overwrite other edits.
func (s *Service) EditWith(e Editor) (undo func()) {
	s.editor.Store(&e)
	return func() { s.editor.CompareAndSwap(&e, nil) }
}

// editTopics changes the table of topics. It first enters the compacted topics that the table lacks.
func (s *Service) editTopics(edit func(*config.Topics) bool) error {
	editor := s.opts.EditTopics
	if e := s.editor.Load(); e != nil {
		editor = *e
	}
	return editor(func(table *config.Topics) bool {
		s.EnterMissing(table)
		return edit(table)
	})
}

// Topics returns the compacted topics, sorted.
func (s *Service) Topics() []string { return slices.Sorted(s.store.Encoder().Compacted.All()) }

// EnterMissing enters the compacted topics that a table lacks, and returns the changed ones. A broker's numbers of queues stay.
func (s *Service) EnterMissing(table *config.Topics) []string {
	return slices.DeleteFunc(s.Topics(), func(topic string) bool {
		t, ok := table.Table.Get(topic)
		if ok && compactlog.IsCompacted(t) && !names.PartialTable(table.Table.Get) {
			return true
		}
		changed := s.enter(table, topic)
		return !changed
	})
}

// Copied returns the queue offset after the last message in the compaction log of a queue.
func (s *Service) Copied(topic string, id int32) int64 {
	if q := s.store.Reader().Queue(topic, id); q != nil {
		return s.queueOf(q).copied()
	}
	return 0
}

// Original returns the physical offset of a message of any topic, and reports whether the commit log still has it.
func (s *Service) Original(topic string, id int32, queueOffset int64) (physical int64, ok bool) {
	q := s.store.Reader().Queue(topic, id)
	if first, end := s.opts.Bounds(q); queueOffset < first || queueOffset >= end {
		return 0, false
	}
	u, err := q.Get(queueOffset)
	return u.PhysicalOffset, err == nil && !u.IsFiller()
}
