package inspect

import "github.com/rocketstore/rocketstore/internal/dledger"

// explainLedger explains a byte of an entry header or an end mark, and reports whether the byte is one.
func (x *explainer) explainLedger(l *logFile) (bool, error) {
	if l.s.ledger == nil {
		return false, nil
	}
	if l.seg.Start+x.Offset >= l.s.end {
		x.Notes = append(x.Notes, "the DLedger log ends at "+decimal(l.s.end)+"; later entries are left over from a cut")
	}
	for at := l.seg.Start; at <= l.seg.Start+x.Offset; {
		pos := at - l.seg.Start
		h, ok := l.s.headers.Header(at)
		switch {
		case l.s.headers.IsEndMark(at):
			err := x.read(pos, x.f.size-pos)
			x.What = "end mark of a DLedger segment"
			x.number("magic", 4, hexText)
			x.number("bytes left", 4, nil)
			return true, err
		case !ok:
			return false, l.s.headers.Err()
		case x.Offset < pos+dledger.HeaderSize:
			err := x.read(pos, dledger.HeaderSize)
			x.What = "header of a DLedger entry"
			x.number("magic", 4, hexText)
			x.number("entry size", 4, nil)
			for _, name := range []string{"index", "term", "position"} {
				x.number(name, 8, nil)
			}
			for _, name := range []string{"channel", "chain CRC", "body CRC", "body length"} {
				x.number(name, 4, nil)
			}
			return true, err
		}
		at = h.End()
	}
	return false, nil
}
