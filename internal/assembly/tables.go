package assembly

import (
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
)

// SaveTable is rocketstore.Store.SaveTable.
func (s *Store) SaveTable(t config.Table) error {
	if err := s.CheckOpenForWriting(); err != nil {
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
		return s.writeTable(t)
	}
	// After a kill, RocketMQ copies only the messages after the checkpoint. The next checkpoint waits for our own copies.
	if s.compactor.Begins(topics) {
		resume, err := s.checkpoints.suspend()
		defer resume()
		if err != nil {
			return err
		}
	}
	if err := s.writeTable(t); err != nil {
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
	if err := s.loadTable(topics); err != nil || !edit(topics) {
		return err
	}
	return s.saveTable(topics)
}

// loadTable fills an empty table with what was last saved.
func (s *Store) loadTable(t config.Table) error {
	if s.Mode().isMember() {
		return s.member.LoadTable(t)
	}
	_, err := config.Load(s.fsys, t)
	return err
}

// writeTable replaces a file of config/.
func (s *Store) writeTable(t config.Table) error {
	if s.Mode().isMember() {
		return s.member.SaveTable(t)
	}
	return s.saveState(func() error { return config.SaveChanges(s.fsys, t) })
}

// sharesTables reports whether others than the store may write the tables of config/.
func (s *Store) sharesTables() bool { return s.Mode().isMember() || len(s.opts.Tables) > 0 }
