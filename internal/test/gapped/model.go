package gapped

import (
	"math"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/message"
)

// Model reads a store by the rules of RocketMQ 5.3.3. It knows nothing about fillers.
type Model struct {
	store            *Store
	logStart, logEnd int64
	segments         map[int64]bool // by their start
	records          map[int64]record
}

type record struct {
	size int32
	body string
}

// Garbage is what the model returns for bytes that are not a whole record. A client drops them and the rest of their pull.
const Garbage = "garbage"

// Model reads the log of the store as it is now.
func (s *Store) Model() *Model {
	m := &Model{store: s, segments: make(map[int64]bool), records: make(map[int64]record)}
	segments, _, err := s.Inspect().Segments(func(finding.Finding) {})
	require.NoError(s.tb, err)
	for _, seg := range segments {
		m.segments[seg.Start] = true
	}
	m.logStart = segments[0].Start
	for r, err := range s.Inspect().Log(s.tb.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(s.tb, err)
		m.records[r.PhysicalOffset] = record{r.Size, string(r.Body)}
		m.logEnd = r.PhysicalOffset + int64(r.Size)
	}
	return m
}

// Body returns the body of the record at a physical offset.
func (m *Model) Body(physical int64) string { return m.records[physical].body }

// units returns the units of a topic's queue from its minimum on. Java: ConsumeQueue.correctMinOffset.
func (m *Model) units(topic string) []read.QueueUnit {
	units := m.store.units(topic)
	low, high := 0, len(units)-1
	if high < 0 || units[high].PhysicalOffset < m.logStart {
		return nil
	}
	for units[0].PhysicalOffset < m.logStart && high-low > 1 {
		switch mid := (low + high) / 2; {
		case units[mid].PhysicalOffset > m.logStart:
			high = mid
		case units[mid].PhysicalOffset == m.logStart:
			low, high = mid, mid
		default:
			low = mid
		}
	}
	return units[low+slices.IndexFunc(units[low:], func(u read.QueueUnit) bool { return u.PhysicalOffset >= m.logStart }):]
}

// read returns the body that a unit leads to, and false if RocketMQ cannot read there.
func (m *Model) read(u read.QueueUnit) (string, bool) {
	inSegment := u.PhysicalOffset % SegmentSize
	if !m.segments[u.PhysicalOffset-inSegment] || inSegment+int64(u.Size) > SegmentSize || u.End() > m.logEnd {
		return "", false
	}
	if r := m.records[u.PhysicalOffset]; r.size == u.Size {
		return r.body, true
	}
	return Garbage, true
}

// Pull returns the bodies that a new group gets from a topic. An empty tag selects all. After a unit that it cannot read,
// RocketMQ passes over the units that point into the same segment. Java: DefaultMessageStore.getMessage.
func (m *Model) Pull(topic, tag string) (bodies []string) {
	skipBefore := int64(math.MinInt64)
	for _, u := range m.units(topic) {
		if u.PhysicalOffset < skipBefore || tag != "" && int32(u.TagsCode) != message.HashMore(0, []byte(tag)) {
			continue
		}
		if body, ok := m.read(u); ok {
			bodies = append(bodies, body)
		} else {
			skipBefore = u.PhysicalOffset - u.PhysicalOffset%SegmentSize + SegmentSize
		}
	}
	return bodies
}

// Dispatches reports whether RocketMQ queues new messages. It starts to do so where the last unit of any queue ends.
func (m *Model) Dispatches() bool {
	ends := make(map[string]int64)
	for _, u := range m.store.units("") {
		ends[u.Topic] = u.End()
	}
	for _, end := range ends {
		if end > m.logEnd {
			return false
		}
	}
	return true
}

// Next returns the queue offset that RocketMQ gives to the next message of a topic.
func (m *Model) Next(topic string) int64 {
	units := m.units(topic)
	if len(units) == 0 {
		return 0
	}
	return units[len(units)-1].Index + 1
}

// Bodies returns the bodies of messages.
func Bodies(messages []Message) (bodies []string) {
	for _, m := range messages {
		bodies = append(bodies, m.Body)
	}
	return bodies
}
