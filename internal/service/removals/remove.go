package removals

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Trim stores and applies those of some trims that remove a message. Concurrent calls share their sync.
func (k *Service) Trim(ctx context.Context, trims ...catalog.Entry) error {
	d := k.opts.Batches.NewDraft()
	defer d.Release()
	err := k.turn.Do(ctx, func() error {
		k.unapplied.forget(k.store.Reader().Dispatched())
		trims = slices.DeleteFunc(trims, k.removesNothing) // the last trim of a queue counts, so none may go back
		if err := k.addEntries(d, trims); err != nil {
			return err
		}
		err := k.write(ctx, d, k.shareOf(trims)) // even an empty draft shows that the store still leads
		if _, stored := d.Stored(); stored {
			k.unapplied.add(trims, d.End())
		}
		return err
	})
	if end := k.unapplied.end(); end > 0 { // a trim that was left out may rest on that of another call
		err = cmp.Or(err, k.awaitApplied(ctx, end))
	}
	return err
}

// removesNothing reports whether earlier removals cover a trim. The caller holds the turn.
func (k *Service) removesNothing(trim catalog.Entry) bool {
	q := k.store.Reader().Queue(trim.Name, trim.QueueID)
	if q == nil {
		return true
	}
	first, end := k.served(q)
	if k.store.Encoder().Compacted.Has(trim.Name) { // what a round has dropped here may live on in the log, or in a copy
		first, _ = k.ArchiveFloor(q)
	}
	return min(trim.Before, end) <= max(first, k.unapplied.floor(trim))
}

// DeleteTopics stores and applies the deletion of topics, together with that of their consumer offsets. describe returns
// the value of a topic's entry.
func (k *Service) DeleteTopics(ctx context.Context, describe func(topic string) string, topics ...string) error {
	return k.turn.Do(ctx, func() error {
		d := k.opts.Batches.NewDraft()
		defer d.Release()
		var entries []catalog.Entry
		for _, topic := range topics {
			if value := describe(topic); value != "" || k.isKnown(topic) {
				entries = append(entries, catalog.Entry{Kind: catalog.DeleteTopic, Name: topic, Value: value})
			}
		}
		d.RemoveOffsets(func(topic, _ string) bool { return slices.Contains(topics, topic) })
		if err := k.addEntries(d, entries); err != nil {
			return err
		}
		if err := d.SplitOffsets(); err != nil {
			return err
		}
		return k.commit(ctx, d, k.shareOf(entries))
	})
}

// shareOf returns how much of the reserve some trims or deletions may take.
func (k *Service) shareOf(entries []catalog.Entry) reserve.Use {
	if slices.ContainsFunc(entries, func(e catalog.Entry) bool { return k.store.Encoder().Compacted.Has(e.Name) }) {
		return reserve.Unblocking
	}
	return reserve.Removal
}

// isKnown reports whether the store may have anything of a topic. Otherwise a deletion would raise the format for nothing.
func (k *Service) isKnown(topic string) bool {
	for _, name := range [...]string{topic, names.ScheduleTopic, names.TimerTopic} {
		for range k.store.Reader().Queues(name) {
			return true
		}
	}
	return len(k.store.Progress().Removable(func(t, _ string) bool { return t == topic })) > 0
}

// split returns the first entries that fit into one record, at least one, and the others.
func (k *Service) split(entries []catalog.Entry) (part, rest []catalog.Entry) {
	n := 1
	for room := k.opts.Batches.RecordRoom() - entries[0].Size(); n < len(entries) && entries[n].Size() <= room; n++ {
		room -= entries[n].Size()
	}
	return entries[:n], entries[n:]
}

// addEntries adds the records of entries to a draft.
func (k *Service) addEntries(d *batches.Draft, entries []catalog.Entry) (err error) {
	m := message.Message{Topic: names.CatalogTopic}
	for len(entries) > 0 && err == nil {
		var part []catalog.Entry
		part, entries = k.split(entries)
		m.Body = catalog.AppendBody(m.Body[:0], part)
		err = d.Add(&m)
	}
	return err
}

// commit stores and applies a draft of the service's own.
func (k *Service) commit(ctx context.Context, d *batches.Draft, use reserve.Use) error {
	err := k.write(ctx, d, use)
	if _, stored := d.Stored(); !stored {
		return err
	}
	return cmp.Or(err, k.awaitApplied(ctx, d.End()))
}

// write stores a draft of the service's own, and does not wait for the disk.
func (k *Service) write(ctx context.Context, d *batches.Draft, use reserve.Use) error {
	d.Hurry()
	d.MayUse(use)
	err := d.Commit(ctx)
	if _, stored := d.Stored(); !stored {
		return err
	}
	d.ShowOffsets(ctx, err != nil)
	return cmp.Or(err, k.store.Reader().Unstage(d.End()-1)) // the draft is in the log, even after a failure
}

// awaitApplied waits for the sync of the stored drafts, which end before a physical offset. They take effect even if that
// fails, ctx ends or dispatch is stalled: later deliveries must not pass a deletion that is in the log.
func (k *Service) awaitApplied(ctx context.Context, upTo int64) error {
	unsynced := k.store.AwaitSync(ctx, upTo)
	if unsynced == nil && k.store.WaitPuts(ctx) == nil { // dispatch has applied them
		return nil
	}
	return cmp.Or(unsynced, k.readAhead(upTo))
}
