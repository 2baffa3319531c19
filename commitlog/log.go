package commitlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Errors that callers branch on, besides those of package mappedfile.
var (
	// ErrSyncTimeout means that the record is stored, but its sync did not finish in time. Java: FLUSH_DISK_TIMEOUT.
	ErrSyncTimeout = errors.New("the disk has not synced in time; the message may be stored")
	// ErrNotAtEnd means that replicated bytes do not start at the end of the log.
	ErrNotAtEnd = errors.New("offset is not the end of the log")
)

// Sequence assigns the offsets of one queue. [Log.Append] calls it under the append lock, and therefore in log order.
type Sequence interface {
	// NextOffset returns the queue offset for the next record.
	NextOffset() int64
	// Advance adds n to the offset after the records are written.
	Advance(n int64)
}

// Result describes the records of one append.
type Result struct {
	PhysicalOffset int64 // of the first record
	Size           int   // total bytes
	QueueOffset    int64 // of the first record
	Records        int
	StoreTimestamp int64 // ms, the same for all records
}

// Log is an append-only sequence of segments. It is safe for concurrent use.
//
// Appends take turns at one lock, appendMu. Under it, an append gets its physical offset, its queue offset and its store
// time, and writes its record. So the order of a queue is always the order of the log. That lock limits the rate of all
// writers together, so the checks and the body's CRC come before it, the wait for a sync comes after it, and nothing is
// allocated for a record.
//
// Lock order: whole.cutting, appendMu, any lock of package mappedfile.
type Log struct {
	pinned bool    // a view keeps its file from being removed or replaced, so readers get copies
	opts   Options // set by Open, read-only after it
	queue  *mappedfile.Queue
	shared *sharedSync
	// writes is a group that only writes the buffered records, for appends that gave up on their sync.
	writes *sharedSync
	grown  chan struct{} // capacity 1; signals new bytes
	// stagesWrites is set if waiting appends are buffered and written together just before their sync.
	stagesWrites bool
	propertyCRC  bool // see CheckPropertyCRC

	appendMu sync.Mutex // held by Append, Truncate and the roll to a new segment
	lastTime int64      // guarded by appendMu: store time of the last record appended, 0 before the first
	closed   bool       // guarded by appendMu
	sealed   bool       // guarded by appendMu: appends are refused
	scratch  []byte     // guarded by appendMu: a record of Put that cannot be encoded in place
	covered  []byte     // guarded by appendMu: what the seal of Put's record covers

	awaited awaited
	whole   wholeAppends
	syncing atomic.Bool  // syncForWaiters is running under SyncGroup
	foreign atomic.Bool  // AppendRaw was called, so some records were encoded elsewhere
	began   atomic.Int64 // offset passed to Begin; readers before it skip ahead

	stop    context.CancelFunc
	flusher sync.WaitGroup
}

// Open opens the log without recovering it. Until [Log.SetEnd] is called, the log ends where its last file ends.
func Open(fsys mappedfile.FS, o *Options) (*Log, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	opts.Sync = opts.Sync.On(fsys, opts.Write)
	l := &Log{pinned: inuse.Pins(fsys), opts: opts, grown: make(chan struct{}, 1)}
	l.stagesWrites = opts.Sync == SyncGroup && opts.Write == mappedfile.Pwrite
	if l.stagesWrites {
		opts.Write = mappedfile.Staged
	}
	reserve := mappedfile.ReserveGrowing
	if opts.Sparse {
		reserve = mappedfile.ReserveStep
	}
	q, err := mappedfile.Open(fsys, layout.CommitLog, &mappedfile.Options{
		SegmentSize: opts.SegmentSize, ReadOnly: opts.ReadOnly, Reserve: reserve,
		Ahead: !opts.NoAhead, Populate: opts.Populate, ZeroAhead: opts.ZeroAhead,
		Mode: opts.Write, Committed: l.signalCommit, Budget: opts.Budget, Logger: opts.Logger,
		// Write size and magic last, because 3.1.4's recovery would accept a record whose end is missing.
		HeadLast: BlankSize, Piece: firstPiece,
	})
	if err != nil {
		return nil, err
	}
	l.queue = q
	l.shared, l.writes = newSharedSync(l.syncForWaiters), newSharedSync(l.commitForWaiters)
	return l, nil
}

// syncForWaiters writes and syncs for the waiting appends.
func (l *Log) syncForWaiters() (durable int64, err error) {
	l.syncing.Store(l.opts.Sync == SyncGroup)
	err = l.syncQueue(0)
	l.syncing.Store(false)
	l.signalGrown()
	return l.queue.Flushed(), err
}

// signalCommit signals bytes that have become readable. Bytes that are written for a group's sync are signalled after it.
func (l *Log) signalCommit() {
	if !l.stagesWrites && !l.syncing.Load() {
		l.signalGrown()
	}
}

// commit writes the buffered records and signals them, even while a sync hangs.
func (l *Log) commit() error {
	defer l.signalGrown()
	return l.queue.Commit()
}

// commitForWaiters is commit that also returns the end of the written records.
func (l *Log) commitForWaiters() (end int64, err error) {
	err = l.commit()
	_, end = l.queue.Bounds()
	return end, err
}

// Start begins the background sync. The owner calls it once, after recovery.
func (l *Log) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	l.stop = cancel
	l.flusher.Go(func() { l.flush(ctx) })
}

func (l *Log) flush(ctx context.Context) {
	tick := time.NewTicker(l.opts.FlushEvery)
	defer tick.Stop()
	last := time.Now()
	failed := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		pages := l.opts.FlushPages
		if now := time.Now(); now.Sub(last) >= l.opts.FlushThorough {
			pages, last = 0, now
		}
		err := l.syncPages(pages)
		if err != nil && !failed {
			l.opts.Logger.Error("commit log sync failed", "err", err)
		}
		failed = err != nil
	}
}

// Queue returns the underlying segments, for recovery, retention and inspection.
func (l *Log) Queue() *mappedfile.Queue { return l.queue }

// SegmentSize returns the length of each segment in bytes.
func (l *Log) SegmentSize() int64 { return l.opts.SegmentSize }

// Bounds returns the offset of the log's first byte and the offset after its last record.
func (l *Log) Bounds() (start, end int64) { return l.queue.Bounds() }

// Flushed returns the end of the durable bytes.
func (l *Log) Flushed() int64 { return l.queue.Flushed() }

// SetEnd sets the end that recovery found. lastTime is the last record's store time, or 0 if there is no record.
func (l *Log) SetEnd(end, lastTime int64) error {
	return l.moveEnd(end, lastTime, l.queue.SetEnd)
}

// Truncate removes everything at and after end from the disk. lastTime is as in [Log.SetEnd].
func (l *Log) Truncate(end, lastTime int64) error {
	return l.moveEnd(end, lastTime, l.queue.TruncateAfter)
}

// startAt makes an empty log start at offset, as a new replica or an emptied store requires.
func (l *Log) startAt(offset int64) error {
	if err := l.queue.Begin(offset); err != nil {
		return err
	}
	l.began.Store(offset)
	l.whole.durable.Store(0) // an emptied log may begin before its old end
	return nil
}

// Append writes the records in run, encoded by [AppendMessage], to one segment: all of them or none. Under [SyncGroup]
// with wait set, it returns once they are durable.
//
// Append modifies run. It fills in physical offsets, store times, a born time that [AppendMessageAt] left open, and a checksum reserved by
// [Protect], [ReserveSeal] or [ReservePropertyCRC]. It also assigns queue offsets, unless seq is nil.
//
// A [LimitError] means that run is too large for a segment. On a full disk the error matches syscall.ENOSPC, nothing is
// written, and a later append may succeed. After [ErrSyncTimeout], the records are stored; see [Log.Wait]. After a
// failed sync, every append returns that sync's error.
func (l *Log) Append(ctx context.Context, run []byte, seq Sequence, wait bool) (res Result, err error) {
	if err := l.AppendRun(run, seq, wait, &res); err != nil || !wait {
		return res, err
	}
	return res, l.Wait(ctx, res.PhysicalOffset+int64(res.Size))
}

// AppendRun is [Log.Append] that never waits for a sync, and spares the copy of the result. With hold, the records are
// [Log.Held] until a sync has covered them, and the caller goes on with [Log.Wait] or [Log.StartSync].
func (l *Log) AppendRun(run []byte, seq Sequence, hold bool, res *Result) error {
	var err error
	l.appendMu.Lock()
	if hold && l.opts.Sync == SyncGroup {
		err = l.awaiting(func() error { return l.append(run, seq, res) })
	} else {
		err = l.append(run, seq, res)
	}
	l.appendMu.Unlock()
	return l.finish(err, hold, res)
}

// finish does what follows an append that ended with err, outside the lock.
func (l *Log) finish(err error, held bool, res *Result) error {
	if err == nil {
		err = l.afterAppend(held)
	}
	if err != nil {
		l.signalGrown() // a blank may have moved the end to the next segment
		*res = Result{}
	}
	return err
}

// afterAppend wakes the dispatcher. It also writes buffered records that are not held, so that they survive a kill.
func (l *Log) afterAppend(held bool) error {
	switch {
	case held && l.opts.Sync == SyncGroup: // the sync signals the records
	case l.stagesWrites:
		return l.commit()
	default:
		l.signalGrown()
	}
	return nil
}

// makeRoom ends the last segment if size bytes do not fit in it. The caller holds appendMu.
func (l *Log) makeRoom(size int) error {
	if int64(size)+BlankSize > l.opts.SegmentSize {
		return &LimitError{What: "record", Size: int64(size), Limit: l.opts.SegmentSize - BlankSize}
	}
	if err := l.refused(); err != nil {
		return err
	}
	if int64(size)+BlankSize > l.queue.Remaining() {
		return l.endSegment()
	}
	return nil
}

func (l *Log) append(run []byte, seq Sequence, res *Result) error {
	if err := l.makeRoom(len(run)); err != nil {
		return err
	}
	res.StoreTimestamp = l.opts.Now()
	res.PhysicalOffset, res.Size, res.QueueOffset = l.queue.Written(), len(run), -1
	if seq != nil {
		res.QueueOffset = seq.NextOffset()
	}
	res.Records = stamp(run, res.PhysicalOffset, res.StoreTimestamp, res.QueueOffset)
	if seq == nil {
		res.QueueOffset = int64(binary.BigEndian.Uint64(run[posQueueOffset:]))
	}
	if _, err := l.queue.Append(run); err != nil {
		return err
	}
	l.lastTime = res.StoreTimestamp
	if seq != nil {
		seq.Advance(int64(res.Records))
	}
	return nil
}

// Wait blocks until the bytes before upTo are durable, but unlike [Log.WaitDurable] only under [SyncGroup]. Under other policies
// it returns at once. If ctx ends, Wait goes on for up to five more seconds. If it gives up then, its error matches both
// [ErrSyncTimeout] and that of ctx.
func (l *Log) Wait(ctx context.Context, upTo int64) error {
	if l.opts.Sync != SyncGroup {
		return nil
	}
	sequencer.Pass(ctx) // the caller's records have their place, so its next ones can share the sync
	return l.awaitSync(ctx, upTo, grace.Left(ctx))
}

// awaitSync waits for a sync until the timeout, or until some time after the end of ctx.
func (l *Log) awaitSync(ctx context.Context, upTo int64, linger time.Duration) error {
	err := l.shared.waitLingering(ctx, upTo, l.opts.SyncTimeout, linger)
	if err != nil && l.stagesWrites { // the record must be stored even if its caller gives up
		if err := l.writes.Wait(context.WithoutCancel(ctx), upTo, writePatience); err != nil && !errors.Is(err, ErrSyncTimeout) {
			return err
		}
	}
	return err
}

// writePatience is how long an append that gave up on its sync waits for its write. A frozen file system blocks writes
// too; the write then goes on in the background.
const writePatience = 100 * time.Millisecond

// refused returns an error if the log accepts no appends. The caller holds appendMu.
func (l *Log) refused() error {
	switch {
	case l.closed, l.sealed:
		return mappedfile.ErrClosed
	case l.opts.ReadOnly:
		return mappedfile.ErrReadOnly
	}
	return nil
}

// Hold runs f while appends are blocked. Use it to change a [Sequence].
func (l *Log) Hold(f func()) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	f()
}

// Seal refuses all further appends and returns the final end of the log.
func (l *Log) Seal() int64 {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.sealed = true
	return l.queue.Written()
}

// bornWhenStored is a BornTimestamp that [Log.Append] replaces with the store time. It saves a clock read, which costs as
// much as copying a small record.
const bornWhenStored = math.MinInt64

// stamp fills in offsets and times and returns the number of records in run. A negative queueOffset leaves the queue
// offsets unchanged.
func stamp(run []byte, offset, storeTime, queueOffset int64) int {
	n := 0
	for at := 0; at < len(run); n++ {
		r := run[at:]
		if queueOffset >= 0 {
			binary.BigEndian.PutUint64(r[posQueueOffset:], uint64(queueOffset+int64(n)))
		}
		binary.BigEndian.PutUint64(r[posPhysicalOffset:], uint64(offset+int64(at)))
		binary.BigEndian.PutUint64(r[storeTimePosition(r):], uint64(storeTime))
		if born := r[posBornTimestamp:]; int64(binary.BigEndian.Uint64(born)) == bornWhenStored {
			binary.BigEndian.PutUint64(born, uint64(storeTime))
		}
		size := int(binary.BigEndian.Uint32(r))
		fillPropertyCRC(r[:size])
		fillSeal(r[:size])
		at += size
	}
	return n
}

// storeTimePosition returns the position of the store time in a record.
func storeTimePosition(r []byte) int {
	if message.SysFlag(binary.BigEndian.Uint32(r[posSysFlag:])).Has(message.FlagBornHostIPv6) {
		return posStoreTimestamp + ipv6Extra
	}
	return posStoreTimestamp
}

// AppendRaw appends replicated bytes unchanged at their original offset. They may include blanks and may end inside a
// record. An empty log starts at offset; otherwise offset must be the end, or the error is [ErrNotAtEnd]. After any other
// error, part of b may be written: resume at the end of [Log.Bounds].
func (l *Log) AppendRaw(ctx context.Context, offset int64, b []byte, wait bool) error {
	l.foreign.Store(true) // before the bytes become readable
	l.appendMu.Lock()
	err := l.appendRaw(offset, b, wait)
	l.appendMu.Unlock()
	writeErr := l.afterAppend(wait && err == nil)
	if err == nil { // part of b may be written
		err = writeErr
	}
	switch {
	case !wait:
	case err == nil:
		err = l.Wait(ctx, offset+int64(len(b)))
	default:
		l.StartSync()
	}
	return err
}

func (l *Log) appendRaw(offset int64, b []byte, hold bool) error {
	if err := l.refused(); err != nil {
		return err
	}
	if len(l.queue.Segments()) == 0 && offset != l.queue.Written() {
		if err := l.startAt(offset); err != nil {
			return err
		}
	}
	if end := l.queue.Written(); offset != end {
		return fmt.Errorf("%w: bytes for %d, the log ends at %d", ErrNotAtEnd, offset, end)
	}
	if hold && l.opts.Sync == SyncGroup {
		return l.awaiting(func() error { return l.writeRaw(b) })
	}
	return l.writeRaw(b)
}

func (l *Log) writeRaw(b []byte) error {
	for len(b) > 0 {
		n := min(int64(len(b)), l.queue.Remaining())
		if _, err := l.queue.Append(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	l.lastTime = 0 // unknown, because another clock stamped the records
	return nil
}

// Grown returns a channel that is signalled when bytes are appended or become readable. Signals coalesce, so it supports
// only one receiver. For an append that waits for a sync, the signal comes with that sync.
func (l *Log) Grown() <-chan struct{} { return l.grown }

func (l *Log) signalGrown() { wait.Signal(l.grown) }

// Sync makes all earlier appends durable. For the checkpoint, it returns the end that it covered and the store time of the
// last covered record (0 if unknown).
func (l *Log) Sync() (end, storeTime int64, err error) {
	l.appendMu.Lock()
	end, storeTime = l.queue.Written(), l.lastTime
	l.appendMu.Unlock()
	return end, storeTime, l.syncPages(0)
}

// Close syncs the log, stops background work and closes the files. It is safe to call twice.
func (l *Log) Close() error {
	if !l.shut() {
		return nil
	}
	var err error
	if !l.opts.ReadOnly {
		err = l.queue.Sync(0)
	}
	return errors.Join(err, l.queue.Close())
}

// Abandon closes as a killed process would: nothing is synced or removed.
func (l *Log) Abandon() error {
	if !l.shut() {
		return nil
	}
	return l.queue.Abandon()
}

func (l *Log) shut() bool {
	l.appendMu.Lock()
	was := l.closed
	l.closed = true
	l.appendMu.Unlock()
	if was {
		return false
	}
	if l.stop != nil {
		l.stop()
	}
	l.flusher.Wait()
	l.shared.waitIdle()
	l.writes.waitIdle()
	return true
}
