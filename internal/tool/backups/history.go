package backups

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
)

// History is one course that the log has taken. A cut, or a restored store that uploads again, starts another.
type History struct {
	// ID selects the history in a [backup.Point]. It changes as the backup grows, but an earlier one works until its pack is pruned.
	ID string
	// Ranges are the parts in which a restore can end. Gaps are those that the bucket lacks.
	Ranges, Gaps []Range
	// Packs and Bytes count its packs in the bucket, including those that other histories share.
	Packs int
	Bytes int64
	// Writers are the last few stores that have uploaded it, the newest first. A restored store that goes on is a new writer.
	Writers []Writer
	// Locked are the parts that need a key which the key file lacks. They may belong to another history.
	Locked []Locked
	// Frozen names its objects that are in an archive class. They are not lost, but must be thawed before a read.
	Frozen []string
}

// Writer is a store that has uploaded to a backup.
type Writer struct {
	// Store is its identity, which the members of a group share. Place names its host and directory, or its group.
	// Both are empty for the uploads of v0.4.0.
	Store, Place string
	// Since and Until are the times of its first and its last state in the history.
	Since, Until time.Time
}

// String returns the place and the start of the identity, or "unknown".
func (w Writer) String() string {
	if w.Store == "" {
		return "unknown"
	}
	return saved.Author{Store: w.Store, Place: w.Place}.String()
}

// Locked is a part of a backup that the keys cannot read.
type Locked struct {
	Range
	// Err names the missing keys.
	Err error
}

// Range is a part of a history.
type Range struct {
	From, To     int64 // physical offsets
	Since, Until time.Time
	// Partial means that the bucket lacks a state, or older messages that the store had then. A restore needs [backup.Point].Since.
	Partial bool
}

func rangeOf(s history.Span, partial bool) Range {
	return Range{s.From, s.To, time.UnixMilli(s.Oldest), time.UnixMilli(s.Time), partial}
}

// Histories returns what can be restored, the history with the latest upload first. Only [Backup.Verify] finds damaged objects.
func (b *Backup) Histories(ctx context.Context) (histories []History, _ error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	all, err := l.Histories(ctx)
	for _, h := range all {
		described, err := describeHistory(ctx, h)
		if err != nil {
			return nil, err
		}
		histories = append(histories, described)
	}
	if doubt := l.Doubt(); err == nil && doubt != nil && !errors.Is(doubt, bucket.ErrFrozen) {
		return nil, doubt
	}
	return histories, err
}

func describeHistory(ctx context.Context, h *history.History) (History, error) {
	d := History{ID: h.ID, Packs: len(h.Packs)}
	for _, p := range h.Packs {
		d.Bytes += p.Size
	}
	gaps, err := gapsOf(ctx, h)
	if err != nil {
		return d, err
	}
	for _, gap := range gaps {
		d.Gaps = append(d.Gaps, rangeOf(gap, false))
	}
	for _, part := range h.LockedParts() {
		d.Locked = append(d.Locked, Locked{rangeOf(part.Span, false), part.Err()})
	}
	ranges, err := h.Ranges(ctx)
	if err != nil {
		return d, err
	}
	for _, r := range ranges {
		d.Ranges = append(d.Ranges, rangeOf(r.Span, r.Partial))
	}
	writers, err := h.Writers(ctx)
	for _, w := range writers {
		d.Writers = append(d.Writers, Writer{w.Store, w.Place, time.UnixMilli(w.Since), time.UnixMilli(w.Until)})
	}
	d.Frozen = h.Frozen() // last, because the reads may have found further ones
	return d, err
}

// gapsOf returns the parts of a history that are lost.
func gapsOf(ctx context.Context, h *history.History) (gaps []history.Span, _ error) {
	for _, gap := range h.Gaps() {
		if pruned, err := h.IsPruned(ctx, gap); err != nil {
			return nil, err
		} else if !pruned {
			gaps = append(gaps, gap)
		}
	}
	end, lost, err := h.LostEnd(ctx)
	if lost {
		gaps = append(gaps, end)
	}
	return slices.DeleteFunc(gaps, func(gap history.Span) bool { return h.Hides(gap.From, gap.To) }), err
}

// Verify is [history.Listing.Verify]. The result is nil if the bucket cannot be listed.
func (b *Backup) Verify(ctx context.Context, o history.VerifyOptions) (*history.Verified, error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	return l.Verify(ctx, o)
}

// Prune is [history.Listing.Prune] at the present time.
func (b *Backup) Prune(ctx context.Context, maxAge time.Duration, o history.PruneOptions) (*history.Pruned, error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	return l.Prune(ctx, time.Now(), maxAge, o)
}
