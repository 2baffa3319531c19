package rocketstore

import (
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
)

// SaveTable writes one of [Options.Tables] if it has changed. No other goroutine may change or save that table meanwhile.
// A table of topics decides from then on which topics are compacted, and one of groups which groups are paused.
func (s *Store) SaveTable(t config.Table) error {
	if err := s.checkOpenForWriting(); err != nil {
		return err
	}
	return s.saveTable(t)
}

func (s *Store) saveTable(t config.Table) error {
	defer s.groups.Reload(t.File())
	topics, _ := t.(*config.Topics)
	if frozen, ok := t.(interface{ Attributes() *config.Topics }); ok {
		topics = frozen.Attributes()
	}
	if topics == nil {
		return s.role.saveTable(t)
	}
	// After a kill, RocketMQ copies only the messages after the checkpoint. The next checkpoint waits for our own copies.
	if s.compactor.Begins(topics) {
		resume, err := s.checkpoints.suspend()
		defer resume()
		if err != nil {
			return err
		}
	}
	if err := s.role.saveTable(t); err != nil {
		return err
	}
	return s.compactor.Follow(topics)
}

// editTopics lets edit change config/topics.json, unless the program keeps that table.
func (s *Store) editTopics(edit func(*config.Topics) bool) error {
	topics := &config.Topics{Line: s.dialect.Name}
	if slices.ContainsFunc(s.opts.Tables, func(t config.Table) bool { return t.File() == topics.File() }) {
		return compactor.ErrTableOwned
	}
	s.topicTable.Lock()
	defer s.topicTable.Unlock()
	if err := s.role.loadTable(topics); err != nil || !edit(topics) {
		return err
	}
	return s.saveTable(topics)
}
