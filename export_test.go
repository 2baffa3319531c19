package rocketstore

// DropAhead removes the preallocated segment.
func (s *Store) DropAhead() (bool, error) { return s.log.Queue().DropAhead() }
