package transfer

import (
	"fmt"
	"io"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
)

// Writer writes records in the export format.
type Writer struct {
	Body  string                // "stored", "plain" (decompressed) or "redacted"
	Raw   io.Writer             // receives the bytes of the records; nil selects lines
	Line  func(Line) error      // receives the lines
	State func(StateLine) error // receives the lines of state from [Export]; nil selects a plain export
	Warn  func(error)           // receives what could not be written as asked
}

// Write writes one record, unless [IsBookkeeping] reports it. Only a line can mark a timer as finished.
func (w *Writer) Write(r *read.LogRecord, marks Marks) error {
	if IsBookkeeping(r) {
		return nil
	}
	b := r.AppendTo(nil)
	marks.Archive = r.Archive
	if r.Archive != "" {
		b = read.Encode(b, &r.Record)
	}
	switch w.Body {
	case "plain":
		plain, err := read.PlainBody(&r.Record)
		if err != nil {
			w.Warn(fmt.Errorf("record at %s, exported as stored: %w", PlaceOf(&r.Record), err))
			break
		}
		b = read.WithPlainBody(&r.Record, plain)
	case "redacted":
		if topic := string(r.Topic); topic != names.OpTopic && topic != names.RocksDBOpTopic { // their bodies end transactions
			b = read.WithPlainBody(&r.Record, read.RedactedBody(r.Body))
		}
	}
	return w.writeBytes(&r.Record, b, marks)
}

// writeBytes writes b, the exported form of r.
func (w *Writer) writeBytes(r *commitlog.Record, b []byte, marks Marks) error {
	if w.Raw != nil {
		_, err := w.Raw.Write(b)
		return err
	}
	line := NewLine(r, b)
	line.Marks = marks
	return w.Line(line)
}

// PlaceOf names a record in a message: by its physical offset, or else by its place in its queue.
func PlaceOf(r *commitlog.Record) string {
	if r.PhysicalOffset < 0 {
		return archived.Describe(r)
	}
	return strconv.FormatInt(r.PhysicalOffset, 10)
}

// IsBookkeeping reports whether a record is the head or trailer of a batch, a done list, or marks of work queues.
// Those hold offsets, which are wrong in another store.
func IsBookkeeping(r *read.LogRecord) bool {
	return names.Added(string(r.Topic)) && !catalog.Is(&r.Record)
}
