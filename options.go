package rocketstore

import (
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Options configure a [Store]. The zero value, and nil, mean the defaults below.
type Options struct {
	// FS is the file system, such as memfs.New() for a store in memory. Default: the directory given to Open.
	FS mappedfile.FS
	// LogDirs are the directories of the commit log. Default: the store's commitlog folder, which may be a mount or a
	// symbolic link. New segments go to each directory in turn, skipping nearly full disks. The store remembers the
	// directories once it is opened for writing. LogDirs cannot be combined with FS. Java: storePathCommitLog.
	LogDirs []string
	// ReadOnlyLogDirs hold older segments. They get no new segments, but retention still deletes from them.
	// Java: readOnlyCommitLogStorePaths.
	ReadOnlyLogDirs []string
	// TieredDir is the folder of RocketMQ's tiered storage, whose messages the store serves. Nothing is uploaded to it or
	// deleted there. Default: a folder found inside the store. A writer is refused while the folder is not found.
	// Java: tieredStoreFilePath.
	TieredDir string
	// ReadOnly opens the store without the lock. Nothing is created, changed or repaired.
	ReadOnly bool
	// LockWait is how long Open waits for another writer to close the store, as in a rolling deployment. Then it fails with
	// [ErrLocked]. Default: it fails at once. Waiting writers get the store in no particular order. ReadOnly never waits.
	LockWait time.Duration
	// Dialect is "3.1", "4.9" or "5.3". Default: the line that wrote the directory, or "4.9" for a new store.
	Dialect string

	// The sizes are fixed when a store is created. Zero means the size of the existing files, or RocketMQ's default
	// for a new store. A size that contradicts the files is an error that matches [ErrOptions].

	// SegmentSize is the length of a commit log segment in bytes. Default 1 GiB, or less under [Retention].MaxDisk and on a
	// volume of less than 2 GiB. Java: mapedFileSizeCommitLog.
	SegmentSize int64
	// QueueSegmentSize is the length of a consume queue file in bytes, rounded up to a multiple of 20. Default 6,000,000.
	QueueSegmentSize int64
	// IndexSlots and IndexEntries shape an index file. Default 5,000,000 and 20,000,000. Java: maxHashSlotNum, maxIndexNum.
	IndexSlots, IndexEntries int32

	// StateSegmentSize and RedoSegmentSize are the lengths of the files of the state table and the redo log in bytes,
	// multiples of 24 and 20. Default 48,000,000 and 40,000,000. Java: tranStateTableMapedFileSize, tranRedoLogMapedFileSize.
	StateSegmentSize, RedoSegmentSize int64
	// Transactions selects the transaction engine. StateTable is never the default for 4.9 or 5.3, because real
	// brokers of those lines ignore it.
	Transactions Engine

	// NoIndex turns off the key index. Java: messageIndexEnable.
	NoIndex bool
	// MaxMessageSize limits new messages, in bytes. Default: the dialect's.
	MaxMessageSize int32
	// NoSeal writes the very bytes that RocketMQ's store writes for a message. Only the body of a new record then has a checksum;
	// see [commitlog.Seal]. The store does not remember it.
	NoSeal bool
	// RecordCRC gives each new record RocketMQ's checksum of all its bytes instead of a seal, for brokers that require it. Clients
	// see it as a property. A store that has used it keeps it without this option. Java: enabledAppendPropCRC.
	RecordCRC bool
	// StoreHost is the broker's address, part of each record. Default 127.0.0.1:10911.
	StoreHost message.Host
	// DelayLevels is messageDelayLevel for new messages; waiting messages keep their delivery times. Default: from the
	// store's marker, else from the waiting messages, else the dialect's. See also [recovery.Options].DelayLevels.
	DelayLevels string

	// HoldDelayed turns off the delivery of delayed and timed messages, as a follower or a tool needs it. Such a store keeps the
	// offset of a group that is past the end of its queue until the first put, because the messages may still arrive.
	HoldDelayed bool

	// DedupWindow is how long [Batch.IfNew] remembers an id, also across restarts. Default 10 minutes. Retention writes
	// such ids again before it deletes their segment.
	DedupWindow time.Duration

	// Checks makes the store ask producers about their open transactions. Default: off.
	Checks Checks

	// Sync decides when a put is acknowledged. Default [SyncGroup]: when it is on the disk. A store on a memfs.FS never waits.
	Sync SyncPolicy
	// SyncTimeout bounds the wait of a put under SyncGroup, which then fails with ErrSyncTimeout. Default 5 s.
	// [NoTimeout] makes a lone writer faster. Java: syncFlushTimeout.
	SyncTimeout time.Duration
	// FlushEvery bounds what a power cut may lose under SyncInterval. Default: the dialect's, 500 ms or 1 s.
	FlushEvery time.Duration
	// Write selects how bytes reach the commit log. Default: mappedfile.Mapped under SyncInterval. SyncGroup uses
	// mappedfile.Pwrite instead, which is cheaper to sync, and writes the puts of one sync together. Readers always map
	// the files, so with mappedfile.Staged they see a put that does not wait up to 200 ms later.
	Write mappedfile.WriteMode
	// Sparse reserves disk blocks just ahead of the writer, even for a long log. That lowers the peak rate.
	Sparse bool
	// CheckpointEvery is the interval between automatic checkpoints; see [Store.Checkpoint]. Default 60 s.
	CheckpointEvery time.Duration
	// MaxMapped limits how many segments are mapped at once. Default 24576. All stores together also keep to half of the
	// process's limits on mappings and descriptors.
	MaxMapped int

	// Queued is called for each new queue unit as soon as Get can return it, but not during recovery.
	// It runs in the dispatch goroutine, so it must not block or call the store.
	Queued func(u QueuedUnit)
	// Tables are further files of config/ that the caller owns. Open loads them before recovery changes anything, and
	// fails if one is damaged and has no backup. [Store.SaveTable] writes them. If one is the table of groups, a new order or
	// limit of attempts of a work queue reaches its file only at Close.
	Tables []config.Table
	// ConsumerOffsetsFile selects where the progress of groups is kept: config.ConsumerOffsetsFile or
	// config.LMQOffsetsFile. Default: the file that the store has; see [config.ConsumerOffsets]. Java: enableLmq.
	ConsumerOffsetsFile string

	// Retention decides when old messages are deleted. The zero value deletes nothing.
	Retention Retention
	// Backup uploads the store to a bucket while it runs; set it to the result of [github.com/rocketstore/rocketstore/backup.New].
	// A put never waits for the bucket. Retention does, except under MaxDisk, under ForceRatio and on a full disk.
	// In a group, the leader uploads.
	Backup offsite.Plug
	// Compaction configures the topics of [Store.SetCompacted].
	Compaction Compaction
	// Recovery configures recovery, above all what it does about damage.
	Recovery recovery.Options
	// Now is the store's clock, ms since 1970 UTC. Default: the system's. It runs under locks, so it must not call the store.
	Now func() int64
	// Logger receives the events and failures of background work, never a line per message. The level Error means that work is
	// lost or stuck. The handler runs under locks, so it must not call the store.
	//
	// Default: only errors are logged, to [slog.Default] and outside all locks. For silence, use slog.New(slog.DiscardHandler).
	Logger *slog.Logger

	// Wiring is for this module's own packages, such as [github.com/rocketstore/rocketstore/replicated.Member]. Leave it alone.
	Wiring assembly.Wiring
}

// internal returns the options as the store's parts take them.
func (o *Options) internal() *assembly.Options {
	if o == nil {
		return &assembly.Options{}
	}
	c := &assembly.Options{
		Wiring: o.Wiring, Mode: assembly.ModeOf(o.ReadOnly, o.HoldDelayed),
		FS: o.FS, LogDirs: o.LogDirs, ReadOnlyLogDirs: o.ReadOnlyLogDirs, TieredDir: o.TieredDir, LockWait: o.LockWait,
		Dialect: o.Dialect, Transactions: assembly.Engine(o.Transactions), SegmentSize: o.SegmentSize, QueueSegmentSize: o.QueueSegmentSize,
		StateSegmentSize: o.StateSegmentSize, RedoSegmentSize: o.RedoSegmentSize, IndexSlots: o.IndexSlots, IndexEntries: o.IndexEntries,
		NoIndex: o.NoIndex, NoSeal: o.NoSeal, RecordCRC: o.RecordCRC, MaxMessageSize: o.MaxMessageSize, StoreHost: o.StoreHost, DelayLevels: o.DelayLevels,
		Sync: o.Sync, Write: o.Write, SyncTimeout: o.SyncTimeout, FlushEvery: o.FlushEvery, CheckpointEvery: o.CheckpointEvery,
		Sparse: o.Sparse, MaxMapped: o.MaxMapped, DedupWindow: o.DedupWindow, Checks: o.Checks.options(), Tables: o.Tables,
		ConsumerOffsetsFile: o.ConsumerOffsetsFile, Retention: retention.Rules(o.Retention), Backup: o.Backup,
		Compaction: assembly.Compaction(o.Compaction), Recovery: o.Recovery, Now: o.Now, Logger: o.Logger,
	}
	if queued := o.Queued; queued != nil {
		c.Queued = func(p derive.Placement) { queued(QueuedUnit{p.Topic, p.QueueID, p.QueueOffset, p.Unit.TagsCode}) }
	}
	return c
}

// SyncPolicy decides when a put is acknowledged.
type SyncPolicy = commitlog.SyncPolicy

const (
	// SyncGroup acknowledges a put when its record is on the disk. Concurrent puts share one sync. Readers see
	// the message only then.
	SyncGroup = commitlog.SyncGroup
	// SyncInterval acknowledges a put at once and syncs in the background. A power cut may lose the puts of the last
	// [Options].FlushEvery.
	SyncInterval = commitlog.SyncInterval
)

// NoTimeout as [Options].SyncTimeout lets a put wait for the disk without limit. A lone writer whose context cannot end,
// such as context.Background, then does the sync itself. That is faster on a fast disk, and blocks for good on a hung one.
const NoTimeout = commitlog.NoTimeout

// QueuedUnit is a message in a queue, for [Options].Queued.
type QueuedUnit struct {
	// Topic is valid during the call only.
	Topic       []byte
	QueueID     int32
	QueueOffset int64
	TagsCode    int64 // for a waiting delayed message, its delivery time
}
