package redolog

// SetEnd ends the log at an index without writing the units before it, so that files of the real size stay sparse.
func (l *Log) SetEnd(index int64) error { return l.files.SetEnd(index * UnitSize) }

// FindEnd searches the files for the index after the last unit.
func (l *Log) FindEnd(thorough bool) (int64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.files.FindEnd(thorough)
}

// Get reads the unit at an index.
func (l *Log) Get(index int64) (Unit, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.read(index)
}
