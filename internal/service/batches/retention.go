package batches

import (
	"cmp"
	"context"
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// A restart, a copy and a new leader read the ids from the trailers. So before retention deletes a trailer, it writes the ids that are
// within the window again, in a trailer without offsets. That copy names the time of their commit, so they end when they would have.
// Ids that were committed at nearly the same time share a copy, and all get the latest of their times.

// timeSteps is the number of parts of the window within which ids may share a copy.
const timeSteps = 1000

// idCost estimates the bytes that a moved id takes besides its text.
const idCost = 2

// Pending counts the ids that are within the window. Without a window in the options, that of their writer applies, so that a
// tool does not delete what the store's program still needs.
func (l *Service) Pending(service.Deletion) (service.Pending, error) {
	now := l.store.Now()
	return func(from, to int64, n *service.Counts) error {
		return l.eachYoung(from, to, now, 0, func(t *storedTrailer, _ int64) error {
			n.IDs += int64(len(t.IDs))
			if !l.opts.Hold() {
				n.MovableIDs += int64(len(t.IDs))
			}
			return nil
		})
	}, nil
}

// Weigh estimates the copies of the ids before a physical offset, from a sample of the trailers.
func (l *Service) Weigh(before int64) (w service.Weight) {
	const samples = 64
	_ = l.eachYoung(0, before, l.store.Now(), samples, func(t *storedTrailer, weight int64) error { // Pending reports a failure
		for _, id := range t.IDs {
			w.Others += weight * int64(len(id)+idCost)
		}
		return nil
	})
	return w
}

// eachYoung visits the trailers between two physical offsets that have ids within the window, unless they have moved. With a number
// of samples it reads only about that many, and weight says how many trailers each stands for.
func (l *Service) eachYoung(from, to, now, samples int64, visit func(t *storedTrailer, weight int64) error) error {
	q, rd := l.trailers(), l.store.Reader()
	if q == nil {
		return nil
	}
	first, err1 := q.MinFor(from)
	end, err2 := q.MinFor(to)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	first = max(first, l.movedTo.Load())
	if first >= end {
		return nil
	}
	window, err := l.windowOf(q, first, end)
	if err != nil {
		return err
	}
	young := ages.Younger(window, now)
	if first, err = young.First(rd.Times(q, young.Clock), first, end); err != nil {
		return err
	}
	stride := int64(1)
	if samples > 0 {
		stride += (end - first) / samples
	}
	for at := first; at < end; at += stride {
		t, err := l.trailerAt(q, at, rd.RecordOf)
		if err == nil && len(t.IDs) > 0 && now-rd.TimeOf(young.Clock, t.physical, t.committed) < cmp.Or(l.asked, t.Window) {
			err = visit(&t, stride)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// windowOf returns the window of the options, or else that of the last readable trailer between two queue offsets, in ms.
func (l *Service) windowOf(q *consumequeue.Queue, first, end int64) (window int64, _ error) {
	window = l.asked
	for at := end - 1; at >= first && window == 0; at-- {
		trailer, err := l.trailerAt(q, at, l.store.Reader().RecordOf)
		if err != nil {
			return 0, err
		}
		window = trailer.Window
	}
	return window, nil
}

// Move writes the ids before d.Before again at the end of the log, and makes them durable.
func (l *Service) Move(ctx context.Context, d service.Deletion) error {
	q := l.trailers()
	if start, _ := l.store.Reader().Bounds(); q == nil || d.Before <= start || l.opts.Hold() {
		return nil
	}
	end, err := q.MinFor(d.Before)
	if err != nil {
		return err
	}
	m := idMove{Service: l}
	defer m.release()
	err = l.eachYoung(0, d.Before, l.store.Now(), 0, func(t *storedTrailer, _ int64) error { return m.add(ctx, t) })
	if err == nil {
		err = m.finish(ctx)
	}
	if err == nil {
		l.movedTo.Store(max(end, l.movedTo.Load()))
	}
	return err
}

// idMove collects ids into copies, and copies into batches.
type idMove struct {
	*Service
	draft       *Draft // nil until a copy is complete
	next        batchlog.Trailer
	first, last int64 // commit times of the ids in next, ms
	size        int64 // about their bytes
}

func (m *idMove) add(ctx context.Context, t *storedTrailer) error {
	window := cmp.Or(m.asked, t.Window)
	spread := max(m.last, t.committed) - min(m.first, t.committed)
	shares := window == m.next.Window && spread <= window/timeSteps && m.size+t.size <= m.RecordRoom()/2
	if !shares {
		if err := m.endCopy(ctx); err != nil {
			return err
		}
	}
	if len(m.next.IDs) == 0 {
		m.next.Window, m.first, m.last, m.size = window, t.committed, t.committed, 0
	}
	m.next.IDs = append(m.next.IDs, t.IDs...)
	m.first, m.last, m.size = min(m.first, t.committed), max(m.last, t.committed), m.size+t.size
	return nil
}

// endCopy adds the collected ids to the batch, and stores that if it is large enough.
func (m *idMove) endCopy(ctx context.Context) error {
	if len(m.next.IDs) == 0 {
		return nil
	}
	if m.draft == nil {
		m.draft = m.NewDraft()
	}
	copied := message.Message{Topic: names.BatchTopic, QueueID: batchlog.TrailerQueue, Body: m.next.AppendTo(nil)}
	batchlog.MarkMoved(&copied, m.last)
	m.next.IDs = m.next.IDs[:0]
	if err := m.draft.Add(&copied); err != nil || int64(len(m.draft.change.Records)) < m.RecordRoom()/2 {
		return err
	}
	return m.commit(ctx)
}

func (m *idMove) commit(ctx context.Context) error {
	if m.draft == nil {
		return nil
	}
	defer m.release()
	if err := m.opts.Refusal(); err != nil {
		return err
	}
	m.draft.Move()
	m.draft.MayUse(reserve.Freeing)
	return m.draft.Commit(ctx)
}

func (m *idMove) release() {
	if m.draft != nil {
		m.draft.Release()
		m.draft = nil
	}
}

// finish stores the rest. The ids are read through their queue, so it also waits for dispatch.
func (m *idMove) finish(ctx context.Context) error {
	if err := m.endCopy(ctx); err != nil {
		return err
	}
	if err := m.commit(ctx); err != nil {
		return err
	}
	if err := m.opts.Sync(); err != nil {
		return err
	}
	err := m.store.WaitReadable(ctx)
	if errors.Is(err, syscall.ENOSPC) { // the deletion makes the room for their units, and no batch with ids is stored until then
		return nil
	}
	return err
}
