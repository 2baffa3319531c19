package check

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// checkChain verifies that an entry links to the previous entry of its slot. Hash is the entry's expected key hash.
func (c *indexChecker) checkChain(i *indexItem, hash int32) {
	f := i.file
	if f.newest == nil {
		return
	}
	slot := i.slot
	if hash != i.KeyHash {
		slot = index.Slot(hash, f.shape.Slots)
	}
	if i.Previous != f.newest[slot] {
		c.out.report(finding.Finding{
			Kind: finding.BadIndex, Severity: finding.Error, File: f.name, Offset: f.pos(i.number) + 16,
			Expected: fmt.Sprintf("entry %d", f.newest[slot]), Found: fmt.Sprintf("entry %d", i.Previous),
			Text: fmt.Sprintf("entry %d does not link to the previous entry of slot %d", i.number, slot),
		})
	}
	if f.newest[slot] == 0 {
		f.used++
	}
	f.newest[slot] = i.number
}

// unmatched handles an entry that matched no record, or the end mark of a file.
func (c *indexChecker) unmatched(i indexItem) error {
	if i.number == 0 {
		return c.finishFile(i.file)
	}
	if i.Entry == (index.Entry{}) {
		if more, err := c.countsZeros(&i); more || err != nil {
			return err
		}
	}
	c.checkChain(&i, i.KeyHash)
	i.file.lastOff = -1
	return c.checkStray(i)
}

// countsZeros reports whether a zero entry belongs to an unwritten tail that the header counts. The tail gets one
// finding.
func (c *indexChecker) countsZeros(i *indexItem) (bool, error) {
	x := i.file
	if x.zeros > 0 {
		return true, nil
	}
	f, err := c.dir.Open(x.name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	end := min(f.Size, x.pos(x.header.Keys()+1))
	at, err := f.NextByte(x.pos(i.number), end)
	if err != nil || at < end {
		return false, err
	}
	x.zeros = i.number
	c.out.report(finding.Finding{
		Kind: finding.WrongHeader, Severity: finding.Error, File: x.name, Offset: 36, Expected: fmt.Sprintf("index count %d", i.number),
		Found: fmt.Sprintf("index count %d", x.header.IndexCount), Text: fmt.Sprintf("the entries from %d on are zero, but the header counts %d", i.number, x.header.Keys()),
	})
	return true, nil
}

// checkStray reports what is wrong with an entry that matched no record.
func (c *indexChecker) checkStray(i indexItem) error {
	at := i.PhysicalOffset
	if c.log.postpone(at, func() error { return c.checkStray(i) }) {
		return nil
	}
	f := finding.Finding{
		Kind: finding.WrongEntry, Severity: finding.Error, File: i.file.name, Offset: i.file.pos(i.number),
		Found: fmt.Sprintf("record at %d, %s", at, hashText(i.KeyHash)),
	}
	rec, err := c.log.recordAt(at)
	switch {
	case err != nil, at >= 0 && at < c.log.stats.LogStart:
		return err
	case rec != nil && c.hasKeyHash(&read.LogRecord{Record: *rec}, i.KeyHash):
		return nil
	case rec != nil:
		f.Text = fmt.Sprintf("entry %d points to the record at %d, which has no such key", i.number, at)
	case c.log.inDamage(at):
		f.Severity, f.Text = finding.Info, fmt.Sprintf("entry %d points to %d, where the log is damaged", i.number, at)
	case at >= c.log.stats.LogEnd:
		f.Kind, f.Severity = finding.EntryBeyond, finding.Warning
		f.Text = fmt.Sprintf("entry %d points to %d, but the log ends at %d", i.number, at, c.log.stats.LogEnd)
	default:
		f.Text = fmt.Sprintf("entry %d points to %d, where no record starts", i.number, at)
	}
	c.out.report(f)
	return nil
}

// finishFile compares the slots and the header of a file with its entries.
func (c *indexChecker) finishFile(x *checkedIndexFile) error {
	if x.header == (index.Header{}) {
		return c.checkZeroHeader(x.name)
	}
	if x.shape.Slots == 0 {
		return nil
	}
	f, err := c.dir.Open(x.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // removed meanwhile
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if err := c.checkSlots(x, f); err != nil {
		return err
	}
	return c.checkHeader(x, f)
}

// checkSlots compares the slots with the newest entry of each chain.
func (c *indexChecker) checkSlots(x *checkedIndexFile, f *storefs.File) error {
	if x.newest == nil {
		return nil
	}
	dump, err := index.ScanFile(x.name, f, f.Size, x.shape.Slots)
	if err != nil {
		return err
	}
	wrong := func(slot, have int32) {
		c.out.report(finding.Finding{
			Kind: finding.BadIndex, Severity: finding.Error, File: x.name, Offset: index.HeaderSize + int64(slot)*index.SlotSize,
			Expected: fmt.Sprintf("entry %d", x.newest[slot]), Found: fmt.Sprintf("entry %d", have),
			Text: fmt.Sprintf("slot %d does not begin with the newest entry of its chain", slot),
		})
	}
	next := int32(0)
	for v, err := range dump.Slots() {
		if _, bad := finding.OfCorruption(err, finding.BadIndex); err != nil && !bad {
			return err
		}
		for ; next < v.Slot; next++ {
			if x.newest[next] != 0 {
				wrong(next, 0)
			}
		}
		switch {
		case v.Newest > x.entries:
			// If the entry exists, it was added meanwhile or the count is wrong.
			there, err := c.entryExists(x, f, v.Newest)
			if err != nil {
				return err
			}
			if !there {
				wrong(v.Slot, v.Newest)
			}
		case v.Newest != x.newest[v.Slot]:
			wrong(v.Slot, v.Newest)
		}
		next = v.Slot + 1
	}
	for ; next < x.shape.Slots; next++ {
		if x.newest[next] != 0 {
			wrong(next, 0)
		}
	}
	return nil
}

// entryExists reports whether an entry has been written.
func (c *indexChecker) entryExists(x *checkedIndexFile, f *storefs.File, number int32) (bool, error) {
	if number >= x.shape.Entries {
		return false, nil
	}
	var b [index.EntrySize]byte
	if _, err := f.ReadAt(b[:], x.pos(number)); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return !mappedfile.AllZero(b[:]), nil
}

// checkZeroHeader reports a file that has data but a zero header.
func (c *indexChecker) checkZeroHeader(name string) error {
	f, err := c.dir.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	at, err := f.NextByte(index.HeaderSize, f.Size)
	if err == nil && at < f.Size {
		c.out.report(finding.Finding{
			Kind: finding.WrongHeader, Severity: c.log.stats.lagSeverity(), File: name, Expected: "a header that counts the entries", Found: "zeros",
			Text: fmt.Sprintf("the header is zero, but the file has data at %d", at),
		})
	}
	return err
}

// checkHeader compares the header with the entries and their records.
func (c *indexChecker) checkHeader(x *checkedIndexFile, f *storefs.File) error {
	h := x.header
	wrong := func(offset int64, what string, want, have int64) {
		c.out.report(finding.Finding{
			Kind: finding.WrongHeader, Severity: finding.Error, File: x.name, Offset: offset, Expected: finding.Decimal(want), Found: finding.Decimal(have),
			Text: "the header's " + what + " does not match the entries",
		})
	}
	near := func(a, b int64) bool { return -c.slack <= a-b && a-b <= c.slack }
	if x.firstOff >= 0 {
		if !near(h.BeginTimestamp, x.firstTime) {
			wrong(0, "begin time", x.firstTime, h.BeginTimestamp)
		}
		if h.BeginOffset != x.firstOff {
			wrong(16, "begin offset", x.firstOff, h.BeginOffset)
		}
	}
	if x.lastOff >= 0 && x.entries == h.Keys() {
		if !near(h.EndTimestamp, x.lastTime) {
			wrong(8, "end time", x.lastTime, h.EndTimestamp)
		}
		if h.EndOffset != x.lastOff {
			wrong(24, "end offset", x.lastOff, h.EndOffset)
		}
	}
	if x.newest != nil && (h.SlotCount < x.used || h.SlotCount > x.entries+1) {
		wrong(32, "slot count", int64(x.used), int64(h.SlotCount))
	}
	return c.checkUncounted(x, f)
}

// checkUncounted looks for an entry after the last one that the header counts.
func (c *indexChecker) checkUncounted(x *checkedIndexFile, f *storefs.File) error {
	next := x.header.Keys() + 1
	if next <= 0 {
		return nil
	}
	if there, err := c.entryExists(x, f, next); !there || !c.log.stats.Clean {
		return err
	}
	c.out.report(finding.Finding{
		Kind: finding.WrongHeader, Severity: finding.Error, File: x.name, Offset: 36, Found: fmt.Sprintf("index count %d", x.header.IndexCount),
		Text: fmt.Sprintf("entry %d exists, but the header does not count it", next),
	})
	return nil
}
