package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// ErrAmbiguous means that several histories were written at the same time, so [Point].History must name one.
var ErrAmbiguous = history.ErrAmbiguous

// History is one course that the log has taken. A cut, or a restored store that uploads again, starts another.
type History struct {
	// ID selects the history in a [Point]. It changes as the backup grows, but an earlier one works until its pack is pruned.
	ID string
	// Ranges are the parts in which a restore can end. Gaps are those that the bucket lacks.
	Ranges, Gaps []Range
	// Packs and Bytes count its packs in the bucket, including those that other histories share.
	Packs int
	Bytes int64
	// Writers are the last few stores that have uploaded it, the newest first. A restored store that goes on is a new writer.
	Writers []Writer
	// Locked are the parts that need a key which [Options].Keys lacks. They may belong to another history.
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
	// Partial means that the bucket lacks a state, or older messages that the store had then. A restore needs [Point].Since.
	Partial bool
}

func rangeOf(s history.Span, partial bool) Range {
	return Range{s.From, s.To, time.UnixMilli(s.Oldest), time.UnixMilli(s.Time), partial}
}

func (b *Backup) list(ctx context.Context) (*history.Listing, error) {
	return history.ListReadable(ctx, b.persistent(), (*pack.Keys)(b.opts.Keys))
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

// VerifyOptions configure [Backup.Verify]. The zero value, and nil, work.
type VerifyOptions struct {
	// Store is a store directory whose log is compared with the backup. That finds repairs, which an upload does not notice.
	Store fs.FS
	// Progress receives the bytes fetched, and their total.
	Progress func(done, total int64)
}

// Verified is the result of [Backup.Verify].
type Verified struct {
	Objects int
	Bytes   int64
	// Problems names each changed or missing object. Warnings do not affect a restore.
	Problems, Warnings []string
	// Unchecked names each object that could not be read, as without the right, the key or a thaw. It may well be sound.
	Unchecked []string
}

// Verify fetches and checks every object. It also finds each missing one that another reveals; docs/tools/backup.md has
// the limits. An error means that it could not check everything, or that the bucket has no backup. The result is then
// nil, or has what was found nevertheless.
func (b *Backup) Verify(ctx context.Context, o *VerifyOptions) (*Verified, error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	res, err := l.Verify(ctx, history.VerifyOptions(*cmp.Or(o, &VerifyOptions{})))
	return (*Verified)(res), err
}

// PruneOptions configure [Backup.Prune]. The zero value, and nil, work.
type PruneOptions struct {
	// DryRun only reports what would be deleted.
	DryRun bool
	// History names the history in use. The others go once their ends have MaxAge, except that of the latest upload.
	// By default each keeps its last moment, because its store may only be idle, and Prune fails with [ErrAmbiguous]
	// if a restore would.
	History string
}

// Pruned is the result of [Backup.Prune].
type Pruned struct {
	Deleted []string // names of objects
	Bytes   int64
	// Others has the ids of the further histories that stay.
	Others []string
	// Warnings reports a deletion that the bucket has refused. Prune has stopped there.
	Warnings []string
}

// Prune deletes the objects that are older than [Options].MaxAge, unless a restore to a later moment needs them. It needs
// the whole log that the store had then. Prune also deletes tail packs that a full pack covers, and thins out states
// to one an hour after a day. It is safe beside an upload, and may be interrupted. It deletes nothing if it
// lacks a key, or cannot read an object that it must look at.
func (b *Backup) Prune(ctx context.Context, o *PruneOptions) (*Pruned, error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	res, err := l.Prune(ctx, time.Now(), b.opts.MaxAge, history.PruneOptions(*cmp.Or(o, &PruneOptions{})))
	return (*Pruned)(res), err
}
