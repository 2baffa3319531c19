package halves

import (
	"github.com/google/btree"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/sys/ordered"
	"github.com/rocketstore/rocketstore/message"
)

// Set holds the open half messages. Add a half message before the records that end it; beyond that, the order does not matter.
type Set struct {
	open    ordered.Set[*Half]
	byKey   map[string]*Half
	byAt    map[int64]*Half // by physical offset
	byFirst map[int64]*Half
}

// NewSet returns an empty set.
func NewSet() *Set {
	const degree = 32
	return &Set{
		open:  btree.NewG(degree, func(a, b *Half) bool { return a.Number < b.Number }),
		byKey: map[string]*Half{}, byAt: map[int64]*Half{}, byFirst: map[int64]*Half{},
	}
}

// Add inserts a half message instead of its older copy, and returns that copy or nil.
func (s *Set) Add(h *Half) (older *Half) {
	if older = s.byKey[h.Key]; older != nil {
		if older.Number > h.Number {
			return nil
		}
		s.Remove(older)
	}
	s.open.ReplaceOrInsert(h)
	s.byKey[h.Key], s.byAt[h.PhysicalOffset] = h, h
	if h.First >= 0 {
		s.byFirst[h.First] = h
	}
	return older
}

// Remove deletes a half message of the set.
func (s *Set) Remove(h *Half) {
	s.open.Delete(h)
	delete(s.byAt, h.PhysicalOffset)
	if s.byKey[h.Key] == h {
		delete(s.byKey, h.Key)
	}
	if s.byFirst[h.First] == h {
		delete(s.byFirst, h.First)
	}
}

// End removes what the op message at the physical offset op ends by naming a number, and returns the highest number affected.
// An op message never ends a later half message.
func (s *Set) End(number, op int64) (greatest int64) {
	if h := s.Get(number); h != nil && h.PhysicalOffset < op {
		s.Remove(h)
	}
	if h, ok := s.byFirst[number]; ok && h.PhysicalOffset < op {
		s.Remove(h)
		return max(number, h.Number)
	}
	return number
}

// OutcomeOf returns the open half message that a record commits or gives up, or nil.
func (s *Set) OutcomeOf(r *commitlog.Record) *Half {
	if len(s.byAt) == 0 || !IsOutcome(r) {
		return nil
	}
	key := KeyOfOutcome(r)
	// An import or a conversion may have moved the records, so a physical offset alone proves nothing.
	for _, h := range [...]*Half{s.byAt[r.PreparedTransactionOffset], s.byKey[key]} {
		if h == nil || !h.mayLeadTo(r) {
			continue
		}
		if !h.HasUniqueKey() || h.Key == key {
			return h
		}
	}
	if key[0] != 0 && r.SysFlag.Transaction() == message.FlagRollback {
		for h := s.From(0); h != nil; h = s.From(h.Number + 1) {
			if h.IsRolledBackBy(r, key) {
				return h
			}
		}
	}
	return nil
}

// Get returns the open half message with a number, or nil.
func (s *Set) Get(number int64) *Half {
	h, _ := s.open.Get(&Half{Number: number})
	return h
}

// Find returns the open copy of a half message's transaction, or nil.
func (s *Set) Find(named *Half) *Half {
	if h, ok := s.byAt[named.PhysicalOffset]; ok {
		return h
	}
	if h, ok := s.byKey[named.Key]; ok && h.Number > named.Number {
		return h
	}
	return nil
}

// CopyOf returns the open copy that names a half message as its original, or nil.
func (s *Set) CopyOf(number int64) *Half { return s.byFirst[number] }

// From returns the first open half message at or after a number, or nil.
func (s *Set) From(number int64) (h *Half) {
	s.open.AscendGreaterOrEqual(&Half{Number: number}, func(found *Half) bool {
		h = found
		return false
	})
	return h
}

// Last returns the open half message with the highest number, or nil.
func (s *Set) Last() *Half {
	h, _ := s.open.Max()
	return h
}

// Progress holds the queue offsets up to which the half topic and the op topic are finished.
//
// It passes a half message once that has a later copy or an op message. So if either topic has lost messages, or ends before the
// progress, an opening starts again at the first messages of both.
type Progress struct{ Half, Op int64 }

// Fold takes in the next record of the log. Outcomes count from the physical offset unsettled on; earlier ones have their op messages.
func (s *Set) Fold(r *commitlog.Record, saved Progress, unsettled int64) {
	if Is(r) && r.QueueOffset >= saved.Half {
		s.Add(new(Of(r)))
		return
	}
	if r.QueueOffset >= saved.Op {
		for number := range Ended(r) {
			s.End(number, r.PhysicalOffset)
		}
	}
	if r.PhysicalOffset >= unsettled {
		if h := s.OutcomeOf(r); h != nil {
			s.Remove(h)
		}
	}
}
