package rocketstore

import (
	"context"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/recovery"
)

// Store is one open store directory. Its methods may be called from many goroutines. The package comment groups them by task.
type Store assembly.Store

// core returns the same store with the methods that this package builds on.
func (s *Store) core() *assembly.Store { return (*assembly.Store)(s) }

// Open opens the store in dir, or creates one. Unless it is read-only, it takes the writer's lock and recovers.
//
// These errors leave the store unchanged:
//   - [ErrLocked]: another writer has the directory, and has not closed it within [Options].LockWait;
//   - [ErrOptions]: an option is invalid, or contradicts the store;
//   - a [*recovery.RefusedError]: damage or a missing log needs a decision, see [Options].Recovery; or tiered storage is not
//     found, see [Options].TieredDir;
//   - backup.ErrOtherStore: the directory has no record, but [Options].Backup has some;
//   - a [*mappedfile.CorruptError] for a file of the wrong type or length, or a missing directory of the log.
func Open(dir string, o *Options) (*Store, error) { return OpenContext(context.Background(), dir, o) }

// OpenContext is Open with a context that can end the wait for the lock, and cancel recovery. The next Open completes a
// cancelled recovery. The same holds for the restore of a backup with RestoreIfEmpty, and its wait for the bucket.
func OpenContext(ctx context.Context, dir string, o *Options) (*Store, error) {
	s, err := assembly.Open(ctx, dir, o.internal())
	return (*Store)(s), err
}

// Plan returns what opening dir for writing would do, and the files that would change. It changes nothing, and takes no lock.
func Plan(ctx context.Context, dir string, o *Options) (*recovery.Decision, []recovery.Change, error) {
	return assembly.Plan(ctx, dir, o.internal())
}

// Report returns what opening found and did.
func (s *Store) Report() *recovery.Report { return s.core().Report() }

// Dialect returns the line of RocketMQ whose rules the store follows.
func (s *Store) Dialect() *dialect.Dialect { return s.core().Dialect() }

// Layout returns the options that give a new store the dialect, file sizes and delay levels of this one, as a copy needs them.
func (s *Store) Layout() Options {
	o := s.core().Layout()
	return Options{
		Dialect: o.Dialect, Transactions: Engine(o.Transactions), DelayLevels: o.DelayLevels,
		SegmentSize: o.SegmentSize, QueueSegmentSize: o.QueueSegmentSize, IndexSlots: o.IndexSlots, IndexEntries: o.IndexEntries,
		StateSegmentSize: o.StateSegmentSize, RedoSegmentSize: o.RedoSegmentSize,
	}
}

// Bounds returns the physical offsets of the log's first byte and of the end of its last record.
func (s *Store) Bounds() (start, end int64) { return s.core().Bounds() }

// Checkpoint syncs the log and the derived files, and records how far they reach. Recovery replays only what follows.
// Checkpoint also saves consumer offsets that have changed, and covers acknowledged jobs as [Store.Sync] does.
func (s *Store) Checkpoint(ctx context.Context) error { return s.core().Checkpoint(ctx) }

// Close records the state of the open work queues, waits for dispatch, syncs all files, writes the checkpoint, removes the abort
// file and releases the lock. It returns nil only after such a clean stop. Otherwise the next Open recovers, and finished work
// may repeat. Further calls wait for the same result. After [Store.Abandon] it does nothing.
//
// Close does all that even if ctx has ended, so a program may pass the context that SIGTERM has cancelled. It then gives up after five
// seconds without progress, with an error that matches that of ctx. The store goes on closing, and keeps the lock until it is done.
//
// If [Retention] has had no round yet, Close first deletes old messages, for up to about half a second.
//
// With [Options].Backup it also uploads the rest, for at most 20 seconds. A failed upload is logged, and is not an error of Close.
func (s *Store) Close(ctx context.Context) error { return s.core().Close(ctx) }

// Abandon stops the store as if its process had died: nothing is synced, and the abort file stays.
// Use it to test recovery, or after the disk has failed.
func (s *Store) Abandon() error { return s.core().Abandon() }

// Err returns the reason why the store refuses all puts, or nil. A put may fail although Err is nil, for example the
// first one that finds the disk full.
//
// An error that matches [ErrDiskFull] ends when there is room again. If retention cannot make room, it says why, and what to do.
// A segment that cannot be mapped is reported until a put succeeds. A failed sync lasts until the store is opened again.
// So does the removal of the log file in use, which the store notices within two seconds.
// A closed store returns [ErrClosed], and a read-only one mappedfile.ErrReadOnly.
//
// Err never waits for the disk. A disk that hangs has not failed: it shows in [Stats].Unsynced. In a group, Err describes
// only this member's store, whether it leads or not.
func (s *Store) Err() error { return s.core().Err() }

// ReadRaw calls use with up to limit unchecked bytes of the log, starting at a physical offset. The bytes stay within one
// segment, are empty at the end of the log, and are valid only during the call. An offset outside the log returns
// [mappedfile.ErrOutOfRange]. Like any reader, it sees a record that waits for its sync only after that.
func (s *Store) ReadRaw(offset int64, limit int, use func(b []byte) error) error {
	return s.core().ReadRaw(offset, limit, use)
}

// Snapshot backs the store up once into dir, while [Options].Backup uploads the store continuously. It works as `storectl
// snapshot` does, and puts, reads and retention go on. The backup is a store with every earlier put, batch and consumer offset,
// except messages that retention deletes meanwhile. [Open] recovers it as after a crash. The backup of a group's member is a lone
// store.
//
// dir is a path of the operating system, even with [Options].FS. It must be outside the store, and its parent must exist.
// If dir exists, the error matches fs.ErrExist. It appears only when the backup is complete and durable. A kill may leave
// a folder whose name begins with dir + ".partial".
//
// Full files are cloned where the file system can do that, and all others are copied, so no later write reaches the backup.
// No file is more readable than its original. The backup has tiered storage inside, and finds it without [Options].TieredDir.
//
// ctx is checked between files. [Store.Truncate] during the call makes it fail with [ErrTruncated], and [Store.Close] with
// [ErrClosed]. The store must be able to save its offsets: for a read-only store or a full disk, use `storectl snapshot`.
func (s *Store) Snapshot(ctx context.Context, dir string) error { return s.core().Snapshot(ctx, dir) }

// SaveTable writes one of [Options.Tables] if it has changed. No other goroutine may change or save that table meanwhile.
// A table of topics decides from then on which topics are compacted, and one of groups which groups are paused.
func (s *Store) SaveTable(t config.Table) error { return s.core().SaveTable(t) }

// Truncate removes the newest messages of the whole log, while [Store.Trim] removes the oldest of one queue. It durably ends the
// log at a physical offset where a record starts or ends. Later messages leave queues and index, and their queue offsets are used
// again. Consumer offsets fall to the new ends of their queues.
//
// What the cut takes back is pending again: a transaction is open, a delayed message or a timer waits, and a compacted topic is what
// it was. If retention has deleted what that needs, Truncate changes nothing and says what is gone. Package repair can cut anyway.
//
// A [Batch] goes whole or not at all: the offset of its first message stands for its start, and a later one inside it
// is refused. Its ids are forgotten, and its groups return to the offsets that they had before it.
//
// The store needs [Options].HoldDelayed and no Checker. Do not append or use transactions during the call. Readers may
// continue: they wait, and borrowed records stay valid. Truncate copies one segment, and rebuilds each index file that
// has a removed key.
//
// After a crash during the call, the store is consistent and ends at or after offset: call Truncate again. If a write
// fails, the store stops as after [Store.Abandon]. ctx applies only until the first change.
func (s *Store) Truncate(ctx context.Context, offset int64) error {
	return s.core().Truncate(ctx, offset)
}

// WaitDispatched blocks until all records before the physical offset upTo are in queues and index, where every read
// sees them. It fails when dispatch is stalled, ctx ends or the store closes.
func (s *Store) WaitDispatched(ctx context.Context, upTo int64) error {
	return s.core().WaitDispatched(ctx, upTo)
}
