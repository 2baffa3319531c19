package rocketstore

import (
	"context"
	"sync"

	"github.com/rocketstore/rocketstore/internal/change"
	"github.com/rocketstore/rocketstore/internal/delay"
	"github.com/rocketstore/rocketstore/internal/halftx"
	"github.com/rocketstore/rocketstore/internal/ledger"
	"github.com/rocketstore/rocketstore/internal/progress"
	"github.com/rocketstore/rocketstore/internal/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/statetx"
	"github.com/rocketstore/rocketstore/internal/timer"
)

// createServices creates the services after recovery.
func (s *opener) createServices() {
	store, checks := serviceStore{s.Store}, s.opts.Checks.options(s.dialect, s.opts.Logger)
	if s.tx == nil {
		s.engine = halftx.New(store, checks, s.opts.ReadOnly)
	} else {
		s.numbers.next = s.tx.States.Next()
		s.engine = statetx.New(store, checks, s.tx.States, &s.numbers)
	}
	s.delays = delay.New(store, delay.Options{Deriver: s.deriver, Hold: s.opts.HoldDelayed, Refusal: s.checkAcceptsPuts, Logger: s.opts.Logger})
	s.ledger = ledger.New(store, s.opts.DedupWindow, s.opts.Logger)
	s.dispatch.gate.OnNote = s.ledger.CatchUp
	s.services = services{s.delays, s.engine, s.ledger, timer.New(store, s.fsys)}
}

// serviceStore is a store as its services see it. It keeps these methods out of the API of [Store].
type serviceStore struct{ store *Store }

func (s serviceStore) Reader() *reader.Reader     { return s.store.reader }
func (s serviceStore) Encoder() *change.Encoder   { return s.store.encoder }
func (s serviceStore) Progress() *progress.Tables { return s.store.progress }
func (s serviceStore) SaveProgress() error        { return s.store.saveProgress() }
func (s serviceStore) Now() int64                 { return s.store.now() }

func (s serviceStore) WaitReadable(ctx context.Context) error { return s.store.waitReadable(ctx) }

func (s serviceStore) WaitDispatched(ctx context.Context, upTo int64) error {
	return s.store.dispatch.wait(ctx, upTo)
}

func (s serviceStore) Apply(ctx context.Context, c *change.Change) error {
	return s.store.apply(ctx, c)
}

// services lists all services of a store.
type services []service.Service

// each calls f for every service, until one call fails.
func (all services) each(f func(service.Service) error) error {
	for _, s := range all {
		if err := f(s); err != nil {
			return err
		}
	}
	return nil
}

// lead lets the services work until ctx ends, and waits for them.
func (all services) lead(ctx context.Context) {
	var leading sync.WaitGroup
	for _, s := range all {
		leading.Go(func() { s.Lead(ctx) })
	}
	leading.Wait()
}

// saveProgress saves the progress of groups and services.
func (s *Store) saveProgress() error {
	if s.path.leads() {
		s.feed.cuts.RLock()
		err := s.services.each(service.Service.Save)
		s.feed.cuts.RUnlock()
		if err != nil {
			return err
		}
	}
	return s.progress.Save(s.fsys, s.log)
}

// debts is what all services owed at one moment.
type debts struct {
	upTo int64 // physical offset; later records are not covered
	list []service.Debt
}

// readDebts finds out what the store owes now.
func (s *Store) readDebts() (*debts, error) {
	d := &debts{upTo: s.dispatch.offset.Load()}
	if s.dispatch.tornEnd.Load() > d.upTo {
		d.upTo-- // a restart cuts what follows, and must not leave the log empty
	}
	return d, s.services.each(func(s service.Service) error {
		debt, err := s.Debt()
		d.list = append(d.list, debt)
		return err
	})
}

// within counts the owed messages between two physical offsets.
func (d *debts) within(from, to int64) (Owed, error) {
	var n service.Owed
	for _, debt := range d.list {
		if err := debt(from, to, &n); err != nil {
			return Owed{}, err
		}
	}
	return Owed(n), nil
}
