package halftx

import (
	"context"
	"log/slog"
	"sync"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// fromProgress returns an engine that only reads both topics, from the stored progress on.
func (e *Engine) fromProgress(logger *slog.Logger) *Engine {
	at := func(topic string) int64 { return max(e.stored(topic), e.first(topic)) }
	saved := &Engine{store: e.store, logger: logger, strays: e.strays, set: newHalfSet(halves.Progress{Half: at(names.HalfTopic), Op: at(names.OpTopic)})}
	saved.makeStripes()
	return saved
}

// current returns an engine that has read both topics. An engine that nobody has used stays unused, because it would start to
// move the progress, which a replica gets from its master.
func (e *Engine) current() (*Engine, error) {
	if !e.set.loaded.Load() {
		e = e.fromProgress(e.logger)
	}
	return e, e.refresh()
}

// Name adds the open transactions. No op message needs to stay: the half message that it ends is left out.
func (e *Engine) Name(ctx context.Context, d service.Deletion, live *service.Live) error {
	saved := e.stored(names.HalfTopic)
	foreign, err := e.listForeign(ctx, (*halves.Foreign).Open)
	if err == nil {
		e, err = e.current()
	}
	if err != nil {
		return err
	}
	rd := e.store.Reader()
	for _, h := range foreign {
		if err := transaction.Pin(rd, h.PhysicalOffset, d, live); err != nil {
			return err
		}
	}
	q := rd.Queue(names.HalfTopic, 0)
	for h := range e.set.all() {
		if h.Number >= saved && rd.Has(q, h.Number, h.PhysicalOffset) { // RocketMQ 4 gives a transaction up by moving the progress past it
			live.AddOne(q, h.Number, service.Counts{Transactions: 1})
		}
	}
	return e.nameUnreadable(q, live)
}

// nameUnreadable adds the unreadable half messages that the log has intact, unless an op message or a copy has ended them.
func (e *Engine) nameUnreadable(q *consumequeue.Queue, live *service.Live) error {
	withStrays := sync.OnceValues(func() (*halfSet, error) {
		other := e.fromProgress(slog.New(slog.DiscardHandler)) // e has reported the damage
		other.readsStrays = true
		return other.set, other.refresh()
	})
	for _, number := range e.set.unreadableNumbers() {
		stray, found, err := e.strays.Find(q, number)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		set, err := withStrays()
		if err != nil {
			return err
		}
		if h, ok := set.from(number); ok && h.Number == number {
			live.Pins = append(live.Pins, service.Pin{Physical: stray.Holds, Transactions: 1})
		}
	}
	return nil
}
