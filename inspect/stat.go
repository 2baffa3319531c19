package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/stat"
)

// StatOptions configure [Dir.Stat].
//
// Its fields:
//
//	// Filter selects the records to count. The zero value selects all.
//	Filter Filter
//	// LogOnly skips the queue files and the index.
//	LogOnly bool
//	// Producers and Keys ask for those fields of [Result].
//	Producers, Keys bool
//	// Visit, if not nil, receives each record that Filter selects. It must not keep or change the record.
//	Visit func(*LogRecord)
//	// Progress, if not nil, is called periodically with the read and total bytes of the commit log.
//	Progress func(done, total int64)
type StatOptions = stat.Options

// Share is the part of the log that belongs to one topic, queue, hour, size class or tag.
//
// Its fields:
//
//	Name      string
//	Records   int64
//	Bytes     int64 // whole records
//	BodyBytes int64 // as stored
type Share = stat.Share

// LogUse breaks down the bytes of the commit log. Records, Blanks, Damaged, Zeros and Slack add up to Bytes.
//
// Its fields:
//
//	Files   int
//	Bytes   int64
//	Start   int64
//	End     int64 // end of the last record
//	Records int64 // bytes in intact records
//	Blanks  int64 // padding at the ends of segments
//	Damaged int64 // bytes in damaged ranges
//	Zeros   int64 // the part of Damaged that holds only zeros
//	Slack   int64 // unused space after the last record
//	Missing int64 // gaps between segments
//	// Removed is the part of Records that holds trimmed messages and those of deleted topics.
//	Removed int64
type LogUse = stat.LogUse

// QueueUse summarizes the consume queue files.
//
// Its fields:
//
//	Queues  int
//	Files   int
//	Bytes   int64
//	Units   int64
//	Fillers int64
//	Slack   int64 // unused bytes
//	// Holes counts the offsets inside a queue's range that no record has.
//	Holes int64
type QueueUse = stat.QueueUse

// IndexUse describes how full an index file is.
//
// Its fields:
//
//	File      string
//	Slots     int32
//	UsedSlots int32
//	Room      int32 // entries that fit
//	Keys      int32
//	Fill      float64 // Keys divided by Room
//	// LongestChain is the largest number of entries in one slot. A query may have to read them all.
//	LongestChain int32
type IndexUse = stat.IndexUse

// GroupLag is a consumer group's backlog in one queue.
//
// Its fields:
//
//	Group   string
//	Topic   string
//	QueueID int32
//	Offset  int64 // the stored offset: the next message to read
//	End     int64 // the queue offset of the next message, after the next opening
//	// Lag counts the unread messages, the jobs and the retries. The retries in "%RETRY%" + Group count for that topic instead.
//	Lag      int64
//	InFlight int64
//	Retrying int64
//	// Missed counts the messages that retention took before the group had finished them. They are no part of Lag.
//	Missed int64
type GroupLag = stat.GroupLag

// Stat describes what uses the space in a store. Topics, ByQueue and Tags are sorted by bytes, largest first.
//
// Its fields:
//
//	Line    string
//	Clean   bool
//	At      int64 // time of the inspection in ms
//	Records int64 // records that matched the filter
//	Log     LogUse
//	Queues  QueueUse
//	Topics  []Share
//	ByQueue []Share
//	Hours   []Share // by store time in UTC, oldest first
//	Sizes   []Share // by stored body size, smallest first
//	Tags    []Share
//	Index   []IndexUse
//	Lags    []GroupLag // largest first
//	// Jobs counts the open jobs of work queues and of POP, in the topics that the filter allows.
//	Jobs     int64
//	Archived Archived
//	// DeadLetters counts those that were neither removed nor redriven, by group.
//	DeadLetters map[string]int64
//	// Producers has the senders' addresses without their ports. Keys counts a message for each of its keys. Both are sorted by
//	// bytes, and keep only the largest shares if there are more than 65536.
//	Producers []Share
//	Keys      []Share
//	// Uncounted is the most bytes that a share of Producers or Keys can lack, or an unlisted one can have. 0 means exact.
//	Uncounted int64
//
// Its methods:
//
//	RecordBytes() int64
type Stat = stat.Result

// Others names the share of everything that is not counted separately. NoTag names the share of records without a
// tag.
const (
	Others = stat.Others
	NoTag  = stat.NoTag
)

// Stat reports what uses the space in a store, while [Dir.Identify] reports what the store is. It reads the log, the archives, the
// queues and the index once. It reports damage and read errors ([Unreadable]) as findings and counts the rest. It fails only if
// ctx ends.
//
// Stat needs a few hundred bytes for each of up to 65536 topics, queues, hours and tags, and 4 bytes per slot of one
// index file.
func (d *Dir) Stat(ctx context.Context, o StatOptions, report func(Finding)) (*Stat, error) {
	return stat.Run(ctx, d.configured(), o, report)
}

// ArchiveUse describes the compaction log or the tiered storage of one queue.
//
// Its fields:
//
//	Kind    string // "compaction" or "tiered"
//	Topic   string
//	QueueID int32
//	Files   int
//	Bytes   int64 // of the files
//	Records int64 // including those that the commit log has too
//	// First and End are the queue offsets of the first record and after the last.
//	First int64
//	End   int64
//	// MinOffset and MaxOffset are the bounds of the whole queue, with the commit log and without removed messages.
//	MinOffset int64
//	MaxOffset int64
type ArchiveUse = stat.ArchiveUse

// Archived describes what a store keeps beyond its commit log.
//
// Its fields:
//
//	Queues []ArchiveUse
//	// Records and Bytes count the selected messages that the commit log lacks. The shares of [Result] include them.
//	Records int64
//	Bytes   int64
//	// IndexFiles and IndexBytes describe the index of tiered storage.
//	IndexFiles int
//	IndexBytes int64
type Archived = stat.Archived
