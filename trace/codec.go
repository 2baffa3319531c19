package trace

import (
	"fmt"
	"iter"
	"strconv"
	"strings"
)

const (
	fieldEnd  = 0x01
	recordEnd = 0x02
	null      = "null"
)

// AppendTo appends the record's text.
func (r *Record) AppendTo(b []byte) []byte {
	w := writer{append(b, r.Kind.String()...)}
	switch r.Kind {
	case Pub:
		w.int(r.Time)
		w.text(r.Region, r.Group, r.Topic, r.MessageID, r.Tags, r.Keys, r.StoreHost)
		w.int(int64(r.BodyLength))
		w.int(r.Cost)
		w.int(int64(r.Type))
		w.text(r.OffsetID)
		w.bool(r.Success)
	case SubBefore:
		w.int(r.Time)
		w.text(r.Region, r.Group, r.RequestID, r.MessageID)
		w.int(int64(r.RetryTimes))
		w.text(r.Keys)
	case SubAfter:
		w.text(r.RequestID, r.MessageID)
		w.int(r.Cost)
		w.bool(r.Success)
		w.text(r.Keys)
		w.int(int64(r.Code))
		w.int(r.Time)
		w.text(r.Group)
	case EndTransaction:
		w.int(r.Time)
		w.text(r.Region, r.Group, r.Topic, r.MessageID, r.Tags, r.Keys, r.StoreHost)
		w.int(int64(r.Type))
		w.text(r.TransactionID, r.State)
		w.bool(r.FromCheck)
	case Recall:
		w.int(r.Time)
		w.text(r.Region, r.Group, r.Topic, r.MessageID)
		w.bool(r.Success)
	}
	return append(w.b, recordEnd)
}

// writer appends fields. Each field follows a 0x01.
type writer struct{ b []byte }

func (w *writer) text(fields ...string) {
	for _, s := range fields {
		w.b = append(w.b, fieldEnd)
		if s == "" {
			s = null
		}
		for i := range len(s) {
			if s[i] != fieldEnd && s[i] != recordEnd { // these bytes cannot be escaped, and names and properties cannot contain them
				w.b = append(w.b, s[i])
			}
		}
	}
}

func (w *writer) int(n int64) { w.b = strconv.AppendInt(append(w.b, fieldEnd), n, 10) }
func (w *writer) bool(v bool) { w.b = strconv.AppendBool(append(w.b, fieldEnd), v) }

// Decode yields the records in the body of a trace message. If a record does not have the form of its kind, Decode yields
// an error and continues. It skips records of unknown kinds, and fields after the known ones, which later versions may add.
func Decode(body []byte) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		n := 0
		for line := range strings.SplitSeq(string(body), string(rune(recordEnd))) {
			n++
			if line == "" {
				continue
			}
			r, known, err := decode(strings.Split(line, string(rune(fieldEnd))))
			if err != nil {
				err = fmt.Errorf("bad trace record: record %d: %w", n, err)
			}
			if known && !yield(r, err) {
				return
			}
		}
	}
}

// fields reads the fields of one record and keeps the first error.
type fields struct {
	list []string
	at   int
	err  error
}

func (f *fields) next() string {
	if f.at >= len(f.list) {
		if f.err == nil {
			f.err = fmt.Errorf("%s has %d fields", f.list[0], len(f.list))
		}
		return ""
	}
	s := f.list[f.at]
	f.at++
	return s
}

func (f *fields) text() string {
	if s := f.next(); s != null {
		return s
	}
	return ""
}

func (f *fields) int() int64 {
	s := f.next()
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil && f.err == nil {
		f.err = fmt.Errorf("%s: field %d is not a number: %q", f.list[0], f.at, s)
	}
	return n
}

func (f *fields) int32() int {
	n := f.int()
	if n != int64(int32(n)) && f.err == nil {
		f.err = fmt.Errorf("%s: field %d is out of range: %d", f.list[0], f.at, n)
	}
	return int(int32(n))
}

func (f *fields) bool() bool { return f.next() == "true" }

// left returns how many fields were not read yet.
func (f *fields) left() int { return len(f.list) - f.at }

func decode(list []string) (r Record, known bool, err error) {
	f := &fields{list: list, at: 1}
	switch list[0] {
	case "Pub":
		r.Kind = Pub
		f.heading(&r)
		f.message(&r)
		r.BodyLength = f.int32()
		r.Cost = f.int()
		r.Type = f.int32()
		if f.left() > 1 { // 4.3 and 4.4 had no offset id
			r.OffsetID = f.text()
		}
		r.Success = f.bool()
		if f.left() > 0 {
			r.ClientHost = f.text()
		}
	case "SubBefore":
		r.Kind = SubBefore
		f.heading(&r)
		r.RequestID, r.MessageID, r.RetryTimes, r.Keys = f.text(), f.text(), f.int32(), f.text()
		if f.left() > 0 {
			r.ClientHost = f.text()
		}
	case "SubAfter":
		r.Kind = SubAfter
		r.RequestID, r.MessageID, r.Cost, r.Success, r.Keys = f.text(), f.text(), f.int(), f.bool(), f.text()
		if f.left() > 0 {
			r.Code = f.int32()
		}
		if f.left() > 1 {
			r.Time, r.Group = f.int(), f.text()
		}
	case "EndTransaction":
		r.Kind = EndTransaction
		f.heading(&r)
		f.message(&r)
		r.Type = f.int32()
		r.TransactionID, r.State, r.FromCheck = f.text(), f.text(), f.bool()
	case "Recall":
		r.Kind = Recall
		f.heading(&r)
		r.Topic, r.MessageID, r.Success = f.text(), f.text(), f.bool()
	default:
		return r, false, nil
	}
	return r, true, f.err
}

func (f *fields) heading(r *Record) { r.Time, r.Region, r.Group = f.int(), f.text(), f.text() }

func (f *fields) message(r *Record) {
	r.Topic, r.MessageID, r.Tags, r.Keys, r.StoreHost = f.text(), f.text(), f.text(), f.text(), f.text()
}
