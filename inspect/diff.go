package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/diff"
)

// The kinds that [Diff] reports.
const (
	// OnlyHere: an item is missing from the second store. File and Offset refer to the first store.
	OnlyHere Kind = diff.OnlyHere
	// OnlyThere: an item is missing from the first store. File and Offset refer to the second store.
	OnlyThere Kind = diff.OnlyThere
	// Differs: an item has different content in the two stores. File and Offset refer to the first store.
	Differs Kind = diff.Differs
	// ConfigDiffers: a config file has different values in the two stores.
	ConfigDiffers Kind = diff.ConfigDiffers
	// CheckpointDiffers: the checkpoints hold different times.
	CheckpointDiffers Kind = diff.CheckpointDiffers
)

// DiffOptions configure [Diff]. See [diff.Options] for its fields.
type DiffOptions = diff.Options

// Fingerprint summarizes the content of one queue. Equal fingerprints mean equal content. See [diff.Fingerprint] for its
// fields.
type Fingerprint = diff.Fingerprint

// DiffResult summarizes the comparison of two stores. See [diff.Result] for its fields.
type DiffResult = diff.Result

// Diff compares the content of two stores. It reports the differences and any damage in either log.
//
// Messages are matched by queue and queue offset; their physical offset, store time and hosts are ignored. Queue units,
// index entries, state records and redo units are compared if both stores have them. Their physical offsets count too,
// unless the two logs hold the messages at different positions. Config files and the checkpoint are compared by value.
// Differences in consumer progress and the checkpoint have severity [Info], because they change constantly.
//
// Diff compares fingerprints first, and single items only where those differ. It needs a few hundred bytes per queue
// and per such item, for up to 1048576 items.
func Diff(ctx context.Context, a, b *Dir, o DiffOptions, report func(Finding)) (*DiffResult, error) {
	first, second := a.configured(), b.configured()
	if a == b {
		second = first // so that its damage is reported once
	}
	return diff.Run(ctx, first, second, o, report)
}

// FileDiff describes a config file or checkpoint that differs between two stores. See [diff.File] for its fields.
type FileDiff = diff.File

// ValueDiff is one differing value. First or Second is empty if that store lacks the value. See [diff.Value] for its fields.
type ValueDiff = diff.Value
