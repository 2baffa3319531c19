package why

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// placesOf returns a record as each queue that concerns the request has it: its own queue, and its light queues.
// A request that names a light queue concerns only that one. Any other concerns the queues that its group reads.
func (w *tracer) placesOf(r *read.LogRecord) []read.LogRecord {
	places := []read.LogRecord{*r}
	derive.LightClaims(&r.Record, func(queue []byte, offset int64) {
		light := *r
		light.Record = derive.AsClaim(&r.Record, queue, offset)
		places = append(places, light)
	})
	places = slices.DeleteFunc(places, func(p read.LogRecord) bool {
		if names.IsLight(w.q.Topic) {
			return string(p.Topic) != w.q.Topic
		}
		return !w.isRead(string(p.Topic))
	})
	if len(places) == 0 {
		return append(places, *r)
	}
	return places
}

// isRead reports whether the requested group has an offset in a topic. Without such a group, any group counts.
func (w *tracer) isRead(topic string) bool {
	for key := range w.Offsets.Table.All() {
		if t, group := config.SplitKey(key); t == topic && (w.q.Group == "" || group == w.q.Group) {
			return true
		}
	}
	return false
}

// followPlace traces the record r through one of its queues.
func (w *tracer) followPlace(ctx context.Context, r, place *read.LogRecord) error {
	if isClaim(r, place) {
		_ = w.stepAt(r, "light queue", StepOK, "offset %d of %s", place.QueueOffset, place.Topic)
	}
	if err := w.checkRemovalAt(ctx, place); err != nil {
		return err
	}
	if err := w.checkPlace(ctx, place); err != nil {
		return err
	}
	if err := w.readHistory(ctx, r); err != nil {
		return err
	}
	unreadDeadLetter := isDeadLetter(r) && !w.isRead(string(r.Topic))
	if unreadDeadLetter && (w.q.Group == "" || w.q.Group == w.ownerOf(r)) {
		return nil // nobody waits for it there
	}
	if err := w.checkSettings(place); err != nil {
		return err
	}
	return w.checkGroups(ctx, place)
}

// isClaim reports whether a place of a record is in one of its light queues.
func isClaim(r, place *read.LogRecord) bool {
	return !derive.IsOwn(&r.Record, string(place.Topic), place.QueueID)
}
