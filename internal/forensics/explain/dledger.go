package explain

import (
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/dledger"
)

// explainDLedger explains a byte of an entry header or an end mark, and reports whether the byte is one.
func (x *explainer) explainDLedger(l *read.LogFile) (bool, error) {
	headers, end := l.DLedgerHeaders()
	if headers == nil {
		return false, nil
	}
	if l.Segment.Start+x.Offset >= end {
		x.Notes = append(x.Notes, "the DLedger log ends at "+finding.Decimal(end)+"; later entries are left over from a cut")
	}
	for at := l.Segment.Start; at <= l.Segment.Start+x.Offset; {
		pos := at - l.Segment.Start
		h, ok := headers.Header(at)
		switch {
		case headers.IsEndMark(at):
			x.read(pos, x.f.Size-pos)
			x.What = "end mark of a DLedger segment"
			x.number("magic", 4, hexText)
			x.number("bytes left", 4, nil)
			return true, nil
		case !ok:
			return false, headers.Err()
		case x.Offset < pos+dledger.HeaderSize:
			x.read(pos, dledger.HeaderSize)
			x.What = "header of a DLedger entry"
			x.number("magic", 4, hexText)
			x.number("entry size", 4, nil)
			for _, name := range []string{"index", "term", "position"} {
				x.number(name, 8, nil)
			}
			for _, name := range []string{"channel", "chain CRC", "body CRC", "body length"} {
				x.number(name, 4, nil)
			}
			return true, nil
		}
		at = h.End()
	}
	return false, nil
}
