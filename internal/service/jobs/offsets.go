package jobs

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// fewOffsets is the most offsets of other groups that opening, closing or deleting a group saves along with its own.
//
// RocketMQ reads offsets only from their file, so a small store saves that at once. But each save writes all offsets, and n groups
// would cost n saves of n entries. So a larger store relies on its log, and leaves the file to the next tick.
const fewOffsets = 100

// offsetFile decides when the offsets of groups go into their file, and when only into the log.
type offsetFile struct {
	*shared
	moves      int64        // counts the moves of offsets that the file must get
	savedMoves atomic.Int64 // those that it has
	byBatch    bool         // the store has so many offsets that a tick moves them in the log, and leaves their file to the store's own saves
}

// isSaveCheap reports whether the store has few offsets besides a number of them that the caller has changed.
func (f *offsetFile) isSaveCheap(own int) bool {
	return !f.Store.Progress().HasMoreThan(own + fewOffsets)
}

// markUnsaved asks for a save of the offsets, after a move or during the same turn as the move.
func (f *offsetFile) markUnsaved() { f.moves++ }

func (f *offsetFile) isUnsaved() bool { return f.moves > f.savedMoves.Load() }

// save makes the published offsets durable. The caller holds the turn.
func (f *offsetFile) save() error { return f.saver()() }

// saver returns a function that does what save would do now, and needs no turn. Concurrent ones share a save.
// The caller holds the turn.
func (f *offsetFile) saver() func() error {
	moves := f.moves
	return func() error {
		if f.savedMoves.Load() >= moves {
			return nil
		}
		err := f.Store.SaveOffsets()
		if err == nil && f.savedMoves.Load() < moves { // a race can only lower it, which costs one more save
			f.savedMoves.Store(moves)
		}
		return err
	}
}

// of returns the offsets of some groups in their topics and retry topics.
func (f *offsetFile) of(keys ...pops.Key) (all []batchlog.Offset) {
	for _, k := range keys {
		for _, topic := range queueTopics(k) {
			offsets := f.Store.Progress().GroupOffsets(topic, k.Name)
			for _, id := range slices.Sorted(maps.Keys(offsets)) {
				if id >= 0 && offsets[id] >= 0 { // a batch cannot hold others
					all = append(all, batchlog.Offset{Topic: topic, Group: k.Name, QueueID: id, Offset: offsets[id]})
				}
			}
		}
	}
	return all
}

// log stores offsets in a batch, and does not wait for the disk. With save, their file must get them too. The caller holds the turn.
func (f *offsetFile) log(ctx context.Context, save bool, offsets ...batchlog.Offset) error {
	if len(offsets) == 0 {
		return nil
	}
	d := f.batches.NewDraft()
	defer d.Release()
	d.Offsets = append(d.Offsets, offsets...)
	if err := d.SplitOffsets(); err != nil {
		return err
	}
	d.Admit() // deletion waits for the turn
	if save {
		f.markUnsaved()
	}
	return f.Store.Commit(ctx, d)
}

// secure makes the offsets of closed groups durable, once the caller has left the turn.
func (f *offsetFile) secure(ctx context.Context, closed []*Group) {
	var offsets []batchlog.Offset
	for _, g := range closed {
		if g.unlogged {
			offsets = append(offsets, f.of(g.Key)...)
		}
	}
	if !f.isUnsaved() {
		f.Turn.afterwards(func() error { return f.Store.AwaitSync(ctx, service.AllChanges) })
		return
	}
	inLog := len(offsets) == 0
	if !inLog && !f.isSaveCheap(len(offsets)) {
		inLog = f.log(ctx, true, offsets...) == nil
	}
	if inLog {
		f.Turn.afterwards(f.Store.SyncLog)
	} else { // on a full disk, the reserve has room for the file
		f.Turn.afterwards(f.saver())
	}
}
