package derive

import (
	"cmp"
	"context"
	"path"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Checkpoint is recovery.Checkpoint, which explains the fields and has the codec.
type Checkpoint struct{ Physic, Logics, Index, MasterFlushed, ConfirmOffset, Dispatched int64 }

// Checkpointer decides what the checkpoint file and the marker claim, for a Store, a recovery.Session and recovery itself.
//
// Recovery does not replay what a checkpoint claims. So a checkpoint may claim only what the syncs cover, and has this order:
//
//  1. Read the positions. Appends and dispatch may go on, and a sync covers only what was written before it began.
//  2. Sync the log, and then the derived files, which point into the log.
//  3. Write the checkpoint file.
//  4. Save the positions in the marker. If a crash comes first, the old marker only claims less.
//
// For example, dispatch is at 100 when the queues are synced, and at 120 when the sync returns. A claim of 120 would hide
// the messages between the two after a power cut: their units are lost, and no replay restores them.
//
// [Checkpointer.Sync] does steps 1 and 2, and [Checkpointer.Advance] returns the content for step 3. The caller writes both
// files, because a Store may skip or postpone that. After an error it writes neither.
type Checkpointer struct {
	Log     *commitlog.Log
	Index   *index.Index  // nil: no index is kept
	Tx      *Transactions // nil: the store has no state table
	Dialect *dialect.Dialect
	Live    interface { // a recovery.Dispatcher
		StoreTime() int64
		Sync(ctx context.Context) error
	}
}

// Claim is what the syncs of a checkpoint have covered.
type Claim struct {
	Positions
	// Physic and Logics are the store times of the last record in the log and in the derived files, or 0 if unknown.
	Physic, Logics int64
}

// Positions returns the positions of an open store whose records before a physical offset are dispatched. It leaves out
// Units and Index, which take time to find.
func (c *Checkpointer) Positions(dispatched int64) *Positions {
	h := &Positions{LogEnd: -1, LastRecord: -1, Dispatched: dispatched}
	if len(c.Log.Queue().Segments()) == 0 { // the next opening finds such a log at 0, and must not miss its records
		h.Dispatched = 0
	}
	if c.Tx != nil {
		_, h.RedoEnd = c.Tx.Redo.Bounds()
	}
	return h
}

// Sync makes the log and the derived files durable. All records before the physical offset must be dispatched already.
func (c *Checkpointer) Sync(ctx context.Context, dispatched int64) (claim Claim, err error) {
	claim = Claim{Positions: *c.Positions(dispatched), Logics: c.Live.StoreTime()}
	claim.Index, err = IndexMark(c.Index)
	if err != nil {
		return claim, err
	}
	_, claim.Physic, err = c.Log.Sync()
	if err != nil {
		return claim, err
	}
	return claim, c.Live.Sync(ctx)
}

// Advance updates a checkpoint with a claim. An unknown time keeps its value, and so do the fields of replication.
func (c *Checkpointer) Advance(file Checkpoint, claim Claim) Checkpoint {
	file.Physic = cmp.Or(max(claim.Physic, 0), file.Physic)
	file.Logics = cmp.Or(max(claim.Logics, 0), file.Logics)
	file.Dispatched = InCheckpoint(c.Dialect, claim.Dispatched)
	if c.Index != nil {
		file.Index = c.Index.FullThrough() // counts only synced files
	}
	return file
}

// Positions is what the store wrote into its marker at the last clean stop or checkpoint.
type Positions struct {
	LogEnd      int64       // where the log ended
	LastRecord  int64       // physical offset of the last record, -1 none
	Fingerprint uint64      // GapsFingerprint, xored with Fingerprint after a clean stop
	Dispatched  int64       // log and all derived structures were durable up to here
	RedoEnd     int64       // index after the last durable redo unit, or 0 if unknown
	Units       int64       // the sum of the queue offsets that the queues had reached at Dispatched, or 0 if unknown
	Saved       time.Time   // modification time of the marker; zero if unknown
	SameBoot    bool        // the system has not restarted since, so there was no power cut
	Index       *index.Mark // the durable part of the last index file, or nil
}

// PositionsOf decodes the positions in a store's marker. It returns nil for nil.
func PositionsOf(fsys mappedfile.FS, stop *ownfile.CleanStop) *Positions {
	if stop == nil {
		return nil
	}
	h := &Positions{
		LogEnd: stop.LogEnd, LastRecord: stop.LastRecord, Fingerprint: stop.Fingerprint, Dispatched: stop.Dispatched, RedoEnd: stop.RedoEnd, Units: stop.Units,
		SameBoot: stop.Boot != "" && stop.Boot == mappedfile.BootID(fsys), Saved: markerTime(fsys),
	}
	if m := stop.Index; m != nil {
		if head, err := index.DecodeHeader(m.Header); err == nil {
			h.Index = &index.Mark{File: m.File, Header: head, Sum: m.Sum, State: m.State}
		}
	}
	return h
}

// markerTime returns the modification time of the store's marker, or zero.
func markerTime(fsys mappedfile.FS) time.Time {
	entries, _ := fsys.ReadDir(path.Dir(layout.Marker)) // the marker itself was readable, and is enough
	if info := infoOf(entries, path.Base(layout.Marker)); info != nil {
		return info.ModTime()
	}
	return time.Time{}
}

// StopOf encodes positions for the store's marker. gaps is the fingerprint of the log's gaps, which h does not include yet.
func StopOf(fsys mappedfile.FS, h *Positions, gaps uint64, settled *int64) *ownfile.CleanStop {
	stop := &ownfile.CleanStop{
		LogEnd: h.LogEnd, LastRecord: h.LastRecord, Fingerprint: h.Fingerprint ^ gaps, Dispatched: h.Dispatched, RedoEnd: h.RedoEnd, Units: h.Units,
		Boot: mappedfile.BootID(fsys), Settled: settled,
	}
	if x := h.Index; x != nil {
		stop.Index = &ownfile.IndexMark{File: x.File, Header: x.Header.AppendTo(nil), Sum: x.Sum, State: x.State}
	}
	return stop
}

// IndexMark returns the state of the last index file for the store's marker, or nil.
func IndexMark(x *index.Index) (*index.Mark, error) {
	if x == nil {
		return nil, nil
	}
	// A mark of an empty file spares recovery a search of the whole log for keys.
	if files := x.Files(); len(files) > 0 {
		if last := files[len(files)-1]; last.Damaged == nil && last.Header.Keys() == 0 {
			return &index.Mark{File: last.Name, Header: last.Header}, nil
		}
	}
	return x.Mark()
}

// LogEndAt returns how far the log reached at the last stop or checkpoint, or 0. stop comes from the marker, and may be nil.
func LogEndAt(stop *ownfile.CleanStop) int64 {
	if stop == nil {
		return 0
	}
	return max(stop.LogEnd, stop.Dispatched, 0)
}
