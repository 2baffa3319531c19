package meta

import (
	"strings"

	"github.com/rocketstore/rocketstore/config"
)

type modesOfTopic = config.Map[string, config.RequestMode]

// Modes is config/messageRequestMode.json in memory. The file exists only once a mode has been set.
type Modes struct{ table[modesOfTopic] }

// NewModes returns an empty table.
func NewModes() *Modes {
	file := &config.RequestModes{}
	return &Modes{table[modesOfTopic]{file: file, header: &config.Header{}, entries: &file.Table}} // the file has no version
}

// Get returns the mode that an administrator has set.
func (m *Modes) Get(topic, group string) (config.RequestMode, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if groups, ok := m.entries.Get(topic); ok {
		return groups.Get(group)
	}
	return config.RequestMode{}, false
}

// Set sets a mode and saves the file.
func (m *Modes) Set(topic, group string, mode config.RequestMode) error {
	_, err := m.update(func() bool {
		m.addMissing(strings.Clone(topic), new(modesOfTopic))
		groups, _ := m.entries.Get(topic)
		groups.Set(strings.Clone(group), mode)
		return true
	})
	return err
}

// Text returns the content of the file.
func (m *Modes) Text() ([]byte, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return config.Text(m.file)
}

// Follow gives a follower the modes that its member has applied.
func (m *Modes) Follow(textOf func(file string) []byte) error {
	return follow[config.RequestModes](&m.table, textOf)
}
