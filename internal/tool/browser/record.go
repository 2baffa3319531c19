package browser

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/message"
)

// Limits of a message's page, in bytes.
const (
	pageBody = 64 << 10
	pageDump = 4 << 10
	wayScan  = 1 << 30 // of the log's end, searched for copies and traces that the index lacks
)

// named is a name and its value.
type named struct{ Name, Value, Link string }

// recordPage is the content of a message's page.
type recordPage struct {
	Fields, Properties, Headers []named
	Damaged                     bool
	Inner                       []row  // the first messages of a batch
	MoreInner                   string // the address of the others

	Body               []token
	Kind, BodyError    string
	BodySize           int64
	Cut, Hex, AskedHex bool
	Link, Download     string
}

// messageAt reads the message that a request names.
func (s *Server) messageAt(r *http.Request) (Place, *read.LogRecord, error) {
	off, err := Number(r, "offset", 64)
	item, itemErr := Number(r, "item", 32)
	at := Place{PhysicalOffset: off, Item: int(item)}
	if text := r.URL.Query().Get("archived"); text != "" {
		if at, err = ParsePlace(text); err != nil {
			err = badRequest{fmt.Sprintf("archived: %q is not the place of a message; search for the message again", text)}
		}
	}
	if err := cmp.Or(err, itemErr); err != nil {
		return at, nil, err
	}
	rec, err := at.read(r.Context(), s.dir)
	return at, rec, err
}

// record shows one message, or a batch.
func (s *Server) record(r *http.Request) (*View, error) {
	at, rec, err := s.messageAt(r)
	if err != nil {
		return nil, err
	}
	rows := s.newRowMaker(r.Context(), nil)
	defer rows.batches.Close()
	p := &recordPage{Damaged: rec.Damaged != "", Link: at.link("/record"), Download: at.link("/body"), AskedHex: r.URL.Query().Get("body") == "hex"}
	zone, _ := zoneOf(r)
	p.addFields(s, rec, zone)
	if err := p.addRelations(s, rec, rows); err != nil {
		return nil, err
	}
	p.addBody(&rec.Record, s.bodies)
	place := strconv.FormatInt(at.PhysicalOffset, 10)
	a := at.Archived
	if at.inArchive() {
		place = fmt.Sprintf("%s/%d/%d", names.Show(a.Topic), a.QueueID, a.QueueOffset)
	}
	v := &View{Title: "Record at " + place, template: "record", content: p, Doing: "Following the message"}
	v.Rest = func(ctx context.Context, out *Stream) error {
		defer out.Show(s.messageCommands(rec)...)
		return s.writeWay(ctx, out, rec)
	}
	if rec.InBatch {
		v.Title = fmt.Sprintf("Message %d of the batch at %s", at.Item, place)
	} else if inner := find.Messages(s.dir, &find.Filter{}, rec); inner[0].InBatch {
		for i := range min(len(inner), pageRows) {
			at.Item = i + 1
			p.Inner = append(p.Inner, rows.row(at, &inner[i]))
		}
		if len(inner) > pageRows {
			p.MoreInner = page.Link("/messages", "topic", string(rec.Topic), "queue", rec.QueueID, "order", "oldest",
				"from-queue-offset", inner[pageRows].QueueOffset, "to-queue-offset", inner[len(inner)-1].QueueOffset+1)
		}
	}
	return v, nil
}

func (p *recordPage) add(name string, value any, link string) {
	p.Fields = append(p.Fields, named{name, names.EscapeControls(fmt.Sprint(value)), link})
}

func (p *recordPage) addFields(s *Server, rec *read.LogRecord, zone *time.Location) {
	topic := string(rec.Topic)
	p.add("Topic", names.Show(topic), topicLink(topic))
	if tag := string(message.Lookup(rec.Properties, message.PropertyTags)); tag != "" {
		p.add("Tag", tag, topicLink(topic, "q", "tag == "+strconv.Quote(tag)))
	}
	for key := range message.Keys(string(message.Lookup(rec.Properties, message.PropertyKeys))) {
		p.add("Key", key, keyLink(key))
	}
	units := ""
	if topic != "" && rec.QueueID >= 0 && rec.SysFlag.Queued() {
		units = page.Link("/queue", "topic", topic, "id", rec.QueueID, "from", max(rec.QueueOffset, 0))
	}
	p.add("Queue", rec.QueueID, units)
	p.add("Queue offset", rec.QueueOffset, "")
	p.add("Born", page.Clock(rec.BornTimestamp, zone)+" at "+fmt.Sprint(rec.BornHost), "")
	p.add("Stored", page.Clock(rec.StoreTimestamp, zone)+" at "+fmt.Sprint(rec.StoreHost), "")
	p.add("Reconsume count", rec.ReconsumeTimes, "")
	p.add("Flags", fmt.Sprintf("flag %d, sys flag %d", rec.Flag, rec.SysFlag), "")
	if rec.Archive != "" {
		p.add("File", rec.File+" ("+rec.Archive+")", "")
	} else {
		p.add("Message id", rec.ID(), "")
		p.add("File", rec.File, s.hexLink(read.PlaceOf(rec)))
		p.add("Physical offset", rec.PhysicalOffset, "")
	}
	p.add("Bytes", rec.Size, "")
	for name, value := range message.Properties(rec.Properties).All() {
		property := named{names.EscapeControls(name), names.EscapeControls(value), ""}
		if name == message.PropertyUniqueKey || name == "ORIGIN_MESSAGE_ID" {
			property.Link = keyLink(value)
		}
		p.Properties = append(p.Properties, property)
	}
	for name, value := range rec.Headers() {
		if h := (named{names.EscapeControls(name), names.EscapeControls(string(value)), ""}); !slices.Contains(p.Properties, h) { // it is escaped there
			p.Headers = append(p.Headers, h)
		}
	}
}

// addRelations adds the links to other records.
func (p *recordPage) addRelations(s *Server, rec *read.LogRecord, rows *rowMaker) error {
	if off := rec.PreparedTransactionOffset; off != 0 {
		p.add("Prepared message at", off, s.recordLink(off))
	}
	if rec.InBatch && rec.Archive == "" {
		p.add("Part of", fmt.Sprintf("batch at %d", rec.PhysicalOffset), page.Link("/record", "offset", rec.PhysicalOffset))
	}
	batch, err := rows.batches.Of(rec)
	if batch != (read.Batch{}) {
		p.add("Part of", batch, page.Link("/records", "from", batch.Start, "to", batch.End))
	}
	if e, removed := rows.removals.RemovalOf(&rec.Record); removed {
		p.add("Removed", names.ShowAll(e.String()), s.recordLink(e.At))
	}
	if text := describe(&rec.Record); text != "" {
		p.add("Content", clip([]byte(text), pageBody), "")
	}
	return err
}

func (p *recordPage) addBody(r *commitlog.Record, bodies *body.Decoder) {
	sent := read.SentBody(r)
	d, err := bodies.Decode(r)
	if err != nil {
		p.BodyError = err.Error()
	}
	p.Kind, p.BodySize, p.Cut = d.Kind, int64(len(sent)), len(d.Text) > pageBody
	switch p.Hex = p.AskedHex || err != nil || d.Kind == body.Binary; {
	case p.Hex:
		p.Body, p.Cut = []token{{Text: hex.Dump(sent[:min(len(sent), pageDump)])}}, len(sent) > pageDump
	case d.JSON:
		p.Body = formatJSON(clip(d.Text, pageBody))
	default:
		p.Body = []token{{Text: clip(d.Text, pageBody)}}
	}
}

// sendBody sends a whole body as a file.
func (s *Server) sendBody(w http.ResponseWriter, r *http.Request) {
	at, rec, err := s.messageAt(r)
	if err != nil {
		s.answer(w, r, errorView(err))
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="body-`+url.QueryEscape(at.String())+`.bin"`)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(read.SentBody(&rec.Record)))
}

// hasOwnID reports whether an offset message id names just this message.
func hasOwnID(m *read.LogRecord) bool { return !m.InBatch && m.Archive == "" }

// traceID returns the id under which a message is traced, or "".
func traceID(m *read.LogRecord) string {
	if hasOwnID(m) {
		return m.ID()
	}
	return cmp.Or(string(message.Lookup(m.Properties, message.PropertyUniqueKey)), m.ID())
}

// writeWay writes what the verbs why and trace say about a message.
func (s *Server) writeWay(ctx context.Context, out *Stream, rec *read.LogRecord) error {
	q := why.Request{ID: rec.ID(), MaxScan: wayScan}
	if !hasOwnID(rec) {
		q = why.Request{Topic: string(rec.Topic), QueueID: rec.QueueID, QueueOffset: rec.QueueOffset, MaxScan: wayScan}
	}
	// Damage elsewhere is not about this message. The steps name the damage that is.
	reason, whyErr := why.Run(ctx, s.dir, q, finding.Ignore)
	if whyErr == nil {
		out.Write("why", reason)
		out.flush()
	}
	id := traceID(rec)
	if ctx.Err() != nil || id == "" {
		return cmp.Or(ctx.Err(), whyErr)
	}
	o := why.TraceOptions{MaxScan: wayScan}
	events, err := why.Trace(ctx, s.dir, id, o, finding.Ignore)
	if err == nil {
		out.Write("trace", events)
	}
	return cmp.Or(whyErr, err)
}
