package rocketstore

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/batchlog"
	"github.com/rocketstore/rocketstore/internal/jobs"
	"github.com/rocketstore/rocketstore/internal/ledger"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Store and Batch embed these, so that package workqueue reaches the service without an exported name.
type (
	jobsHook = jobs.Hook
	jobAcks  = jobs.Acks
)

// createJobs creates the service behind work queues.
func (s *Store) createJobs() {
	s.jobs, s.jobsHook = jobs.New(jobsStore{serviceStore{s}}, s.ledger, s.opts.Logger, jobs.Options{
		FS: s.fsys, Hold: s.opts.HoldDelayed || s.opts.ReadOnly, SharedTables: s.path.sharesTables(),
	})
}

// jobsStore is a store as work queues see it.
type jobsStore struct{ serviceStore }

func (s jobsStore) Topics() iter.Seq[string] { return s.store.queues.Topics() }
func (s jobsStore) Refusal() error           { return s.store.checkOpenForWriting() }
func (s jobsStore) SaveOffsets() error       { return s.store.progress.Save(s.store.fsys, s.store.log) }

func (s jobsStore) Visible(q *consumequeue.Queue) (first, end int64) { return s.store.visible(q) }

func (s jobsStore) NextOffset(topic string, id int32) int64 {
	_, end := s.store.reader.QueueBounds(topic, id)
	return max(end, s.store.nextOffset(queueKey{topic, id}))
}

func (s jobsStore) EachRevive(ctx context.Context, visit func(*commitlog.Record) error) error {
	return s.store.timers.EachRevive(ctx, visit)
}

func (s jobsStore) EndTimers(ctx context.Context, sets [][]int64) error {
	return s.store.timers.EndTogether(ctx, sets)
}

func (s jobsStore) Commit(ctx context.Context, d *ledger.Draft) error {
	if err := s.store.checkWritable(); err != nil {
		return err
	}
	if _, end := s.store.log.Bounds(); len(d.Offsets) > 0 && end > s.store.dispatch.live.Limit() &&
		s.NextOffset(systopic.Batch, batchlog.NoteQueue) > s.store.progress.NextNote() {
		return errHeldBack // showing these offsets would also show those of the earlier batches
	}
	err := d.Commit(ctx)
	if _, stored := d.Stored(); stored {
		d.ShowOffsets(ctx, err != nil)
	}
	return err
}

// dueEnd returns the physical offset up to which a run wants to delete. total is the length of all files.
func (r *retainer) dueEnd(run *expiry, files []mappedfile.SegmentInfo, total int64) (end int64) {
	for _, f := range files[:max(0, len(files)-1)] {
		if run.due(f, total) == notDue {
			break
		}
		end, total = f.Start+r.store.log.SegmentSize(), total-f.Length
	}
	return end
}
