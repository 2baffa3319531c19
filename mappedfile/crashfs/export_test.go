package crashfs

// Count returns the number of possible states, up to most.
func (s *Snapshot) Count(most int) int { return s.count(most) }
