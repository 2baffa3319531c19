package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/beyond"
	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/timerindex"
	"github.com/rocketstore/rocketstore/internal/transfer"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// exporter is one run of export.
type exporter struct {
	*app
	dir          *inspect.Dir
	chosen       *selection
	body, format string
	withRemoved  bool

	removals   *inspect.Catalog
	archives   *beyond.Set
	delays     config.DelayOffsets
	timerState func(*commitlog.Record) transfer.TimerState
	leftOut    int64           // removed messages
	written    map[string]bool // the keys whose present values are in the output
}

// errLeftOut tells [selection.each] that a record does not count toward the limit.
var errLeftOut = errors.New("the record is left out")

func (x *exporter) run(ctx context.Context) error {
	x.removals, x.written = x.catalog(ctx, x.dir), map[string]bool{}
	x.archives = x.dir.Archives()
	defer x.archives.Close()
	if x.removals.Last.Next > 0 {
		_, _ = config.Load[mappedfile.File](mappedfile.IOFS(x.dir.FS()), &x.delays) // without it, the store too delivers them again
		if err := x.writeOutlived(ctx); err != nil {
			return err
		}
	}
	err := x.chosen.each(ctx, x.app, x.dir, func(r *inspect.LogRecord, _ inspect.Batch) error { return x.write(ctx, r) })
	if err == nil {
		x.reportLeftOut()
	}
	return err
}

func (x *exporter) write(ctx context.Context, r *inspect.LogRecord) error {
	if r.Damaged != "" {
		return nil
	}
	if catalog.Is(&r.Record) {
		decoded, err := catalog.Decode(&r.Record)
		if err != nil {
			x.missing(fmt.Errorf("the record at %d is left out: %w", r.PhysicalOffset, err))
		}
		return x.writeEntries(r, decoded.Entries)
	}
	if _, removed := x.removals.RemovalOf(&r.Record); removed && !x.withRemoved {
		x.leftOut++
		if outcome := r.Record; transfer.RollBack(&outcome) {
			return x.exportBytes(&outcome, inspect.WithPlainBody(&outcome, nil), x.format, transfer.Marks{})
		}
		return errLeftOut
	}
	var state transfer.TimerState
	switch topic := string(r.Topic); {
	case topic == systopic.Schedule && x.isTargetTrimmed(r):
		if next, _ := x.delays.Table.Get(r.QueueID + 1); r.QueueOffset < next {
			return errLeftOut
		}
	case topic == systopic.Timer && (x.format != "raw" || x.isTargetTrimmed(r)):
		if x.timerState == nil {
			if x.timerState = x.timerStates(ctx, x.dir, r.PhysicalOffset); ctx.Err() != nil {
				return x.chosen.cursor.resumable(ctx.Err())
			}
		}
		if state = x.timerState(&r.Record); state == transfer.TimerFinished && x.format == "raw" {
			return errLeftOut
		}
	}
	return x.exportRecord(r, x.body, x.format, transfer.Marks{Timer: state, Compacted: x.archives.IsCompacted(string(r.Topic))})
}

// isTargetTrimmed reports whether the queue of a delayed or timed message was trimmed later. Delivering the message once more
// could then bring back a removed copy.
func (x *exporter) isTargetTrimmed(r *inspect.LogRecord) bool {
	t, _ := timerindex.Parse(&r.Record)
	e, removed := x.removals.RemovalOf(&commitlog.Record{Topic: t.Topic, QueueID: t.QueueID, PhysicalOffset: r.PhysicalOffset})
	return removed && e.Kind == catalog.Trim
}

// writeEntries writes the chosen entries as the record r of the catalog. With a cursor, removals pass most filters, because an
// earlier call may have written their messages.
func (x *exporter) writeEntries(r *inspect.LogRecord, entries []catalog.Entry) error {
	matches, topics := x.dir.Match(&x.chosen.filter, r), x.chosen.topics
	var kept []catalog.Entry
	for _, e := range entries {
		switch {
		case !e.IsRemoval():
			if matches && x.body != "redacted" {
				kept = append(kept, e)
				if now, ok := x.removals.Value(e.Name); ok && now.At <= e.At {
					x.written[e.Name] = true
				}
			}
		case x.withRemoved:
		case matches, x.chosen.cursor != "" && (len(topics) == 0 || slices.Contains(topics, e.Name)):
			kept = append(append(kept, x.queueEnds(e)...), e)
		}
	}
	if len(kept) == 0 {
		return errLeftOut
	}
	return x.exportBytes(&r.Record, inspect.WithPlainBody(&r.Record, catalog.AppendBody(nil, kept)), x.format, transfer.Marks{})
}

// queueEnds returns trims that tell import where the queues of a deleted topic continue.
func (x *exporter) queueEnds(e catalog.Entry) (trims []catalog.Entry) {
	if e.Kind != catalog.DeleteTopic {
		return nil
	}
	floors := x.removals.Floors(e.Name)
	for _, id := range slices.Sorted(maps.Keys(floors)) {
		trims = append(trims, catalog.Entry{Kind: catalog.Trim, Name: e.Name, QueueID: id, Before: floors[id]})
	}
	return trims
}

// writeOutlived makes records for the entries whose own records retention has deleted.
func (x *exporter) writeOutlived(ctx context.Context) error {
	var first inspect.LogRecord
	for r, err := range x.dir.Log(ctx, inspect.LogRange{}, func(inspect.Finding) {}) {
		if err == nil && r.Damaged == "" { // the export itself reports the others
			first = r
			break
		}
	}
	for r, err := range x.dir.WithArchived(ctx, nil, inspect.ArchiveOptions{ByTime: true, OlderOnly: true}, func(inspect.Finding) {}) {
		if err == nil { // import places archived messages by their time, and these entries do not concern them
			first.StoreTimestamp = min(first.StoreTimestamp, r.StoreTimestamp)
			break
		}
	}
	byRecord, limits := map[int64][]catalog.Entry{}, x.chosen.limits
	for _, e := range slices.AppendSeq(x.removals.Removals(), x.removals.Values("")) {
		if e.At < first.PhysicalOffset && e.At >= limits.From && (limits.To == 0 || e.At < limits.To) {
			byRecord[e.At] = append(byRecord[e.At], e)
		}
	}
	for _, at := range slices.Sorted(maps.Keys(byRecord)) {
		r := inspect.LogRecord{Record: commitlog.Record{
			Magic: commitlog.MagicV1, Topic: []byte(systopic.Catalog), PhysicalOffset: at,
			BornTimestamp: first.StoreTimestamp, StoreTimestamp: first.StoreTimestamp,
		}}
		if err := x.writeEntries(&r, byRecord[at]); err != nil && !errors.Is(err, errLeftOut) {
			return err
		}
	}
	return nil
}

func (x *exporter) reportRemoved() {
	if x.leftOut > 0 {
		x.remark(fmt.Sprintf("trimmed or deleted messages that were left out: %d (--removed exports them)", x.leftOut))
	}
}

func (x *exporter) reportLeftOut() {
	x.reportRemoved()
	if x.format == "raw" && len(x.archives.Compacted) > 0 {
		x.remark("--format raw does not mark compacted topics, so import makes them ordinary: " + strings.Join(x.archives.Compacted, ", "))
	}
	var keys []string
	for e := range x.removals.Values("") {
		if !x.written[e.Name] && (x.chosen.cursor == "" || e.At >= x.chosen.limits.From) {
			keys = append(keys, e.Name)
		}
	}
	if len(keys) > 0 {
		x.remark(fmt.Sprintf(`values that were left out: %d, such as "%s" (they are the bodies in the topic %s)`, len(keys), keys[0], systopic.Catalog))
	}
}
