package halftx

import (
	"context"
	"log/slog"
	"slices"
	"sync"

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

// Pending counts the open transactions, including those whose units are damaged.
func (e *Engine) Pending(service.Deletion) (service.Pending, error) {
	saved := e.stored(names.HalfTopic)
	foreign, err := e.listForeign(context.Background(), (*halves.Foreign).Open)
	if err == nil {
		e, err = e.current()
	}
	if err != nil {
		return nil, err
	}
	var offsets []int64
	for _, h := range foreign {
		offsets = append(offsets, h.PhysicalOffset)
	}
	for h := range e.set.all() {
		if h.Number >= saved { // RocketMQ 4 gives a transaction up by moving the progress past it
			offsets = append(offsets, h.PhysicalOffset)
		}
	}
	slices.Sort(offsets)
	readable, strays := transaction.Pending(e.store.Reader(), offsets), e.pendingStrays()
	return func(from, to int64, n *service.Counts) error {
		if err := readable(from, to, n); err != nil {
			return err
		}
		return strays(from, to, n)
	}, nil
}

// pendingStrays counts the unreadable half messages that the log has intact, unless an op message or a copy has ended them.
func (e *Engine) pendingStrays() service.Pending {
	unreadable, queue := e.set.unreadableNumbers(), e.store.Reader().Queue(names.HalfTopic, 0)
	withStrays := sync.OnceValues(func() (*halfSet, error) {
		other := e.fromProgress(slog.New(slog.DiscardHandler)) // e has reported the damage
		other.readsStrays = true
		return other.set, other.refresh()
	})
	return func(from, to int64, n *service.Counts) error {
		for _, number := range unreadable {
			stray, found, err := e.strays.Find(queue, number)
			if err != nil {
				return err
			}
			if !found || stray.Holds < from || stray.Holds >= to {
				continue
			}
			set, err := withStrays()
			if err != nil {
				return err
			}
			if h, ok := set.from(number); ok && h.Number == number {
				n.Transactions++
			}
		}
		return nil
	}
}
