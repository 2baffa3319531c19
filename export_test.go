package rocketstore

// DropAhead removes the log file that was made ahead.
func (s *Store) DropAhead() (bool, error) { return s.log.Queue().DropAhead() }
