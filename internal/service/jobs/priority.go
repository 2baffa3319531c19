package jobs

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

const (
	// PriorityType is the message.type of a topic whose queues are levels of priority.
	PriorityType = "PRIORITY"
	// FactorAttribute holds the Priority.Factor of a group.
	FactorAttribute = "priority.factor"
	// Always is the default factor.
	Always = 100
)

// Priority says how often a request empties the highest queue first. The zero value, and an ordered group, read the queues in turn.
type Priority struct {
	Factor       int32 // percentage of the group's answers that go by priority
	RetriesFirst int32 // percentage of its answers that go by priority and begin with the retries; otherwise those come last
	ZeroFirst    bool  // queue 0 is the highest
}

// ParseFactor reads a value of FactorAttribute. It returns Always for an invalid one.
func ParseFactor(text string) (factor int32, ok bool) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 || n > Always {
		return Always, false
	}
	return int32(n), true
}

// FactorOf returns the factor of a group, which may be nil.
func FactorOf(g *config.Group) int32 {
	if g != nil {
		if text, ok := g.Attributes.Get(FactorAttribute); ok {
			factor, _ := ParseFactor(text)
			return factor
		}
	}
	return Always
}

// ListedPriority returns the priority that the tables give to a group. With anyType, the topic need not have PriorityType.
func (s *Service) ListedPriority(topic, group string, anyType bool) Priority {
	kind, err := s.Tables.TypeOf(topic)
	s.Complain(err)
	if !anyType && kind != PriorityType {
		return Priority{}
	}
	listed, err := s.Tables.GroupOf(group)
	s.Complain(err)
	return Priority{Factor: FactorOf(listed)}
}

// nextLot steps through 0 to 99, so that any percentage is met exactly in 100 answers, and is spread evenly over them.
func nextLot(lot int32) int32 { return (lot + 61) % Always }

// collectByPriority empties each queue before it looks at the next lower one.
func (r *round) collectByPriority() {
	if len(r.ranked) != len(r.Queues) {
		r.ranked = slices.Clone(r.Queues)
		slices.SortStableFunc(r.ranked, func(a, b *board.Queue) int { return cmp.Compare(b.ID, a.ID) })
	}
	first := r.lot < r.Priority.RetriesFirst
	for _, retries := range [...]bool{first, !first} {
		for i, gq := range r.ranked {
			if r.Priority.ZeroFirst {
				gq = r.ranked[len(r.ranked)-1-i]
			}
			if r.full() {
				return
			}
			if retries == (gq.From != pops.FromTopic) && gq.Active && r.reads(gq) {
				r.takeFrom(gq)
			}
		}
	}
}
