package listing

import (
	"bytes"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/message"
)

// PendingRow is a message of pending or resend in JSON.
type PendingRow struct {
	Kind           string   `json:"kind,omitempty"`
	Retrying       bool     `json:"retrying,omitempty"`
	Topic          string   `json:"topic"`
	QueueID        int32    `json:"queueId"`
	Group          string   `json:"group,omitempty"`
	Keys           []string `json:"keys"`
	Tag            string   `json:"tag,omitempty"`
	Due            int64    `json:"due,omitempty"` // ms
	ReconsumeTimes int32    `json:"reconsumeTimes"`
	Attempts       int      `json:"attempts"`
	JobID          string   `json:"jobId,omitempty"` // as in package workqueue
	LastError      string   `json:"lastError,omitempty"`
	UniqueKey      string   `json:"uniqKey,omitempty"`
	MsgID          string   `json:"msgId"`
	PhysicalOffset int64    `json:"physicalOffset"`
	StoreTimestamp int64    `json:"storeTimestamp"`
	StoredTopic    string   `json:"storedTopic"`
	StoredQueueID  int32    `json:"storedQueueId"`
	QueueOffset    int64    `json:"queueOffset"`  // in the stored queue
	To             string   `json:"to,omitempty"` // the destination of resend
	Body           *string  `json:"body,omitempty"`
	BodyBase64     []byte   `json:"bodyBase64,omitempty"` // if the body is not UTF-8

	Columns map[string]any `json:"columns,omitempty"`
}

// ExactBytes marks the row as users' data; see [Row.ExactBytes].
func (PendingRow) ExactBytes() string { return "" }

// PendingRowOf returns the JSON row of a pending message.
func PendingRowOf(it *pending.Item) PendingRow {
	r := &it.Record
	m := message.Message{Properties: message.Properties(r.Properties)}
	return PendingRow{
		Kind: it.Kind, Topic: names.Show(it.Topic), QueueID: it.QueueID, Group: names.Show(it.Group), Keys: append([]string{}, m.Keys()...),
		Tag: m.Tag(), Due: it.Due, ReconsumeTimes: r.ReconsumeTimes, UniqueKey: m.Property(message.PropertyUniqueKey), MsgID: r.ID(),
		PhysicalOffset: r.PhysicalOffset, StoreTimestamp: r.StoreTimestamp, StoredTopic: names.Show(string(r.Topic)), StoredQueueID: r.QueueID,
		QueueOffset: r.QueueOffset, JobID: jobIDOf(it), Attempts: it.Attempts, LastError: it.LastError, Retrying: it.Retrying,
	}
}

// jobIDOf returns the id of an item's job, or "" if the item is no job or does not name its original.
func jobIDOf(it *pending.Item) string {
	r := &it.Record
	if it.Kind == pending.Timer && !names.OfGroup([]byte(it.Topic)) {
		return jobid.OfTimer(&r.Record, it.QueueID).String()
	}
	original := backlog.Original{QueueID: r.QueueID, Offset: r.QueueOffset, Timed: jobid.Stated(&r.Record)}
	if names.OfGroup(r.Topic) && string(r.Topic) != it.Topic {
		original = backlog.OriginalOf(&r.Record)
	} else if it.Kind != pending.Unacknowledged {
		return ""
	}
	if original.Offset < 0 {
		return ""
	}
	return original.ID().String()
}

// PendingRow is [PendingRowOf] with the body in the chosen form.
func (l *Lister) PendingRow(it *pending.Item) PendingRow {
	row := PendingRowOf(it)
	row.Columns = l.columnValues(new(AsSent(it)))
	if l.BodyForm != "" {
		b := l.Body(&it.Record)
		row.Body, row.BodyBase64 = new(string(b)), bytes.Clone(UnlessUTF8(b))
	}
	return row
}

// PendingHeads returns the headings for [Lister.AddPendingCells].
func PendingHeads() []string {
	heads := append([]string{"kind", "due", "group", "storedTopic", "storedQueue"}, Heads()...)
	return slices.Insert(heads, slices.Index(heads, "properties"), "attempts", "lastError")
}

// AddPendingCells is [Lister.AddCells] for a pending message, under the topic that its producer named. Leave Removals nil for it.
func (l *Lister) AddPendingCells(w *Sheet, it *pending.Item) error {
	r, due := &it.Record, ""
	if it.Due != 0 {
		due = Clock(it.Due)
	}
	for _, cell := range []string{it.Kind, due, names.Show(it.Group), names.Show(string(r.Topic))} {
		w.Text([]byte(cell))
	}
	w.Number(int64(r.QueueID))
	sent := AsSent(it)
	properties := l.Properties(&sent)
	l.addHeaderCells(w, &sent, read.Batch{}, properties)
	w.Number(int64(it.Attempts))
	w.Text([]byte(it.LastError))
	return l.addContentCells(w, &sent, properties)
}

// AsSent returns a pending message under the topic and the queue that its producer named.
func AsSent(it *pending.Item) read.LogRecord {
	r := it.Record
	r.Topic, r.QueueID = []byte(it.Topic), it.QueueID
	return r
}
