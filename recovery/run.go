package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/lostlog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Permissions of files and directories that recovery makes.
const (
	filePerm fs.FileMode = 0o640
	dirPerm  fs.FileMode = 0o750
)

// Run plans a recovery and carries it out: it marks the store as open, cuts, replays, syncs and writes a checkpoint.
// It returns the dispatcher, positioned for new records. After a [*RefusedError] nothing has changed.
//
// Run may be interrupted at any point, by ctx or by a crash. The next run reaches the same result.
//
// The caller fills in all of p, and keeps the checkpoint and the marker up to date afterwards. [Start] does both.
func Run(ctx context.Context, p *Parts, o *Options) (*Report, *Dispatcher, error) {
	d, err := plan(ctx, p, o, true)
	if err != nil {
		return nil, nil, err
	}
	defer d.omitBatchRecords()
	if d.Refused != nil {
		return &d.Report, nil, d.Refused
	}
	if d.Trusted || d.LogEnd == 0 { // little is left to do, and an interruption would leave the store unclean
		ctx = context.WithoutCancel(ctx)
	}
	began := time.Now()
	r := &runner{Parts: p, d: d, opts: o.withDefaults(), changed: changedUnits{}}
	live, err := r.run(ctx)
	// A failed recovery may have rebuilt files that the checkpoint covers, and lost their pages. The zeros matter only while the
	// page cache lasts, so they need not be durable.
	failed := err != nil && !errors.Is(err, ctx.Err())
	if failed && !d.Trusted {
		_ = r.withdrawCheckpoint() // the first failure is reported
	}
	if errors.Is(err, mappedfile.ErrCorrupt) { // callers know this error from planning, which changes nothing
		err = fmt.Errorf("recovery stopped halfway, and has changed the store: %w", err)
	}
	d.Replaying = time.Since(began)
	return &d.Report, live, err
}

// setMinOffsets makes each queue begin with its first unit whose record is still in the log.
func (p *Parts) setMinOffsets(logStart int64) error {
	return p.Queues.Each(func(q *consumequeue.Queue) error { return q.SetMin(logStart) })
}

// runner carries out a Decision.
type runner struct {
	*Parts
	d    *Decision
	opts Options
	over bool // Run has returned the report

	changed changedUnits
}

// changedUnits holds the first and the last unit of each queue that was replaced or lost.
type changedUnits map[*consumequeue.Queue][2]int64

// warn adds a sink's warning to the report, or logs it once recovery is over.
func (r *runner) warn(w Warning) {
	if r.over {
		r.opts.Logger.Warn("dispatch", "kind", w.Kind, "file", w.File, "offset", w.Offset, "text", w.Text)
		return
	}
	r.d.warn(w)
}

func (r *runner) run(ctx context.Context) (*Dispatcher, error) {
	if err := r.saveDeleted(); err != nil { // first, because the later steps destroy the evidence
		return nil, err
	}
	// A replay of records that the checkpoint covers may be interrupted, and leave short queues that the next opening would trust.
	// This precedes the abort file, because with that file an opening no longer compares the files with the clean stop.
	if r.d.early {
		if err := r.withdrawCheckpoint(); err != nil {
			return nil, err
		}
	}
	// The temporary files go even if the abort file does not fit, because that makes room for the next attempt.
	if err := errors.Join(MarkOpen(r.FS, r.Derive.Dialect, filePerm), mappedfile.RemoveAside(r.FS)); err != nil {
		return nil, err
	}
	if err := derive.SyncErased(r.FS); err != nil {
		return nil, err
	}
	if err := r.cut(); err != nil {
		return nil, err
	}
	live, err := r.replay(ctx)
	if err == nil {
		err = r.setMinOffsets(r.d.LogStart)
	}
	if err == nil {
		err = r.saveUndeleted(live)
	}
	if err != nil {
		live.Close()
		return nil, err
	}
	for q := range r.Queues.All() {
		_, end := q.Bounds()
		q.SetNext(max(end, r.queueEnds().Next(q.Topic(), q.ID()), r.Derive.Next[q.Topic()][q.ID()]))
	}
	r.publishEnds()
	r.over = true
	return live, nil
}

// cut truncates the log and everything that points past its end.
func (r *runner) cut() error {
	if r.d.Trusted {
		return r.Log.SetEnd(r.d.LogEnd, r.d.lastTime)
	}
	if err := r.saveIfRoom(); err != nil {
		return err
	}
	if err := r.takeBack(); err != nil {
		return err
	}
	if _, err := r.Log.Queue().Repair(); err != nil {
		return err
	}
	if err := r.saveLostEnds(); err != nil {
		return err
	}
	if err := r.withdrawSignsOfRecords(); err != nil {
		return err
	}
	if r.d.batch != nil {
		if err := r.cutBatch(); err != nil {
			return err
		}
	}
	if err := r.Log.Truncate(r.d.LogEnd, r.d.lastTime); err != nil {
		return err
	}
	if err := r.cutIndex(); err != nil { // first, because after fillDamage nothing shows that entries point into damage
		return err
	}
	if err := r.fillDamage(); err != nil {
		return err
	}
	if r.d.dropDerived {
		return r.dropAll()
	}
	if r.d.batch == nil {
		if err := r.cutQueues(); err != nil {
			return err
		}
	}
	return r.cutTransactions()
}

// withdrawSignsOfRecords keeps the next opening from missing the records of a log that ends up empty; see package lostlog.
func (r *runner) withdrawSignsOfRecords() error {
	if r.d.LogEnd > r.d.LogStart {
		return nil
	}
	if err := r.withdrawCheckpoint(); err != nil {
		return err
	}
	r.Checkpoint.Physic, r.Checkpoint.Logics = 0, 0                 // later checkpoints begin with these
	if err := lostlog.Unmark(r.FS); err != nil || r.d.dropDerived { // StartAnew needs the marker's end for the groups
		return err
	}
	if err := r.cutIndex(); err != nil {
		return err
	}
	return lostlog.WithdrawMarker(r.FS)
}

// cutQueues ends the queues where the plan says.
func (r *runner) cutQueues() error {
	for _, q := range r.d.queues {
		endAt := q.queue.SetMax
		if q.cut {
			endAt = q.queue.TruncateAfter
		}
		if err := endAt(q.end); err != nil {
			return err
		}
	}
	return nil
}

// cutIndex ends the index where the plan says.
func (r *runner) cutIndex() error {
	if r.Index == nil || r.d.dropDerived {
		return nil
	}
	if _, err := r.Index.DropTail(r.d.indexKeep); err != nil || r.d.indexProof == nil {
		return err
	}
	err := r.Index.TakeUp(r.d.indexProof)
	r.d.indexProof = nil // it is large
	return err
}

// cutTransactions ends redo log and state table where the plan says.
func (r *runner) cutTransactions() error {
	if r.Tx == nil {
		return nil
	}
	if _, err := r.Tx.Redo.Repair(); err != nil {
		return err
	}
	if err := r.Tx.Redo.TruncateAfter(r.d.redoCut); err != nil {
		return err
	}
	if r.d.rebuildStates {
		return r.Tx.States.RemoveAll()
	}
	if _, err := r.Tx.States.Repair(); err != nil {
		return err
	}
	return r.Tx.States.TruncateAfter(r.Tx.States.Next())
}

func (r *runner) dropAll() error {
	for _, q := range r.d.queues {
		if err := r.Queues.Remove(q.queue); err != nil {
			return err
		}
	}
	r.d.queues = nil
	if err := r.dropTimerFiles(); err != nil {
		return err
	}
	if r.Tx != nil {
		if err := r.Tx.States.RemoveAll(); err != nil {
			return err
		}
		if err := r.Tx.Redo.RemoveAll(); err != nil {
			return err
		}
	}
	if r.Index == nil {
		return nil
	}
	_, err := r.Index.RemoveAll()
	return err
}

func (r *runner) dropTimerFiles() error {
	for _, name := range []string{layout.TimerCache, layout.TimerCheckpoint, layout.TimerWheel} {
		if err := safefile.Remove(r.FS, name); err != nil {
			return err
		}
	}
	return safefile.RemoveAll(r.FS, layout.TimerLog)
}

// withdrawCheckpoint zeroes the times in the checkpoint file, so that it vouches for no derived file.
func (r *runner) withdrawCheckpoint() error {
	if r.checkpointWithdrawn() {
		return nil
	}
	c := r.Checkpoint
	c.Physic, c.Logics = 0, 0
	return WriteCheckpoint(r.FS, c, filePerm)
}

// saveCutBytes copies the bytes that will be cut or skipped to lost+found, one file per range and segment.
func (r *runner) saveCutBytes() error {
	var runs []Gap
	if r.d.keep.End > r.d.LogEnd {
		runs = append(runs, Gap{r.d.LogEnd, r.d.keep.End})
	}
	runs = append(runs, r.d.skippedRanges()...)
	if len(runs) == 0 {
		return nil
	}
	dir := path.Join(derive.KeepDir(r.FS), derive.CommitLogDir)
	if err := r.FS.MkdirAll(dir, dirPerm); err != nil {
		return err
	}
	for _, run := range runs {
		for _, s := range r.Log.Queue().Segments() {
			from, to := max(s.Start, run.From), min(s.Start+s.Length, run.To)
			if from >= to {
				continue
			}
			name := path.Join(dir, fmt.Sprintf("%s.%d", mappedfile.SegmentName(s.Start), from-s.Start))
			if err := r.copyOut(s.Start, from, to, name); err != nil {
				return fmt.Errorf("keep %s: %w", name, err)
			}
		}
	}
	return errors.Join(r.FS.SyncDir(dir), r.FS.SyncDir(path.Dir(dir)), r.FS.SyncDir("."))
}

// copyOut copies part of a segment to lost+found without losing an earlier copy. A partial copy of the same bytes is
// merged; any other file keeps its name, and the new copy gets a numbered one.
func (r *runner) copyOut(segment, from, to int64, name string) error {
	return readSegment(r.Log, segment, func(file string, whole []byte) error {
		b, perm := whole[from-segment:to-segment], safefile.ModeOfCopy(r.FS, file)
		for n, free := 1, name; ; n++ {
			if done, err := r.merge(b, free, perm); done || err != nil {
				return err
			}
			free = fmt.Sprintf("%s.%d", name, n)
		}
	})
}

// merge writes b into a file. It returns false and writes nothing if their nonzero bytes differ.
func (r *runner) merge(b []byte, name string, perm fs.FileMode) (done bool, err error) {
	f, err := r.FS.OpenFile(name, os.O_RDWR|os.O_CREATE, perm)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for _, write := range []bool{false, true} {
		for at := 0; at < len(b); at += keepChunk {
			both, same, err := union(f, b[at:min(at+keepChunk, len(b))], int64(at))
			if err != nil || !same {
				return false, err
			}
			if write {
				if _, err := f.WriteAt(both, int64(at)); err != nil {
					return false, err
				}
			}
		}
	}
	return true, f.Sync()
}

// keepChunk is how many bytes are compared at a time.
const keepChunk = 1 << 20

// union returns b with its zeros replaced by the bytes of f from offset at. same is false if nonzero bytes differ.
func union(f mappedfile.File, b []byte, at int64) (both []byte, same bool, err error) {
	both = make([]byte, len(b))
	if _, err := f.ReadAt(both, at); err != nil && !errors.Is(err, io.EOF) {
		return nil, false, err
	}
	for i, c := range b {
		switch {
		case c == 0 || both[i] == c:
		case both[i] == 0:
			both[i] = c
		default:
			return nil, false, nil
		}
	}
	return both, true, nil
}

// fillerBody is the longest body of a filler record in bytes. Every RocketMQ version accepts records of this size.
const fillerBody = 64 << 10

// fillDamage overwrites skipped damage with filler records, or with a blank if the damage reaches the end of its
// segment.
func (r *runner) fillDamage() error {
	if r.d.mayLoseJobs {
		if err := derive.SaveSkipSign(r.FS, r.d.LogEnd); err != nil {
			return err
		}
	}
	for _, h := range r.d.damaged {
		segmentEnd := h.from - h.from%r.Log.SegmentSize() + r.Log.SegmentSize()
		var b []byte
		if h.to < segmentEnd {
			b = Fillers(h.from, h.to, h.timeBefore)
		} else {
			// A blank alone would leave a batch that looks unfinished. A filler breaks it.
			if to := h.to - commitlog.BlankSize; to-h.from >= commitlog.MinRecordSize && max(r.d.lastHead, r.headBefore(h.from)) >= 0 {
				b = Fillers(h.from, min(to, h.from+fillerBody), h.timeBefore)
			}
			b = commitlog.AppendBlank(b, int(h.to-h.from)-len(b))
		}
		if err := r.overwriteLog(b, h.from); err != nil {
			return err
		}
	}
	return nil
}

// overwriteLog durably replaces bytes of the log. After a failure it puts the old bytes back. The new ones may be in the
// page cache only, and the next recovery would find nothing to repair.
func (r *runner) overwriteLog(b []byte, offset int64) error {
	q := r.Log.Queue()
	old := make([]byte, len(b))
	if err := q.ReadAt(old, offset); err != nil {
		return err
	}
	err := q.WriteAt(b, offset)
	if err == nil {
		err = q.Sync(0)
	}
	if err == nil {
		return nil
	}
	file, at := r.placeOf(offset)
	if f, openErr := r.FS.OpenFile(file, os.O_RDWR, 0); openErr == nil { // after a failed sync, the queue refuses writes
		_, _ = f.WriteAt(old, at) // the caller reports the first failure
		_ = f.Close()
	}
	return err
}

// Fillers returns encoded records that fill the log between two physical offsets at least [commitlog.MinRecordSize]
// apart. storeTime is the previous record's, in milliseconds. Each record ends with a CRC property if it fits,
// because 5.x may require one.
func Fillers(from, to, storeTime int64) []byte {
	b := make([]byte, 0, to-from)
	named := int64((&commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte(derive.LostTopic)}).EncodedSize())
	shortest := named + int64(commitlog.PropertyCRCSize)
	for at := from; at < to; {
		size := to - at
		if most := shortest + fillerBody; size > most {
			// Leave room for one more record.
			size = min(most, size-shortest)
		}
		rec := commitlog.Record{
			Magic: commitlog.MagicV1, PhysicalOffset: at, SysFlag: message.FlagRollback, StoreTimestamp: storeTime, PreparedTransactionOffset: at,
			Topic: []byte(derive.LostTopic),
		}
		switch {
		case size >= shortest:
			rec.Body, rec.Properties = make([]byte, size-shortest), make([]byte, commitlog.PropertyCRCSize)
		case size >= named:
			rec.Body = make([]byte, size-named)
		default:
			rec.Topic = rec.Topic[:size-commitlog.MinRecordSize]
		}
		rec.BodyCRC = message.CRC(rec.Body)
		b = rec.AppendTo(b)
		if len(rec.Properties) > 0 {
			whole := b[at-from:]
			commitlog.AppendPropertyCRC(whole[:len(whole)-commitlog.PropertyCRCSize])
		}
		at += size
	}
	return b
}
