package inspect

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/dledger"
	"github.com/rocketstore/rocketstore/internal/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// logFile is an open segment with its scanner.
type logFile struct {
	seg Segment
	f   *file
	s   logScanner
}

func (d *Dir) openLog(seg Segment) (*logFile, error) {
	f, err := d.open(seg.File)
	if err != nil {
		return nil, err
	}
	l, err := d.newLogFile(seg, f)
	if err != nil {
		f.close()
	}
	return l, err
}

func (d *Dir) newLogFile(seg Segment, f *file) (*logFile, error) {
	l := &logFile{seg, f, logScanner{Scanner: commitlog.NewScanner(seg.File, seg.Start, f, seg.Length), next: seg.Start}}
	ledger, err := d.ledger()
	if ledger == nil || path.Dir(seg.File) != ledger.data {
		return l, err
	}
	l.s.ledger = ledger
	return l, l.refreshEnd()
}

// refreshEnd finds the current end of a DLedger log and drops the buffered bytes, which may be older.
func (l *logFile) refreshEnd() (err error) {
	if l.seg.End() > l.s.ledger.Last().End() {
		err = l.s.ledger.Refresh()
	}
	l.s.Scanner = commitlog.NewScanner(l.seg.File, l.seg.Start, l.f, l.seg.Length)
	l.s.end, l.s.headers = l.s.ledger.Last().End(), dledger.NewReader(l.f, l.seg.Start, l.seg.Length)
	return err
}

// pos returns the scanner's offset in the file.
func (l *logFile) pos() int64 { return l.s.Offset() - l.seg.Start }

// seekFrom moves the scanner to off if a record starts there, and to the start of the segment otherwise.
func (l *logFile) seekFrom(off int64) {
	if off <= l.seg.Start {
		return
	}
	l.s.SeekTo(off)
	if !l.s.Next() {
		off = l.seg.Start
	}
	l.s.SeekTo(off)
}

// mayChange reports whether a writer can change bytes that the scanner has read. A DLedger log is read only up to a known end.
func (l *logFile) mayChange() bool {
	_, archived := l.f.ReaderAt.(*streamReader)
	return !archived && l.s.ledger == nil
}

// readAgain repeats a step that found zeros or damage, without the buffered bytes. It reports whether a record is there now.
func (l *logFile) readAgain() bool {
	if !l.mayChange() || l.s.Ending() != commitlog.EndZeros && !errors.Is(l.s.Err(), mappedfile.ErrCorrupt) {
		return false
	}
	at := l.s.Offset()
	l.s.Scanner = commitlog.NewScanner(l.seg.File, l.seg.Start, l.f, l.seg.Length)
	l.s.SeekTo(at)
	return l.s.Next()
}

// resume searches for the next record after the scanner has stopped. It skips holes of sparse files.
func (l *logFile) resume() bool {
	if l.s.Ending() != commitlog.EndZeros || l.s.ledger != nil {
		return l.s.Resume()
	}
	data, known := sparse.NextData(l.f.ReaderAt, l.pos())
	if known { // the rest of the last written page counts as data
		var err error
		data, err = nextByte(l.f, data, l.seg.Length)
		known = err == nil // the scanner reports a read error
	}
	switch {
	case known && data >= l.seg.Length:
		return false
	case known && data-commitlog.BlankSize > l.pos():
		// The first bytes of a record may be zeros that lie in the hole.
		at := l.seg.Start + data - commitlog.BlankSize
		if l.s.SeekTo(at); l.s.Next() || errors.Is(l.s.Err(), commitlog.ErrCRC) {
			l.s.SeekTo(at)
			return true
		}
	}
	return l.s.Resume()
}

// checkBlank compares the length in the current blank with the rest of the file.
func (l *logFile) checkBlank() (Finding, bool) {
	var b [commitlog.BlankSize]byte
	if _, err := l.f.ReadAt(b[:], l.pos()); err != nil || l.s.stopped { // the scanner has checked an end mark
		return Finding{}, false
	}
	says, left := int64(int32(binary.BigEndian.Uint32(b[:]))), l.seg.Length-l.pos()
	return Finding{
		Kind: BadBlank, Severity: Warning, File: l.seg.File, Offset: l.pos(),
		Text: fmt.Sprintf("the blank states %d bytes, but %d are left", says, left),
	}, says != left
}

// finding describes the damage that stopped the scanner. It returns an error if a read failed instead.
func (l *logFile) finding() (Finding, error) {
	err := l.s.Err()
	corrupt, ok := errors.AsType[*mappedfile.CorruptError](err)
	if !ok {
		return Finding{}, fmt.Errorf("%s: %w", l.seg.File, err)
	}
	f := Finding{Severity: Error, File: l.seg.File, Offset: corrupt.Offset, From: l.s.Offset(), Text: corrupt.Err.Error()}
	switch {
	case errors.Is(err, commitlog.ErrCRC):
		f.Kind = BadCRC
	case errors.Is(err, commitlog.ErrPlace):
		f.Kind = BadPlace
	case errors.Is(err, commitlog.ErrSize):
		f.Kind = BadSize
	default:
		f.Kind = BadMagic
	}
	return f, nil
}

// hasPropertyCRC reports whether the record's last property is a CRC of the whole record.
func hasPropertyCRC(r *commitlog.Record) bool {
	at := len(r.Properties) - commitlog.PropertyCRCSize
	return at >= 0 && string(r.Properties[at:at+len(message.PropertyCRC32)]) == message.PropertyCRC32
}

// checkPropertyCRC verifies the current record's CRC property, if it has one.
func (l *logFile) checkPropertyCRC() (Finding, bool) {
	r := l.s.Record()
	if !hasPropertyCRC(r) {
		return Finding{}, false
	}
	stored, computed, ok := commitlog.PropertyCRC(r.AppendTo(nil))
	return Finding{
		Kind: BadCRC, Severity: Error, File: l.seg.File, Offset: l.pos(), From: l.s.Offset(),
		Text: fmt.Sprintf("CRC of the record does not match its property: %08x computed, %08x stored", computed, stored),
	}, ok && stored != computed
}

// maxTorn bounds the size of a record that torn reads.
const maxTorn = 16 << 20

// torn decodes as much as possible of a record that a crash wrote only in part. Such a record has a valid size and
// physical offset, but a wrong CRC and inconsistent lengths.
func (l *logFile) torn() (commitlog.Record, bool) {
	var head [commitlog.BlankSize]byte
	if _, err := l.f.ReadAt(head[:], l.pos()); err != nil {
		return commitlog.Record{}, false
	}
	r, err := commitlog.Decode(head[:]) // fails, but decodes size and magic
	size := int64(r.Size)
	if !errors.Is(err, commitlog.ErrSize) || size < commitlog.MinRecordSize || size > min(l.seg.Length-l.pos(), maxTorn) {
		return commitlog.Record{}, false
	}
	b := make([]byte, size)
	if _, err := l.f.ReadAt(b, l.pos()); err != nil {
		return commitlog.Record{}, false
	}
	r, err = commitlog.Decode(b)
	return r, errors.Is(err, commitlog.ErrSize) && r.PhysicalOffset == l.s.Offset() && r.CheckBody() != nil
}

// RecordAt returns the record that starts at a physical offset, or false if there is none. It reports a record that
// fails its CRC and returns it with Damaged set.
func (d *Dir) RecordAt(off int64, report func(Finding)) (LogRecord, bool, error) {
	segs, err := d.segmentsIn(commitLogDir, func(Finding) {})
	if err != nil {
		return LogRecord{}, false, err
	}
	for _, seg := range segs {
		if off < seg.Start || off >= seg.End() {
			continue
		}
		return d.recordIn(seg, off, report)
	}
	return LogRecord{}, false, nil
}

func (d *Dir) recordIn(seg Segment, off int64, report func(Finding)) (LogRecord, bool, error) {
	l, err := d.openLog(seg)
	if err != nil {
		return LogRecord{}, false, err
	}
	defer l.f.close()
	return l.recordAt(off, report)
}

// recordAt is RecordAt within this segment. The record is valid until the next call.
func (l *logFile) recordAt(off int64, report func(Finding)) (LogRecord, bool, error) {
	if l.s.ledger != nil && off >= l.s.end {
		if err := l.refreshEnd(); err != nil {
			return LogRecord{}, false, err
		}
	}
	l.s.SeekTo(off)
	found := l.s.Next()
	if l.s.Offset() != off { // off is the header of a DLedger entry
		return LogRecord{}, false, nil
	}
	if found {
		r := LogRecord{File: l.seg.File, Record: *l.s.Record()}
		if f, bad := l.checkPropertyCRC(); bad {
			r.Damaged = DamagedCRC
			report(f)
		}
		return r, true, nil
	}
	if l.s.Ending() != commitlog.EndDamage {
		return LogRecord{}, false, nil
	}
	f, err := l.finding()
	if err != nil {
		return LogRecord{}, false, err
	}
	r, ok := *l.s.Record(), f.Kind == BadCRC
	if !ok {
		r, ok = l.torn()
	}
	if !ok {
		return LogRecord{}, false, nil // not a finding: the offset is probably inside a record
	}
	report(f)
	return LogRecord{File: l.seg.File, Record: r, Damaged: DamagedCRC}, true, nil
}
