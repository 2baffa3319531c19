package txstate

// SetEnd ends the table at a number without writing the records before it, so that files of the real size stay sparse.
func (t *Table) SetEnd(number int64) error { return t.files.SetEnd(number * RecordSize) }

// Valid reports whether a record may have the state.
func (s State) Valid() bool { return s.valid() }

// Begin sets the number of the first record of an empty table, as its first Append does.
func (t *Table) Begin(number int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.begin(number)
}

// FindEnd searches the files for the number after the last record.
func (t *Table) FindEnd(thorough bool) (int64, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.files.FindEnd(thorough)
}

// Len returns the size of the set of open transactions, once all records are read.
func (t *Table) Len() (int, error) {
	err := t.loadAll()
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.set.numbers.Len(), err
}
