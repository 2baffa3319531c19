package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/diff"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// Diff compares the content of two stores. It reports the differences and any damage in either log.
//
// Messages are matched by queue and queue offset; their physical offset, store time and hosts are ignored. Queue units,
// index entries, state records and redo units are compared if both stores have them. Their physical offsets count too,
// unless the two logs hold the messages at different positions. Config files and the checkpoint are compared by value.
// Differences in consumer progress and the checkpoint have severity [Info], because they change constantly.
//
// Diff compares fingerprints first, and single items only where those differ. It needs a few hundred bytes per queue
// and per such item, for up to 1048576 items.
func Diff(ctx context.Context, a, b *Dir, o diff.Options, report func(finding.Finding)) (*diff.Result, error) {
	first, second := a.configured(), b.configured()
	if a == b {
		second = first // so that its damage is reported once
	}
	return diff.Run(ctx, first, second, o, report)
}
