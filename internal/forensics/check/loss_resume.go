package check

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// tallyState is the saved state of a tally. The destroyed messages are counted after the scan of the log, and need none.
type tallyState struct {
	Queues     []queueTallyState `json:"queues,omitempty"`
	NotIndexed map[string]int64  `json:"notIndexed,omitempty"`
	Suspects   []suspect         `json:"suspects,omitempty"`
	Overflow   bool              `json:"overflow,omitempty"`
}

type queueTallyState struct {
	Topic     string     `json:"topic"`
	Queue     int32      `json:"queue"`
	NotQueued [][2]int64 `json:"notQueued,omitempty"`
	Lagging   [][2]int64 `json:"lagging,omitempty"`
}

func (t *tally) save() tallyState {
	s := tallyState{NotIndexed: maps.Clone(t.notIndexed), Suspects: slices.Clone(t.suspects), Overflow: t.overflow}
	for q, part := range t.queues {
		s.Queues = append(s.Queues, queueTallyState{q.Topic, q.ID, part.notQueued.pairs(), part.lagging.pairs()})
		s.Overflow = s.Overflow || part.notQueued.full || part.lagging.full
	}
	return s
}

func (t *tally) load(s *tallyState) {
	maps.Copy(t.notIndexed, s.NotIndexed)
	t.suspects, t.overflow = slices.Clone(s.Suspects), s.Overflow
	for _, q := range s.Queues {
		part := t.of(names.Queue{Topic: q.Topic, ID: q.Queue})
		part.notQueued, part.lagging = runsOf(q.NotQueued), runsOf(q.Lagging)
	}
}
