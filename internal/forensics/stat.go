package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
)

// Stat reports what uses the space in a store, while [Dir.Identify] reports what the store is. It reads the log, the archives, the
// queues and the index once. It reports damage and read errors ([Unreadable]) as findings and counts the rest. It fails only if
// ctx ends.
//
// Stat needs a few hundred bytes for each of up to 65536 topics, queues, hours and tags, and 4 bytes per slot of one
// index file.
func (d *Dir) Stat(ctx context.Context, o stat.Options, report func(finding.Finding)) (*stat.Result, error) {
	return stat.Run(ctx, d.configured(), o, report)
}
