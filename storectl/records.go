package main

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/batchlog"
	"github.com/rocketstore/rocketstore/internal/beyond"
	"github.com/rocketstore/rocketstore/internal/body"
	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/naming"
	"github.com/rocketstore/rocketstore/internal/sheet"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/timerindex"
	"github.com/rocketstore/rocketstore/message"
)

// recordRow is a record of the commit log in JSON.
type recordRow struct {
	File                      string            `json:"file"`
	PhysicalOffset            int64             `json:"physicalOffset"`
	StoreSize                 int32             `json:"storeSize"`
	Magic                     string            `json:"magic"` // 8 hex digits
	Topic                     string            `json:"topic"`
	QueueID                   int32             `json:"queueId"`
	QueueOffset               int64             `json:"queueOffset"`
	Flag                      int32             `json:"flag"`
	SysFlag                   int32             `json:"sysFlag"`
	BornTimestamp             int64             `json:"bornTimestamp"`
	BornHost                  string            `json:"bornHost"`
	StoreTimestamp            int64             `json:"storeTimestamp"`
	StoreHost                 string            `json:"storeHost"`
	ReconsumeTimes            int32             `json:"reconsumeTimes"`
	PreparedTransactionOffset int64             `json:"preparedTransactionOffset"`
	BodyCRC                   uint32            `json:"bodyCRC"`
	BodyLength                int               `json:"bodyLength"`
	BodyMD5                   string            `json:"bodyMd5"` // of the body as stored
	MsgID                     string            `json:"msgId"`
	Properties                map[string]string `json:"properties"`
	Body                      *string           `json:"body,omitempty"`
	Damaged                   string            `json:"damaged,omitempty"`
	InBatch                   bool              `json:"inBatch,omitempty"`
	Batch                     inspect.Batch     `json:"batch,omitzero"`
	Note                      *noteRow          `json:"batchNote,omitempty"`
	Catalog                   string            `json:"catalog,omitempty"`    // the content of a record of the catalog
	RemovedAt                 int64             `json:"removedAt,omitempty"`  // physical offset of the trim or deletion
	Archive                   string            `json:"archive,omitempty"`    // "compaction" or "tiered"; physicalOffset is then -1
	FileOffset                *int64            `json:"fileOffset,omitempty"` // of an archived record
	headerFields

	// The exact bytes of the fields that are not UTF-8.
	TopicBase64      []byte `json:"topicBase64,omitempty"`
	PropertiesBase64 []byte `json:"propertiesBase64,omitempty"`
	BodyBase64       []byte `json:"bodyBase64,omitempty"`
}

// noteRow is the note of an atomic batch in JSON.
type noteRow struct {
	Offsets   []noteOffset `json:"offsets,omitempty"`
	IDs       []string     `json:"ids,omitempty"`
	IDsBase64 [][]byte     `json:"idsBase64,omitempty"` // all ids, if one is not UTF-8
	Window    int64        `json:"windowMs"`
	Invalid   string       `json:"invalid,omitempty"` // why the note cannot be decoded
}

type noteOffset struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	QueueID int32  `json:"queueId"`
	Offset  int64  `json:"offset"`
	Before  int64  `json:"before"`
}

// decodeNote decodes the note of a batch. It returns nil for any other record.
func decodeNote(r *inspect.LogRecord) *noteRow {
	if !batchlog.IsNote(&r.Record) {
		return nil
	}
	note, err := batchlog.DecodeNote(r.Body)
	if err != nil {
		return &noteRow{Invalid: err.Error()}
	}
	row := &noteRow{IDs: note.IDs, Window: note.Window}
	for _, o := range note.Offsets {
		o.Topic, o.Group = naming.Show(o.Topic), naming.Show(o.Group)
		row.Offsets = append(row.Offsets, noteOffset(o))
	}
	if slices.ContainsFunc(note.IDs, func(id string) bool { return !utf8.ValidString(id) }) {
		for _, id := range note.IDs {
			row.IDsBase64 = append(row.IDsBase64, []byte(id))
		}
	}
	return row
}

// batchOf returns the atomic batch of a record, and reports a read error.
func (a *app) batchOf(batches *inspect.BatchFinder, r *inspect.LogRecord) inspect.Batch {
	batch, err := batches.Of(r)
	if err != nil {
		a.trouble(err)
	}
	return batch
}

// records prints records of the commit log.
type records struct {
	*table
	dir      *inspect.Dir
	removals *inspect.Catalog
	body     string // the value of --body; empty omits bodies
	format   string // the value of --format
	sheet    *sheet.Writer
	bodies   *body.Reader

	undecoded      int64 // bodies that were printed as bytes
	firstUndecoded error
}

var errBody = errors.New(`--body must be "text", "base64", "plain", "plain-base64", "decoded" or "redacted"`)

// bodyFlag adds --body.
func bodyFlag(cmd *cobra.Command, body *string) {
	cmd.Flags().StringVar(body, "body", "", "print bodies: text or base64 (as stored), plain or plain-base64 (decompressed), decoded (also gzip, charsets and protobuf), redacted (size and hash)")
}

func (a *app) records(d *inspect.Dir, form string) (*records, error) {
	columns := []column{{"OFFSET", -12}, {"SIZE", -7}, {"TOPIC", 24}, {"QUEUE", -5}, {"QOFFSET", -9}, {"STORED", 24}, {"TAG", 10}, {"KEYS", 20}, {"STATE", 8}}
	switch form {
	case "":
	case "text", "base64", "plain", "plain-base64", "decoded", "redacted":
		columns = append(columns, column{"BODY", 0})
	default:
		return nil, errBody
	}
	removals := &inspect.Catalog{Table: catalog.NewTable()}
	if d != nil {
		removals = a.catalog(a.verb.Context(), d)
	}
	return &records{table: a.table(columns...), dir: d, removals: removals, body: form, bodies: new(body.Decoder).NewReader()}, nil
}

func (p *records) print(r *inspect.LogRecord, batch inspect.Batch) error {
	switch {
	case p.format == "body":
		return p.printBody(r)
	case p.format == "csv":
		return p.printCSV(r, batch)
	case p.app.json:
		return p.row(p.json(r, batch))
	}
	return p.row(nil, p.cells(r, batch)...)
}

// properties parses a record's properties by the rules of the release line that wrote the store, if it is known.
func (p *records) properties(r *inspect.LogRecord) map[string]string {
	if p.dir == nil {
		return message.Properties(r.Properties).Map()
	}
	return p.dir.Properties(r.Properties)
}

// cells returns a record's table row.
func (p *records) cells(r *inspect.LogRecord, batch inspect.Batch) []any {
	properties := p.properties(r)
	keys := properties[message.PropertyKeys]
	if keys == "" {
		keys = properties[message.PropertyUniqueKey]
	}
	cells := []any{
		offsetCell(r), r.Size, string(r.Topic), r.QueueID, r.QueueOffset, clock(r.StoreTimestamp),
		properties[message.PropertyTags], keys, p.states(r, batch),
	}
	if p.body != "" {
		cells = append(cells, p.bodyOf(r))
	}
	return cells
}

// offsetCell returns a record's physical offset, or a dash if it has none.
func offsetCell(r *inspect.LogRecord) any {
	if r.Archive != "" {
		return "-"
	}
	return r.PhysicalOffset
}

// placeOf names a record in a message: by its physical offset, or else by its place in its queue.
func placeOf(r *commitlog.Record) string {
	if r.PhysicalOffset < 0 {
		return beyond.Describe(r)
	}
	return strconv.FormatInt(r.PhysicalOffset, 10)
}

// states returns all that is special about a record.
func (p *records) states(r *inspect.LogRecord, batch inspect.Batch) string {
	states := slices.DeleteFunc([]string{
		state(r), r.Archive, p.removals.DescribeRemoval(&r.Record), batch.String(),
		batchlog.Describe(&r.Record), timerindex.Describe(&r.Record), catalog.Describe(&r.Record),
	}, func(s string) bool { return s == "" })
	return strings.Join(states, "; ")
}

// json returns a record's JSON row.
func (p *records) json(r *inspect.LogRecord, batch inspect.Batch) recordRow {
	sum := md5.Sum(r.Body)
	row := recordRow{
		File: r.File, PhysicalOffset: r.PhysicalOffset, StoreSize: r.Size, Magic: fmt.Sprintf("%08x", r.Magic),
		Topic: naming.Show(string(r.Topic)), QueueID: r.QueueID, QueueOffset: r.QueueOffset, Flag: r.Flag, SysFlag: int32(r.SysFlag),
		BornTimestamp: r.BornTimestamp, BornHost: r.BornHost.String(), StoreTimestamp: r.StoreTimestamp,
		StoreHost: r.StoreHost.String(), ReconsumeTimes: r.ReconsumeTimes,
		PreparedTransactionOffset: r.PreparedTransactionOffset, BodyCRC: r.BodyCRC, BodyLength: len(r.Body),
		BodyMD5: hex.EncodeToString(sum[:]), MsgID: r.ID(), Properties: p.properties(r), Damaged: r.Damaged,
		InBatch: r.InBatch, TopicBase64: unlessUTF8(r.Topic), PropertiesBase64: unlessUTF8(r.Properties),
		Batch: batch, Note: decodeNote(r), Catalog: naming.ShowAll(catalog.Describe(&r.Record)), headerFields: headersOf(message.Properties(r.Properties)),
	}
	if row.Archive = r.Archive; r.Archive != "" {
		row.FileOffset = new(r.FileOffset)
	}
	if e, removed := p.removals.RemovalOf(&r.Record); removed {
		row.RemovedAt = e.At
	}
	if p.body != "" {
		body := p.bodyOf(r)
		if row.Body = &body; !utf8.ValidString(body) {
			row.BodyBase64 = []byte(body)
		}
	}
	return row
}

// bodyOf returns a record's body in the form chosen by --body.
func (p *records) bodyOf(r *inspect.LogRecord) string { return string(p.bodyBytes(r)) }

// bodyBytes is like bodyOf. The result is valid until the next call.
func (p *records) bodyBytes(r *inspect.LogRecord) []byte {
	b := r.Body
	switch p.body {
	case "":
		return nil
	case "decoded":
		if !systopic.Added(string(r.Topic)) {
			b = p.decode(r.Record)
		}
	case "plain", "plain-base64":
		plain, err := inspect.PlainBody(&r.Record)
		if err == nil {
			b = plain
		} else if r.Damaged == "" {
			p.app.missing(fmt.Errorf("record at %s, its body is printed as stored: %w", placeOf(&r.Record), err))
		}
	case "redacted":
		b = inspect.RedactedBody(b)
	}
	if p.body == "base64" || p.body == "plain-base64" {
		return base64.StdEncoding.AppendEncode(nil, b)
	}
	return b
}

// state returns a record's STATE column.
func state(r *inspect.LogRecord) string {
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
