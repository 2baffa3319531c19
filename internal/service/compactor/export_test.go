package compactor

// SetGarbage sets [Options].Garbage. Call it before the first topic is compacted.
func (s *Service) SetGarbage(bytes int64) { s.opts.Garbage = bytes }
