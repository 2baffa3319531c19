package meta

import (
	"strings"

	"github.com/rocketstore/rocketstore/config"
)

type modesOfTopic = config.Map[string, config.RequestMode]

// Modes is config/messageRequestMode.json in memory. The file exists only once a mode has been set.
type Modes struct {
	table[config.RequestModes, modesOfTopic]
}

// NewModes returns an empty table.
func NewModes() *Modes {
	file := &config.RequestModes{}
	return &Modes{table[config.RequestModes, modesOfTopic]{file: file, header: &config.Header{}, entries: &file.Table}} // the file has no version
}

// Get returns the mode that an administrator has set.
func (m *Modes) Get(topic, group string) (mode config.RequestMode, set bool) {
	m.ReadEntry(topic, func(groups *modesOfTopic) { mode, set = groups.Get(group) })
	return mode, set
}

// Set sets a mode and saves the file.
func (m *Modes) Set(topic, group string, mode config.RequestMode) error {
	return m.Edit(func(*config.RequestModes) bool {
		m.addMissing(strings.Clone(topic), new(modesOfTopic))
		groups, _ := m.entries.Get(topic)
		groups.Set(strings.Clone(group), mode)
		return true
	})
}

// Text returns the content of the file.
func (m *Modes) Text() ([]byte, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return config.Text(m.file)
}
