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

// Trim stores and applies those of some trims that remove a message. It does not wait for the disk.
func (k *Service) Trim(ctx context.Context, trims ...catalog.Entry) error {
	return k.turn.Do(ctx, func() error {
		// The last trim of a queue counts, so none may go back.
		trims = slices.DeleteFunc(trims, func(e catalog.Entry) bool {
			q := k.store.Reader().Queue(e.Name, e.QueueID)
			if q == nil {
				return true
			}
			first, end := k.served(q)
			if k.store.Encoder().Compacted.Has(e.Name) { // what a round has dropped here may live on in the log, or in a copy
				first, _ = k.ArchiveFloor(q)
			}
			return min(e.Before, end) <= first
		})
		d := k.opts.Batches.NewDraft()
		defer d.Release()
		if err := k.addEntries(d, trims, false); err != nil {
			return err
		}
		return k.commit(ctx, d, k.shareOf(trims)) // even an empty draft shows that the store still leads
	})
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
		if err := k.addEntries(d, entries, false); err != nil {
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
func (k *Service) addEntries(d *batches.Draft, entries []catalog.Entry, wait bool) (err error) {
	m := message.Message{Topic: names.CatalogTopic}
	for len(entries) > 0 && err == nil {
		var part []catalog.Entry
		part, entries = k.split(entries)
		m.Body = catalog.AppendBody(m.Body[:0], part)
		err = d.Add(&m, wait)
	}
	return err
}

// commit stores a draft of the service's own. Once it is stored, it takes effect even if ctx ends or dispatch is stalled.
func (k *Service) commit(ctx context.Context, d *batches.Draft, use reserve.Use) error {
	d.Hurry()
	d.MayUse(use)
	err := d.Commit(ctx)
	if _, stored := d.Stored(); !stored {
		return err
	}
	d.ShowOffsets(ctx, err != nil)
	// The draft is in the log, so each step runs even after a failure.
	err = cmp.Or(err, k.store.Reader().Unstage(d.End()-1))
	waitErr := k.store.WaitReadable(ctx)
	if err == nil && waitErr == nil { // dispatch has applied it
		return nil
	}
	return cmp.Or(err, k.readAhead())
}
