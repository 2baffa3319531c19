package read

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/dledger"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// LogFile is an open segment with its scanner.
type LogFile struct {
	Segment derive.Segment
	f       *storefs.File
	logScanner
}

func (d *Dir) openLog(seg derive.Segment) (*LogFile, error) {
	f, err := d.Open(seg.File)
	if err != nil {
		return nil, err
	}
	l, err := d.NewLogFile(seg, f)
	if err != nil {
		f.Close()
	}
	return l, err
}

// NewLogFile returns a scanner at the start of a segment whose file is f. The caller closes f.
func (d *Dir) NewLogFile(seg derive.Segment, f *storefs.File) (*LogFile, error) {
	l := &LogFile{seg, f, logScanner{Scanner: commitlog.NewScanner(seg.File, seg.Start, f, seg.Length), next: seg.Start}}
	dl, err := d.DLedger()
	if dl == nil || path.Dir(seg.File) != dl.Data {
		return l, err
	}
	l.dledger = dl
	return l, l.refreshEnd()
}

// refreshEnd finds the current end of a DLedger log and drops the buffered bytes, which may be older.
func (l *LogFile) refreshEnd() (err error) {
	if l.Segment.End() > l.dledger.Last().End() {
		err = l.dledger.Refresh()
	}
	l.Scanner = commitlog.NewScanner(l.Segment.File, l.Segment.Start, l.f, l.Segment.Length)
	l.end, l.headers = l.dledger.Last().End(), dledger.NewReader(l.f, l.Segment.Start, l.Segment.Length)
	return err
}

// close closes the segment's file.
func (l *LogFile) close() { l.f.Close() }

// DLedgerHeaders returns the entry headers of a DLedger segment, or else nil, and the physical offset at which that log ends.
func (l *LogFile) DLedgerHeaders() (headers *dledger.Reader, end int64) { return l.headers, l.end }

// Pos returns the scanner's offset in the file.
func (l *LogFile) Pos() int64 { return l.Offset() - l.Segment.Start }

// seekFrom moves the scanner to off if a record starts there, and to the start of the segment otherwise.
func (l *LogFile) seekFrom(off int64) {
	if off <= l.Segment.Start {
		return
	}
	l.SeekTo(off)
	if !l.Next() {
		off = l.Segment.Start
	}
	l.SeekTo(off)
}

// mayChange reports whether a writer can change bytes that the scanner has read. A DLedger log is read only up to a known end.
func (l *LogFile) mayChange() bool {
	return !l.f.Sequential() && l.dledger == nil
}

// readAgain repeats a step that found zeros or damage, without the buffered bytes. It reports whether a record is there now.
func (l *LogFile) readAgain() bool {
	mayBeUnfinished := l.Ending() == commitlog.EndZeros || errors.Is(l.Err(), mappedfile.ErrCorrupt)
	if !l.mayChange() || !mayBeUnfinished {
		return false
	}
	at := l.Offset()
	l.Scanner = commitlog.NewScanner(l.Segment.File, l.Segment.Start, l.f, l.Segment.Length)
	l.SeekTo(at)
	return l.Next()
}

// SkipToRecord searches for the next record after the scanner has stopped. It skips holes of sparse files.
func (l *LogFile) SkipToRecord() bool {
	if l.Ending() != commitlog.EndZeros || l.dledger != nil {
		return l.Resume()
	}
	data, known := sparse.NextData(l.f.ReaderAt, l.Pos())
	if known { // the rest of the last written page counts as data
		var err error
		data, err = l.f.NextByte(data, l.Segment.Length)
		known = err == nil // the scanner reports a read error
	}
	switch {
	case known && data >= l.Segment.Length:
		return false
	case known && data-commitlog.BlankSize > l.Pos():
		// The first bytes of a record may be zeros that lie in the hole.
		at := l.Segment.Start + data - commitlog.BlankSize
		l.SeekTo(at)
		if l.Next() || errors.Is(l.Err(), commitlog.ErrCRC) {
			l.SeekTo(at)
			return true
		}
	}
	return l.Resume()
}

// checkBlank compares the length in the current blank with the rest of the file.
func (l *LogFile) checkBlank() (finding.Finding, bool) {
	var b [commitlog.BlankSize]byte
	if _, err := l.f.ReadAt(b[:], l.Pos()); err != nil || l.stopped { // the scanner has checked an end mark
		return finding.Finding{}, false
	}
	says, left := int64(int32(binary.BigEndian.Uint32(b[:]))), l.Segment.Length-l.Pos()
	return finding.Finding{
		Kind: finding.BadBlank, Severity: finding.Warning, File: l.Segment.File, Offset: l.Pos(),
		Text: fmt.Sprintf("the blank states %d bytes, but %d are left", says, left),
	}, says != left
}

// Damage describes the damage that stopped the scanner. It returns an error if a read failed instead.
func (l *LogFile) Damage() (finding.Finding, error) {
	err := l.Err()
	corrupt, ok := errors.AsType[*mappedfile.CorruptError](err)
	if !ok {
		return finding.Finding{}, fmt.Errorf("%s: %w", l.Segment.File, err)
	}
	f := finding.Finding{Severity: finding.Error, File: l.Segment.File, Offset: corrupt.Offset, From: l.Offset(), Text: corrupt.Err.Error()}
	switch {
	case errors.Is(err, commitlog.ErrCRC):
		f.Kind = finding.BadCRC
	case errors.Is(err, commitlog.ErrPlace):
		f.Kind = finding.BadPlace
	case errors.Is(err, commitlog.ErrSize):
		f.Kind = finding.BadSize
	default:
		f.Kind = finding.BadMagic
	}
	return f, nil
}

// HasPropertyCRC reports whether the record's last property is a CRC of the whole record.
func HasPropertyCRC(r *commitlog.Record) bool {
	at := len(r.Properties) - commitlog.PropertyCRCSize
	return at >= 0 && string(r.Properties[at:at+len(message.PropertyCRC32)]) == message.PropertyCRC32
}

// checkPropertyCRC verifies the current record's CRC property, if it has one.
func (l *LogFile) checkPropertyCRC() (finding.Finding, bool) {
	r := l.Record()
	if !HasPropertyCRC(r) {
		return finding.Finding{}, false
	}
	err := commitlog.VerifyPropertyCRC(r.AppendTo(nil))
	if err == nil {
		return finding.Finding{}, false
	}
	return finding.Finding{Kind: finding.BadCRC, Severity: finding.Error, File: l.Segment.File, Offset: l.Pos(), From: l.Offset(), Text: err.Error()}, true
}

// current returns the record that Next has found. It reports one that fails its CRC property.
func (l *LogFile) current(report func(finding.Finding)) LogRecord {
	r := LogRecord{File: l.Segment.File, Record: *l.Record()}
	if f, bad := l.checkPropertyCRC(); bad {
		r.Damaged = DamagedCRC
		report(f)
	}
	return r
}

// maxTorn bounds the size of a record that Torn reads.
const maxTorn = 16 << 20

// Torn decodes as much as possible of a record that a crash wrote only in part. Such a record has a valid size and
// physical offset, but a wrong CRC and inconsistent lengths.
func (l *LogFile) Torn() (commitlog.Record, bool) {
	var head [commitlog.BlankSize]byte
	if _, err := l.f.ReadAt(head[:], l.Pos()); err != nil {
		return commitlog.Record{}, false
	}
	r, err := commitlog.Decode(head[:]) // fails, but decodes size and magic
	size := int64(r.Size)
	if !errors.Is(err, commitlog.ErrSize) || size < commitlog.MinRecordSize || size > min(l.Segment.Length-l.Pos(), maxTorn) {
		return commitlog.Record{}, false
	}
	b := make([]byte, size)
	if _, err := l.f.ReadAt(b, l.Pos()); err != nil {
		return commitlog.Record{}, false
	}
	r, err = commitlog.Decode(b)
	return r, errors.Is(err, commitlog.ErrSize) && r.PhysicalOffset == l.Offset() && r.CheckBody() != nil
}

// RecordAt returns the record that starts at a physical offset, or false if there is none. It reports a record that
// fails its CRC and returns it with Damaged set.
func (d *Dir) RecordAt(off int64, report func(finding.Finding)) (LogRecord, bool, error) {
	log := d.RecordReader()
	defer log.Close()
	return log.Read(off, report)
}

// RecordIn is [Dir.RecordAt] for a known segment, which may also be a file of an archive.
func (d *Dir) RecordIn(seg derive.Segment, off int64, report func(finding.Finding)) (LogRecord, bool, error) {
	l, err := d.openLog(seg)
	if err != nil {
		return LogRecord{}, false, err
	}
	defer l.close()
	return l.recordAt(off, report)
}

// recordAt is RecordAt within this segment. The record is valid until the next call.
func (l *LogFile) recordAt(off int64, report func(finding.Finding)) (LogRecord, bool, error) {
	if l.dledger != nil && off >= l.end {
		if err := l.refreshEnd(); err != nil {
			return LogRecord{}, false, err
		}
	}
	l.SeekTo(off)
	found := l.Next()
	if l.Offset() != off { // off is the header of a DLedger entry
		return LogRecord{}, false, nil
	}
	if found {
		return l.current(report), true, nil
	}
	if l.Ending() != commitlog.EndDamage {
		return LogRecord{}, false, nil
	}
	f, err := l.Damage()
	if err != nil {
		return LogRecord{}, false, err
	}
	r, ok := *l.Record(), f.Kind == finding.BadCRC
	if !ok {
		r, ok = l.Torn()
	}
	if !ok {
		return LogRecord{}, false, nil // not a finding: the offset is probably inside a record
	}
	report(f)
	return LogRecord{File: l.Segment.File, Record: r, Damaged: DamagedCRC}, true, nil
}

// RecordsEnd scans the segment and returns the offset in the file after its last complete record.
func (l *LogFile) RecordsEnd() (end int64, err error) {
	for {
		if l.Next() {
			end = l.Pos() + int64(l.Record().Size)
			continue
		}
		switch l.Ending() {
		case commitlog.EndBlank:
			end = l.Segment.Length
		case commitlog.EndOfSegment:
		default:
			if errors.Is(l.Err(), commitlog.ErrCRC) {
				damaged := l.Pos() + int64(l.Record().Size)
				recordFollows := l.Resume() && l.Next()
				if recordFollows || l.Ending() == commitlog.EndBlank {
					end = max(end, damaged, l.Pos()+int64(l.Record().Size))
					continue
				}
			} else if l.SkipToRecord() {
				continue
			}
		}
		break
	}
	if err := l.Err(); err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
		return 0, err
	}
	return end, nil
}
