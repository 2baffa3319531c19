package history

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// ListReadable is [List] for a caller that only reads, and can do without the objects whose key is missing. It fails with
// [pack.ErrKey] only if the keys fit no pack and no state, or if plain and encrypted objects are mixed.
//
// The sums in a name are encrypted too, so a locked object cannot be linked, and is in no history. Its offsets and times are plain.
// The caller must use them to tell what its answer lacks: the histories alone look like those of an older, complete backup.
func ListReadable(ctx context.Context, b bucket.Bucket, keys *pack.Keys) (*Listing, error) {
	l, err := list(ctx, b, keys)
	if err == nil && len(l.Locked) > 0 && len(l.Packs)+len(l.States) == 0 {
		return nil, fmt.Errorf("list the backup: %w", KeyError(l.Locked))
	}
	return l, err
}

// KeyError names the keys that some locked objects need. It matches [pack.ErrKey], and is nil without objects.
func KeyError(locked []Object) error {
	if len(locked) == 0 {
		return nil
	}
	var ids []string
	for _, o := range locked {
		ids = append(ids, o.KeyID)
	}
	slices.Sort(ids)
	return fmt.Errorf("%w: it needs the key with the id %s for %s (objects: %d); add it to the key file, before the last key",
		pack.ErrKey, strings.Join(slices.Compact(ids), " and "), locked[0], len(locked))
}

// Hides reports whether the locked packs have all of the log between two physical offsets.
func (l *Listing) Hides(from, to int64) bool {
	if from >= to {
		return false
	}
	for _, o := range slices.Backward(l.Locked) {
		if o.IsPack() && o.From < to && to <= o.To {
			to = o.From
		}
	}
	return to <= from
}

// LockedPart is a range that a history lacks, with the locked objects that may have it.
type LockedPart struct {
	Span
	Objects []Object
}

// Err explains why the part cannot be read.
func (p LockedPart) Err() error { return fmt.Errorf("cannot read %v: %w", p.Span, KeyError(p.Objects)) }

// Touches reports whether the part may have records or states between two times in ms, and whether the names prove that.
func (p LockedPart) Touches(since, until int64) (maybe, surely bool) {
	maybe = p.Oldest <= until && since <= p.Time
	return maybe, maybe && slices.ContainsFunc(p.Objects, func(o Object) bool {
		return o.Time <= until || o.IsPack() && o.From >= p.From && o.Oldest <= until
	})
}

// LockedParts returns what locked objects may have before the history's packs, between them, and after them.
func (h *History) LockedParts() (parts []LockedPart) {
	if len(h.Locked) == 0 {
		return nil
	}
	own := SpanOf(h.Packs)
	for _, hole := range slices.Concat([]Span{{To: own.From, Time: own.Oldest}}, h.Gaps()) {
		parts = h.appendLocked(parts, hole, func(o Object) bool { return o.IsPack() && max(o.From, hole.From) < min(o.To, hole.To) })
	}
	// A later object may also belong to a history that has gone back, so its offsets do not matter.
	rest := Span{own.To, math.MaxInt64, h.quietUntil(own), math.MaxInt64}
	needed := max(own.To, Newest(h.States).To)
	return h.appendLocked(parts, rest, func(o Object) bool {
		isNeeded := o.IsPack() && max(o.From, own.To) < min(o.To, needed)
		return isNeeded || o.Kind != pack.File && o.Time > rest.Oldest
	})
}

// appendLocked adds the part of a hole that the locked objects in it span, if there are any.
func (l *Listing) appendLocked(parts []LockedPart, hole Span, isIn func(Object) bool) []LockedPart {
	objects := slices.DeleteFunc(slices.Clone(l.Locked), func(o Object) bool { return !isIn(o) })
	if len(objects) == 0 {
		return parts
	}
	first := slices.MinFunc(objects, func(a, b Object) int { return cmp.Compare(a.From, b.From) })
	s := Span{max(hole.From, first.From), min(hole.To, objects[len(objects)-1].To), max(hole.Oldest, first.Oldest), min(hole.Time, newestTime(objects))}
	s.From, s.Oldest = min(s.From, s.To), min(s.Oldest, s.Time)
	return append(parts, LockedPart{s, objects})
}
