// Package resend sends stored messages again, to their topic or to one group.
//
// A run covers the log as it was at its beginning, so it never meets its own output. It sends the messages in log
// order. Its cursor moves only past messages that the target has accepted.
package resend

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/message"
)

// saveEvery is the number of messages that a kill can repeat.
const saveEvery = 256

// maxCollected limits the bodies of the messages that wait for brokers, in bytes.
const maxCollected = 4 << 20

// The reasons for leaving a record out.
const (
	OfBroker = "the broker's own records, such as waiting timers and open transactions"
	OfCopies = "retries and dead letters, which need --group or their own --topic"
)

// Cursor is the progress of a run. The zero value begins a new one.
type Cursor struct {
	// Last and LastStored are the physical offset and the store time of the log's last record at the beginning.
	Last       int64 `json:"last"`
	LastStored int64 `json:"lastStored"`
	// At is the physical offset of the latest handled record, and NextInQueue the queue offset after its handled messages.
	At          int64 `json:"at"`
	NextInQueue int64 `json:"nextInQueue"`
	// Since and Until keep the times of the filter, because "yesterday" moves.
	Since    int64 `json:"since,omitempty"`
	Until    int64 `json:"until,omitempty"`
	Complete bool  `json:"complete,omitempty"`
	// Archived is the progress in the queues that have a compaction log or tiered storage.
	Archived find.ArchiveProgress `json:"archived,omitempty"`
}

// IsZero reports whether the cursor begins a new run.
func (c *Cursor) IsZero() bool { return reflect.ValueOf(*c).IsZero() }

// Request describes one run. It needs Save, Report, and either Send or Brokers.
type Request struct {
	// DeadOf selects the dead letters of groups. If it is empty, Filter and Range select among all messages.
	DeadOf []string
	Filter find.Filter
	Range  read.LogRange
	Limit  int64 // of the messages of this call; 0 means none
	// ToGroup and ToTopic replace the destination. Without them, a retry or a dead letter goes to its group alone, and any other
	// message to its topic.
	ToGroup, ToTopic string
	// InPlace says that Send appends to the store itself, where no broker creates a missing topic.
	InPlace bool
	// SaveTable writes a table of that store. It is nil in a dry run.
	SaveTable func(config.Table) error

	// Send delivers m, the new form of a stored message. It must not keep its arguments.
	Send func(ctx context.Context, from *pending.Item, m *message.Message) error
	// Brokers replaces Send. It receives many messages at once, so that they share a broker's syncs.
	Brokers *Brokers
	// Meet receives each message that is about to be sent. It may be nil.
	Meet func(from *pending.Item)
	// Save makes the sent messages durable, and then the cursor.
	Save func(Cursor) error
	// Skip receives the error of a message, and the run continues without it. If Skip is nil, the run ends there.
	Skip   func(error)
	Report func(finding.Finding)
}

// Totals counts the messages of one call.
type Totals struct {
	Sent    int64            `json:"sent"`
	Failed  int64            `json:"failed"`
	LeftOut map[string]int64 `json:"leftOut"` // by reason
	// Guessed names a receiving group whose way to consume the store does not show. It was taken for a group of push consumers.
	Guessed string `json:"-"`
}

type run struct {
	Request
	Totals
	dir    *read.Dir
	tables *pending.Tables
	cursor Cursor
	from   int64 // Range.From as the caller gave it

	popping map[pops.Key]bool // nil until it is needed
	created map[string]bool   // retry topics

	// The cursor has not passed the collected messages, which wait for Brokers.
	collected     []*message.Message
	origins       []read.LogRecord // of collected, without bodies and properties
	collectedSize int
}

var errLimit = errors.New("the limit is reached")

// Run sends the selected messages that lie after the cursor.
func Run(ctx context.Context, d *read.Dir, req Request, c Cursor) (Totals, error) {
	r := &run{Request: req, LeftOut: map[string]int64{}, dir: d, tables: pending.LoadTables(d, req.Report), cursor: c, from: req.Range.From}
	r.created = map[string]bool{}
	if c.Complete {
		return r.Totals, nil
	}
	if err := r.begin(ctx); err != nil {
		return r.Totals, err
	}
	r.Filter.Since, r.Filter.Until = r.cursor.Since, r.cursor.Until
	r.Range.From = max(r.Range.From, r.cursor.At)
	if r.Range.To <= 0 || r.Range.To > r.cursor.Last {
		r.Range.To = r.cursor.Last + 1
	}
	send := r.sendSelection
	if len(r.DeadOf) > 0 {
		send = r.sendDead
	}
	err := send(ctx)
	if ctx.Err() == nil { // also the messages before an unreadable record
		err = cmp.Or(r.flush(ctx), err)
	}
	if len(r.origins) > 0 {
		err = cmp.Or(err, ctx.Err())
		r.rewindArchives()
	}
	r.cursor.Complete = err == nil
	if errors.Is(err, errLimit) {
		err = nil
	}
	return r.Totals, errors.Join(err, r.Save(r.cursor)) // the cursor has passed only what was handled before a failure
}

// begin fixes the end of a new run, or checks that the cursor of a resumed one fits the store.
func (r *run) begin(ctx context.Context) error {
	segments, _, err := r.dir.Segments(finding.Ignore)
	if err != nil || len(segments) == 0 {
		return err
	}
	c := &r.cursor
	if !c.IsZero() {
		return r.checkCursor(segments[0])
	}
	*c = Cursor{Last: -1, At: segments[0].Start, Since: r.Filter.Since, Until: r.Filter.Until}
	if list, _ := r.dir.Kept(); !list.IsEmpty() { // the walk reports an unreadable list
		c.At = min(c.At, list.Files[0].From)
	}
	for _, s := range slices.Backward(segments) {
		err := r.dir.EachServed(ctx, r.dir.Log(ctx, read.LogRange{From: s.Start, To: s.End()}, finding.Ignore), func(last *read.LogRecord) error {
			c.Last, c.LastStored = last.PhysicalOffset, last.StoreTimestamp
			return nil
		})
		if err != nil {
			return err
		}
		if c.Last >= 0 {
			break
		}
	}
	c.Last = max(c.Last, 0)
	return r.Save(*c)
}

func (r *run) checkCursor(first derive.Segment) error {
	c := &r.cursor
	last, ok, err := r.dir.RecordAt(c.Last, finding.Ignore)
	if err != nil {
		return err
	}
	if !ok || last.StoreTimestamp != c.LastStored {
		return fmt.Errorf("the log lacks the cursor's last record, at offset %d: use the same store, or a new cursor file", c.Last)
	}
	list, _ := r.dir.Kept() // as in begin
	if _, amongKept := list.FileAt(c.At); c.At < first.Start && !amongKept {
		r.Report(finding.Finding{
			Kind: finding.Gap, Severity: finding.Warning, File: first.File, From: c.At, To: first.Start,
			Text: fmt.Sprintf("the log from %d to %d was deleted since the last call, so its messages are not sent unless an archive or a kept file has them", c.At, first.Start),
		})
	}
	return nil
}

func (r *run) sendDead(ctx context.Context) error {
	o := r.archiveOptions()
	q := pending.Query{Filter: r.Filter, Groups: r.DeadOf, Kinds: []string{pending.Dead}, Range: o.Range, Archived: o.Progress}
	for it, err := range pending.List(ctx, r.dir, q, r.Report) {
		if err == nil {
			err = r.sendOne(ctx, &it)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) sendSelection(ctx context.Context) error {
	removals, err := removal.ReadCatalog(ctx, r.dir, r.Report)
	if err != nil {
		return err
	}
	return r.dir.EachServed(ctx, r.records(ctx), func(stored *read.LogRecord) error {
		if _, removed := removals.RemovalOf(&stored.Record); removed || names.Added(string(stored.Topic)) {
			return nil
		}
		for _, m := range r.messages(stored) {
			it := r.tables.Origin(&m)
			it.Record, it.PhysicalOffset = m, m.PhysicalOffset
			switch topic := string(m.Topic); {
			case !m.SysFlag.Queued(), names.IsSystem(topic) && topic != names.BenchmarkTopic:
				r.LeftOut[OfBroker]++
			case names.OfGroup(m.Topic) && !pending.NamesTopic(&r.Filter, m.Topic):
				r.LeftOut[OfCopies]++
			default:
				if err := r.sendOne(ctx, &it); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// records yields the records of the range, wherever they lie.
func (r *run) records(ctx context.Context) iter.Seq2[read.LogRecord, error] {
	return find.WithArchived(ctx, r.dir, r.dir.Log(ctx, r.Range, r.Report), r.archiveOptions(), r.Report)
}

// archiveOptions continues among the archived messages at the cursor, and lets the walk update it.
func (r *run) archiveOptions() find.ArchiveOptions {
	progress := find.ArchiveProgress{}
	maps.Copy(progress, r.cursor.Archived)
	o := find.ArchiveOptions{Filter: r.Filter, Range: r.Range, Progress: progress}
	r.cursor.Archived = progress
	if r.cursor.NextInQueue == 0 { // nothing of the log is handled yet
		o.Range.From = r.from
	}
	return o
}

// messages returns the selected messages of a record. The id of a batch selects all its messages.
func (r *run) messages(stored *read.LogRecord) []read.LogRecord {
	list := find.Messages(r.dir, &r.Filter, stored)
	if len(list) == 1 && read.IsPacked(&list[0]) {
		return find.Messages(r.dir, &find.Filter{Where: r.Filter.Where}, stored)
	}
	return list
}

func (r *run) sendOne(ctx context.Context, it *pending.Item) error {
	from := &it.Record
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case from.PhysicalOffset == r.cursor.At && from.QueueOffset < r.cursor.NextInQueue:
		return nil
	case r.Limit > 0 && r.Sent == r.Limit:
		return errLimit
	}
	m, err := r.renew(ctx, it)
	if err == nil && r.InPlace {
		err = r.ensureTopic(m.Topic)
	}
	if err == nil && r.Meet != nil {
		r.Meet(it)
	}
	switch {
	case err != nil:
	case r.Brokers == nil:
		err = r.Send(ctx, it, m)
	default:
		err = prepareForBrokers(m)
		if err == nil {
			return r.collect(ctx, from, m)
		}
	}
	if err := r.flush(ctx); err != nil { // the earlier messages come first
		return err
	}
	return r.record(ctx, from, err)
}

// record counts the outcome of a message, and moves the cursor past it. If it returns an error, the run ends.
func (r *run) record(ctx context.Context, from *read.LogRecord, err error) error {
	switch {
	case err == nil:
		r.Sent++
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		r.Failed++
		err = fmt.Errorf("%s: %w", archived.Describe(&from.Record), err)
		if r.Skip == nil {
			return err
		}
		r.Skip(err)
	}
	r.cursor.Archived.Pass(from)
	if from.Archive == "" {
		r.cursor.At, r.cursor.NextInQueue = from.PhysicalOffset, from.QueueOffset+1
	}
	if (r.Sent+r.Failed)%saveEvery == 0 {
		return r.Save(r.cursor)
	}
	return nil
}

// collect keeps a message for Brokers. It flushes before each save of the cursor, so that a kill repeats at most saveEvery messages.
func (r *run) collect(ctx context.Context, from *read.LogRecord, m *message.Message) error {
	origin := *from
	origin.Topic, origin.Body, origin.Properties = bytes.Clone(from.Topic), nil, nil
	m.Body = bytes.Clone(m.Body) // the next record reuses the buffer
	r.collected, r.origins = append(r.collected, m), append(r.origins, origin)
	r.collectedSize += len(m.Body)
	accepted := r.Sent + int64(len(r.collected))
	if accepted == r.Limit || (accepted+r.Failed)%saveEvery == 0 || r.collectedSize >= maxCollected {
		return r.flush(ctx)
	}
	return nil
}

// flush sends the collected messages. After an error, origins holds those that the cursor has not passed.
func (r *run) flush(ctx context.Context) error {
	list := r.collected
	if len(list) == 0 {
		return nil
	}
	r.collected, r.collectedSize = nil, 0
	return r.Brokers.sendAll(ctx, list, func(outcome error) error {
		err := r.record(ctx, &r.origins[0], outcome)
		if err == nil || outcome == nil {
			r.origins = r.origins[1:]
		}
		return err
	})
}

// rewindArchives undoes the walk's progress past the collected messages that were not sent.
func (r *run) rewindArchives() {
	for i := range r.origins {
		from := &r.origins[i]
		queue := archived.Name{Topic: string(from.Topic), QueueID: from.QueueID}.String()
		if next, known := r.cursor.Archived[queue]; known {
			r.cursor.Archived[queue] = min(next, from.QueueOffset)
		}
	}
}
