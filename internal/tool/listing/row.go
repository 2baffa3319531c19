package listing

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Row is a record of the commit log in JSON.
type Row struct {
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
	Batch                     read.Batch        `json:"batch,omitzero"`
	Trailer                   *TrailerRow       `json:"batchNote,omitempty"`
	Catalog                   string            `json:"catalog,omitempty"`    // the content of a record of the catalog
	RemovedAt                 int64             `json:"removedAt,omitempty"`  // physical offset of the trim or deletion
	Archive                   string            `json:"archive,omitempty"`    // "compaction" or "tiered"; physicalOffset is then -1
	FileOffset                *int64            `json:"fileOffset,omitempty"` // of an archived record
	Columns                   map[string]any    `json:"columns,omitempty"`
	HeaderFields

	// The exact bytes of the fields that are not UTF-8.
	TopicBase64      []byte `json:"topicBase64,omitempty"`
	PropertiesBase64 []byte `json:"propertiesBase64,omitempty"`
	BodyBase64       []byte `json:"bodyBase64,omitempty"`
}

// ExactBytes names the fields that keep the bytes which are not UTF-8.
func (Row) ExactBytes() string {
	return "bodyBase64, propertiesBase64 and topicBase64 keep them, and --body plain-base64 encodes every body"
}

// TrailerRow is the trailer of an atomic batch in JSON.
type TrailerRow struct {
	Offsets   []TrailerOffset `json:"offsets,omitempty"`
	IDs       []string        `json:"ids,omitempty"`
	IDsBase64 [][]byte        `json:"idsBase64,omitempty"` // all ids, if one is not UTF-8
	Window    int64           `json:"windowMs"`
	Invalid   string          `json:"invalid,omitempty"` // why the trailer cannot be decoded
}

// TrailerOffset is a consumer offset that an atomic batch commits.
type TrailerOffset struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	QueueID int32  `json:"queueId"`
	Offset  int64  `json:"offset"`
	Before  int64  `json:"before"`
}

// decodeTrailer decodes the trailer of a batch. It returns nil for any other record.
func decodeTrailer(r *read.LogRecord) *TrailerRow {
	if !batchlog.IsTrailer(&r.Record) {
		return nil
	}
	trailer, err := batchlog.DecodeTrailer(r.Body)
	if err != nil {
		return &TrailerRow{Invalid: err.Error()}
	}
	row := &TrailerRow{IDs: trailer.IDs, Window: trailer.Window}
	for _, o := range trailer.Offsets {
		o.Topic, o.Group = names.Show(o.Topic), names.Show(o.Group)
		row.Offsets = append(row.Offsets, TrailerOffset(o))
	}
	if slices.ContainsFunc(trailer.IDs, func(id string) bool { return !utf8.ValidString(id) }) {
		for _, id := range trailer.IDs {
			row.IDsBase64 = append(row.IDsBase64, []byte(id))
		}
	}
	return row
}

// Row returns a record's JSON row.
func (l *Lister) Row(r *read.LogRecord, batch read.Batch) Row {
	sum := md5.Sum(r.Body)
	row := Row{
		File: r.File, PhysicalOffset: r.PhysicalOffset, StoreSize: r.Size, Magic: fmt.Sprintf("%08x", r.Magic),
		Topic: names.Show(string(r.Topic)), QueueID: r.QueueID, QueueOffset: r.QueueOffset, Flag: r.Flag, SysFlag: int32(r.SysFlag),
		BornTimestamp: r.BornTimestamp, BornHost: r.BornHost.String(), StoreTimestamp: r.StoreTimestamp,
		StoreHost: r.StoreHost.String(), ReconsumeTimes: r.ReconsumeTimes,
		PreparedTransactionOffset: r.PreparedTransactionOffset, BodyCRC: r.BodyCRC, BodyLength: len(r.Body),
		BodyMD5: hex.EncodeToString(sum[:]), MsgID: r.ID(), Properties: l.Properties(r), Damaged: r.Damaged,
		InBatch: r.InBatch, TopicBase64: UnlessUTF8(r.Topic), PropertiesBase64: UnlessUTF8(r.Properties),
		Batch: batch, Trailer: decodeTrailer(r), Catalog: names.ShowAll(catalog.Describe(&r.Record)), HeaderFields: HeadersOf(message.Properties(r.Properties)),
	}
	row.Columns = l.columnValues(r)
	row.Archive = r.Archive
	if r.Archive != "" {
		row.FileOffset = new(r.FileOffset)
	}
	if l.Removals != nil {
		if e, removed := l.Removals.RemovalOf(&r.Record); removed {
			row.RemovedAt = e.At
		}
	}
	if l.BodyForm != "" {
		body := string(l.Body(r))
		row.Body = &body
		if !utf8.ValidString(body) {
			row.BodyBase64 = []byte(body)
		}
	}
	return row
}

// UnlessUTF8 returns b, or nil if a JSON string can hold it.
func UnlessUTF8(b []byte) []byte {
	if utf8.Valid(b) {
		return nil
	}
	return b
}
