package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/stat"
)

// StatOptions configure [Dir.Stat]. See [stat.Options] for its fields.
type StatOptions = stat.Options

// Share is the part of the log that belongs to one topic, queue, hour, size class or tag. See [stat.Share] for its fields.
type Share = stat.Share

// LogUse breaks down the bytes of the commit log. Records, Blanks, Damaged, Zeros and Slack add up to Bytes. See
// [stat.LogUse] for its fields.
type LogUse = stat.LogUse

// QueueUse summarizes the consume queue files. See [stat.QueueUse] for its fields.
type QueueUse = stat.QueueUse

// IndexUse describes how full an index file is. See [stat.IndexUse] for its fields.
type IndexUse = stat.IndexUse

// GroupLag is a consumer group's backlog in one queue. See [stat.GroupLag] for its fields.
type GroupLag = stat.GroupLag

// Stat describes what uses the space in a store. Topics, ByQueue and Tags are sorted by bytes, largest first. See
// [stat.Result] for its fields and methods.
type Stat = stat.Result

// Others names the share of everything that is not counted separately. NoTag names the share of records without a
// tag.
const (
	Others = stat.Others
	NoTag  = stat.NoTag
)

// Stat reads the log, the archives, the queues and the index once and summarizes them. It reports damage and read errors
// ([Unreadable]) as findings and counts the rest. It fails only if ctx ends.
//
// Stat needs a few hundred bytes for each of up to 65536 topics, queues, hours and tags, and 4 bytes per slot of one
// index file.
func (d *Dir) Stat(ctx context.Context, o StatOptions, report func(Finding)) (*Stat, error) {
	return stat.Run(ctx, d.configured(), o, report)
}

// ArchiveUse describes the compaction log or the tiered storage of one queue. See [stat.ArchiveUse] for its fields.
type ArchiveUse = stat.ArchiveUse

// Archived describes what a store keeps beyond its commit log. See [stat.Archived] for its fields.
type Archived = stat.Archived
