package browser

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/message"
)

// Limits of what a row shows.
const (
	rowBody = 240 // bytes
	rowWord = 80  // bytes of a tag or a key
	rowKeys = 4

	openBody       = 4 << 10 // bytes, when the row is open
	openProperties = 24
	offeredFields  = 24 // as columns
)

// row is a message in a list.
type row struct {
	Place
	Stored, QueueOffset               int64
	QueueID                           int32
	Topic, RealTopic, Tag, Body, Kind string
	Keys                              []string
	Damaged, Removed                  bool
	Batch                             read.Batch
	Resume                            string // the address at which a page goes on if it is stopped after this row
	Archive                           string
	Pending                           *pending.Item // nil in other lists
	Cells                             []named

	// What the open row shows.
	Open       []token
	Properties []named
	Cut        bool
}

// Link returns the address of the message's page.
func (r row) Link() string { return r.link("/record") }

// Span returns the number of the row's cells.
func (r row) Span() int { return tableWidth(len(r.Cells)) }

// tableWidth counts the time, the topic, the tag, the keys, and the chosen columns or else the body.
func tableWidth(columns int) int { return 4 + max(1, columns) }

// table is the head of a list of rows.
type table struct {
	Pending, Live bool
	Columns       []named // each link removes its column
}

// rowMaker makes the rows of one page. Close batches when done.
type rowMaker struct {
	bodies   *body.Reader
	removals *removal.Catalog
	batches  *read.BatchFinder
	columns  *where.Columns
	fields   []string // of the bodies so far, unless they are columns
}

func (s *Server) newRowMaker(ctx context.Context, columns *where.Columns) *rowMaker {
	return &rowMaker{bodies: s.bodies.NewReader(), removals: s.removals(ctx), batches: s.dir.BatchFinder(), columns: columns}
}

func (m *rowMaker) row(at Place, r *read.LogRecord) row {
	out := row{
		Place: at, Stored: r.StoreTimestamp, QueueOffset: r.QueueOffset, QueueID: r.QueueID, Topic: string(r.Topic), Damaged: r.Damaged != "",
		Archive: r.Archive,
		Tag:     clip(message.Lookup(r.Properties, message.PropertyTags), rowWord),
		Keys:    firstKeys(message.Keys(string(message.Lookup(r.Properties, message.PropertyKeys)))),
	}
	if names.IsSystem(out.Topic) {
		out.RealTopic = string(message.Lookup(r.Properties, message.PropertyRealTopic))
	}
	_, out.Removed = m.removals.RemovalOf(&r.Record)
	out.Batch, _ = m.batches.Of(r) // the message's page reports the error
	for i, cell := range m.columns.Of(&r.Record) {
		text := clip(cell.Text, rowBody)
		if !cell.IsText {
			text = readableJSON(text)
		}
		out.Cells = append(out.Cells, named{Name: m.columns.Names()[i], Value: text})
	}
	for name, value := range message.Properties(r.Properties).All() {
		if out.Cut = len(out.Properties) == openProperties; out.Cut {
			break
		}
		out.Properties = append(out.Properties, named{Name: clip([]byte(name), rowWord), Value: clip([]byte(value), rowBody)})
	}
	m.addBody(&out, &r.Record)
	return out
}

func (m *rowMaker) addBody(out *row, r *commitlog.Record) {
	d, err := m.bodies.Decode(r)
	if text := describe(r); text != "" {
		d = body.Decoded{Text: []byte(text)}
	} else if err != nil || d.Kind == body.Binary {
		if d.Plain == nil {
			d.Plain = r.Body
		}
		out.Kind, d = "binary", body.Decoded{Text: []byte(names.EscapeControls(clip(body.EscapeForeign(d.Plain), openBody)))}
		if errors.Is(err, body.ErrNotUTF8) {
			out.Kind = "not UTF-8 (see --charset)"
		}
	}
	text := clip(d.Text, openBody)
	out.Open, out.Cut = []token{{Text: text}}, out.Cut || len(d.Text) > openBody
	if d.JSON {
		out.Open, text = formatJSON(text), readableJSON(text)
	}
	out.Body = clip([]byte(text), rowBody)
	for _, name := range where.FieldsOf(d, offeredFields) {
		if len(m.fields) < offeredFields && len(name) <= rowWord && !slices.Contains(m.fields, name) && !slices.Contains(m.columns.Names(), name) {
			m.fields = append(m.fields, name)
		}
	}
}

func firstKeys(keys iter.Seq[string]) (first []string) {
	for key := range keys {
		if len(first) == rowKeys {
			return append(first, "…")
		}
		first = append(first, clip([]byte(key), rowWord))
	}
	return first
}

// describe decodes a record that the store has written for itself. It returns "" for others.
func describe(r *commitlog.Record) string {
	return cmp.Or(batchlog.Describe(r), timerindex.Describe(r), catalog.Describe(r))
}
