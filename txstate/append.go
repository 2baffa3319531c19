package txstate

import "fmt"

// fillBlock is how many bytes of filler are written at a time: whole records.
const fillBlock = 4096 * RecordSize

// maxFill is how many empty slots one Append may fill before its record, so that an impossible number does not fill the disk. The
// limit applies neither to Fill nor to the slots of a first file before its first record.
const maxFill = 2_000_000

// begin sets the number of the first record of an empty table. The first file is the one that holds the number; the slots before
// the number are filled when the first record comes. If the table has records, begin returns an error. The caller holds mu.
func (t *Table) begin(number int64) error {
	if number < 0 || number > maxNumber {
		return notFound(number)
	}
	if !t.empty() {
		return fmt.Errorf("begin at transaction record %d: the table has records %d to %d", number, t.first(), t.next()-1)
	}
	perFile := t.files.SegmentSize() / RecordSize
	if start := number / perFile * t.files.SegmentSize(); t.files.Written() != start {
		err := t.files.TruncateAfter(0) // a file without a record
		if err == nil {
			err = t.files.Begin(start)
		}
		if err != nil {
			return fmt.Errorf("begin at transaction record %d: %w", number, err)
		}
	}
	t.begun = number
	t.set.reset(number, number)
	return nil
}

// Append writes a record at its number, which the prepared message stores as its queue offset.
//
// At Next the record is appended. Below Next the table must have the same record already, in the same or a later state; otherwise
// Append writes nothing and returns a [*MismatchError]. Above Next it first fills the slots between with the [Filler] of the record
// before them, or of r if there is none; if more than 2 000 000 slots are empty, the error is [ErrGap]. An empty table begins
// with the file that holds the number.
//
// If the file of the number was deleted, the error is [ErrNotFound]. If a new file cannot be created, the table stays as it was,
// apart from slots that were filled.
func (t *Table) Append(number int64, r Record) error {
	if err := r.check(); err != nil {
		return fmt.Errorf("append transaction record %d: %w", number, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if number < 0 || number > maxNumber {
		return notFound(number)
	}
	if !t.empty() && number < t.next() {
		return t.confirm(number, r)
	}
	if t.empty() && number != t.begun {
		if err := t.begin(number); err != nil {
			return err
		}
	}
	if t.files.Written() != number*RecordSize {
		if err := t.fillGap(number, r); err != nil {
			return err
		}
	}
	return t.put(number, r)
}

// put appends a record at the end.
func (t *Table) put(number int64, r Record) error {
	if _, err := t.files.Append(r.AppendTo(t.scratch[:0])); err != nil {
		return fmt.Errorf("append transaction record %d: %w", number, err)
	}
	if r.State == Prepared {
		t.set.add(number, r.CommitOffset)
	}
	return nil
}

// confirm returns an error if the record at a number is not r. A prepared record may have been resolved since.
func (t *Table) confirm(number int64, r Record) error {
	have, err := t.read(number)
	if err != nil {
		return err
	}
	same := have
	if r.State == Prepared {
		same.State = Prepared
	}
	if same != r {
		return &MismatchError{Number: number, have: have, want: r}
	}
	return nil
}

// fillGap fills the slots from the end up to number, where r will be written.
func (t *Table) fillGap(number int64, r Record) error {
	near, next := r, t.files.Written()/RecordSize
	if !t.empty() {
		if missing := number - next; missing > maxFill {
			return fmt.Errorf("append transaction record %d: %w: %d of them", number, ErrGap, missing)
		}
		if last, err := t.read(next - 1); err == nil {
			near = last
		}
	}
	return t.fill(number, Filler(near))
}

// Fill fills the slots from Next up to number with one record, which must not be prepared. Existing records stay as they are. An
// empty table begins with the file that holds the number.
func (t *Table) Fill(number int64, filler Record) error {
	if err := filler.check(); err != nil {
		return fmt.Errorf("fill transaction records: %w", err)
	}
	if filler.State == Prepared {
		return fmt.Errorf("fill transaction records: %w: a filler is not %v", errState, Prepared)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.empty() && number != t.begun {
		if err := t.begin(number); err != nil {
			return err
		}
	}
	if number > maxNumber {
		return notFound(number)
	}
	return t.fill(number, filler)
}

// fill is Fill for a caller that holds mu.
func (t *Table) fill(number int64, filler Record) error {
	at, end := t.files.Written(), number*RecordSize
	if at >= end {
		return nil
	}
	var block []byte
	for range min(fillBlock, end-at) / RecordSize {
		block = filler.AppendTo(block)
	}
	for at < end {
		inFile := t.files.SegmentSize() - at%t.files.SegmentSize()
		n := min(int64(len(block)), end-at, inFile)
		if _, err := t.files.Append(block[:n]); err != nil {
			return fmt.Errorf("fill transaction record %d: %w", at/RecordSize, err)
		}
		at += n
	}
	return nil
}

// Update resolves a prepared record: it writes the 4 bytes of the state if the record belongs to the message and the group. The
// first decision wins: if the record is resolved already, Update leaves it as it is and returns true, even if to differs. Errors:
// [ErrNotFound], [ErrOtherMessage], [ErrOtherGroup], a [*mappedfile.CorruptError].
func (t *Table) Update(number, commitOffset int64, groupHash int32, to State) (resolved bool, err error) {
	if to != Committed && to != RolledBack {
		return false, fmt.Errorf("resolve transaction record %d: %w: %v", number, errState, to)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	r, err := t.read(number)
	switch {
	case err != nil:
		return false, err
	case r.CommitOffset != commitOffset:
		return false, fmt.Errorf("transaction record %d: %w: commit log offset %d, want %d", number, ErrOtherMessage,
			r.CommitOffset, commitOffset)
	case r.GroupHash != groupHash:
		return false, fmt.Errorf("transaction record %d: %w: hash %d, want %d", number, ErrOtherGroup, r.GroupHash, groupHash)
	case r.State != Prepared:
		return true, nil
	}
	b := Record{State: to}.AppendTo(t.scratch[:0])
	if err := t.files.WriteAt(b[statePos:], number*RecordSize+statePos); err != nil {
		return false, fmt.Errorf("resolve transaction record %d: %w", number, err)
	}
	t.set.remove(number, commitOffset)
	return false, nil
}
