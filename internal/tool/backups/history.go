package backups

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
)

// History is what "backup list" shows of a [history.History].
type History struct {
	// ID selects the history in a [backup.Point]. It changes as the backup grows, but an earlier one works until its pack is pruned.
	ID string
	// Ranges are the parts in which a restore can end. Gaps are those that the bucket lacks.
	Ranges []history.Range
	Gaps   []history.Span
	// Writers are the last few stores that have uploaded it, the newest first. A restored store that goes on is a new writer.
	Writers []history.Writer
	// Locked are the parts that need a key which the key file lacks. They may belong to another history.
	Locked []history.LockedPart
	// Frozen names its objects that are in an archive class. They are not lost, but must be thawed before a read.
	Frozen []string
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

func describeHistory(ctx context.Context, h *history.History) (d History, err error) {
	d.ID = h.ID
	if d.Gaps, err = gapsOf(ctx, h); err != nil {
		return d, err
	}
	d.Locked = h.LockedParts()
	if d.Ranges, err = h.Ranges(ctx); err != nil {
		return d, err
	}
	d.Writers, err = h.Writers(ctx)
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
