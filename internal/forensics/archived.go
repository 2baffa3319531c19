package forensics

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
)

// Compaction opens the compaction logs for reading, as they are now. A store without any has no queues there.
func (d *Dir) Compaction() (*compactlog.Dir, error) { return d.configured().Compaction() }

// Tiered opens tiered storage as it is now, inside the store or in TieredDir. It returns nil for a store without any, and an
// error if its folder is not found. The caller closes the result, even nil.
func (d *Dir) Tiered() (*tiered.Dir, error) { return d.configured().Tiered() }

// Archives lists what the store keeps beyond its commit log, and the parts of that which cannot be read. The caller closes the result.
func (d *Dir) Archives() *archived.Set { return d.configured().Archives() }

// WithArchived adds the messages of compaction logs and tiered storage to records from [Dir.Log] or a search such as [Dir.Find].
// Each message appears once, and each queue is in order. Messages that are older than the log come first. The log's copy is
// preferred unless it is damaged. [Dir.Archives] names what is not read.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) WithArchived(ctx context.Context, walk iter.Seq2[read.LogRecord, error], o find.ArchiveOptions, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return find.WithArchived(ctx, d.configured(), walk, o, report)
}

// Search is [Dir.Find] with the archives, or [Dir.ByPlace] if f names one queue offset. A search by key reads the archives of
// the topic in full.
func (d *Dir) Search(ctx context.Context, f find.Filter, o find.Options, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return find.Anywhere(ctx, d.configured(), f, o, report)
}
