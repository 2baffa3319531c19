// Package listing turns records into the JSON rows and the CSV that storectl prints and the browser offers for download.
package listing

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/message"
)

// Lister describes the records of one store. One goroutine at a time may use it.
type Lister struct {
	Dir      *read.Dir        // nil for records from outside a store
	Removals *removal.Catalog // may be nil
	BodyForm string           // the value of --body; empty omits bodies
	Bodies   *body.Reader     // for the form "decoded"
	Columns  *where.Columns   // the value of --column; may be nil
	Trouble  func(error)      // for the plain forms: receives why a body cannot be decompressed

	// NotUTF8 counts the bodies in the forms "text" and "plain" that may be text in another character set.
	NotUTF8 int64

	undecoded      int64 // bodies that were listed as bytes
	firstUndecoded error
}

// Undecoded describes the bodies that could not be decoded so far, or returns nil.
func (l *Lister) Undecoded() error {
	if l.undecoded == 0 {
		return nil
	}
	return fmt.Errorf("bodies that could not be decoded and are printed as bytes: %d; %w", l.undecoded, l.firstUndecoded)
}

// Heads returns the headings for [Lister.AddCells].
func Heads() []string {
	return []string{
		"offset", "topic", "queue", "queueOffset", "stored", "born", "bornHost", "storeHost",
		"id", "tag", "keys", "retries", "state", "properties", "body",
	}
}

// AddCells adds a message to the current row of a sheet. The caller ends the row.
func (l *Lister) AddCells(w *Sheet, r *read.LogRecord, batch read.Batch) error {
	properties := l.Properties(r)
	l.addHeaderCells(w, r, batch, properties)
	return l.addContentCells(w, r, properties)
}

// addHeaderCells adds the cells up to "state".
func (l *Lister) addHeaderCells(w *Sheet, r *read.LogRecord, batch read.Batch, properties map[string]string) {
	texts := func(cells ...string) {
		for _, cell := range cells {
			w.Text([]byte(cell))
		}
	}
	if r.Archive == "" {
		w.Number(r.PhysicalOffset)
	} else {
		texts("")
	}
	texts(names.Show(string(r.Topic)))
	w.Number(int64(r.QueueID))
	w.Number(r.QueueOffset)
	texts(Clock(r.StoreTimestamp), Clock(r.BornTimestamp), r.BornHost.String(), r.StoreHost.String(),
		cmp.Or(properties[message.PropertyUniqueKey], r.ID()), properties[message.PropertyTags], properties[message.PropertyKeys])
	w.Number(int64(r.ReconsumeTimes))
	texts(names.ShowAll(l.States(r, batch)))
}

// addContentCells adds the cells from "properties" on. It changes the map.
func (l *Lister) addContentCells(w *Sheet, r *read.LogRecord, properties map[string]string) error {
	for _, shown := range []string{message.PropertyUniqueKey, message.PropertyTags, message.PropertyKeys} {
		delete(properties, shown)
	}
	var others bytes.Buffer
	if len(properties) > 0 {
		maps.Copy(properties, HeadersOf(message.Properties(r.Properties)).Headers)
		e := json.NewEncoder(&others)
		e.SetEscapeHTML(false)
		if err := e.Encode(properties); err != nil {
			return err
		}
	}
	w.Text(bytes.TrimSpace(others.Bytes()))
	w.Text(body.EscapeForeign(l.Body(r)))
	l.addColumns(w, r)
	return nil
}

// Properties parses a record's properties by the rules of the release line that wrote the store, if it is known.
func (l *Lister) Properties(r *read.LogRecord) map[string]string {
	if l.Dir == nil {
		return message.Properties(r.Properties).Map()
	}
	return l.Dir.Properties(r.Properties)
}

// States returns all that is special about a record.
func (l *Lister) States(r *read.LogRecord, batch read.Batch) string {
	removal := ""
	if l.Removals != nil {
		removal = l.Removals.DescribeRemoval(&r.Record)
	}
	states := slices.DeleteFunc([]string{
		state(r), r.Archive, removal, batch.String(),
		batchlog.Describe(&r.Record), timerindex.Describe(&r.Record), catalog.Describe(&r.Record),
	}, func(s string) bool { return s == "" })
	return strings.Join(states, "; ")
}

// state returns a record's STATE column.
func state(r *read.LogRecord) string {
	switch {
	case r.Damaged != "":
		return "BAD " + r.Damaged
	case r.SysFlag.Transaction() == message.FlagPrepared:
		return "prepared"
	case r.SysFlag.Transaction() == message.FlagCommit:
		return "commit"
	case r.SysFlag.Transaction() == message.FlagRollback:
		return "rollback"
	case r.InBatch:
		return "in batch"
	case r.SysFlag.Has(message.FlagInnerBatch):
		return "batch"
	}
	return ""
}

// Body returns a record's body in the form chosen by --body. The result is valid until the next call.
func (l *Lister) Body(r *read.LogRecord) []byte {
	b := r.Body
	switch l.BodyForm {
	case "":
		return nil
	case "decoded":
		if !names.Added(string(r.Topic)) {
			b = l.decode(r.Record)
		}
	case "plain", "plain-base64":
		plain, err := read.PlainBody(&r.Record)
		if err == nil {
			b = plain
		} else if r.Damaged == "" {
			l.Trouble(fmt.Errorf("record at %s, its body is printed as stored: %w", transfer.PlaceOf(&r.Record), err))
		}
	case "redacted":
		b = read.RedactedBody(b)
	}
	if (l.BodyForm == "text" || l.BodyForm == "plain") && body.NeedsCharset(b) {
		l.NotUTF8++
	}
	if l.BodyForm == "base64" || l.BodyForm == "plain-base64" {
		return base64.StdEncoding.AppendEncode(nil, b)
	}
	return b
}

// decode returns a body as text, or as the bytes at which decoding stopped.
func (l *Lister) decode(r commitlog.Record) []byte {
	decoded, err := l.Bodies.Decode(&r)
	if err != nil {
		l.undecoded++
		if l.undecoded == 1 {
			l.firstUndecoded = fmt.Errorf("first at offset %s: %w", transfer.PlaceOf(&r), err)
		}
	}
	switch {
	case decoded.Text != nil:
		return decoded.Text
	case decoded.Plain != nil:
		return decoded.Plain
	}
	return r.Body
}

// Clock formats a time in ms as UTC.
func Clock(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}
