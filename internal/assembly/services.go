package assembly

import (
	"cmp"
	"context"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/watch"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/delay"
	"github.com/rocketstore/rocketstore/internal/service/halftx"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/service/statetx"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

func isOfTransactions(l recovery.Lost) bool {
	return l.Topic == names.HalfTopic || l.Topic == names.OpTopic
}

// createServices creates the services, and lets them read their archives and the offsets of batches.
func (s *opener) createServices() error {
	store, checks := serviceStore{s.writer, s.Store}, s.opts.Checks
	checks.Every = cmp.Or(checks.Every, time.Duration(s.dialect.CheckIntervalMillis)*time.Millisecond)
	checks.Logger = s.opts.Logger
	s.delayHistory.Closed = !s.report.Unclean && s.lastStop != nil && s.lastStop.LogEnd == s.report.LogEnd
	s.delays = delay.New(store, delay.Options{
		History: s.delayHistory, Member: s.Mode().isMember() || belongsToGroup(s.fsys),
		Deriver: s.deriver, Hold: s.Mode().Holds(), Refusal: s.CheckWritable, Ended: s.hasEnded, Logger: s.opts.Logger,
	})
	s.batches = batches.New(store, batches.Options{Window: s.opts.DedupWindow, Logger: s.opts.Logger})
	s.removals = removals.New(store, removals.Options{
		FS: s.fsys, Batches: s.batches, ReadOnly: s.Mode().OnlyReads(), Widen: s.Widen, OffsetAt: s.offsetAt, Logger: s.opts.Logger,
		Reserve: s.reserve, WorkQueues: func() []pops.Key { return s.jobs.Tables.WorkQueues() },
	})
	s.dispatch.Visibility.OnTrailer, s.dispatch.Visibility.OnPass = s.batches.CatchUp, s.removals.CatchUp
	last, _ := s.log.Peek(s.report.LastRecord) // without it, the timers search the log
	s.timers = timer.New(store, timer.Options{
		FS: s.fsys, Batches: s.batches, Hold: s.Mode().Holds(), Refusal: s.CheckWritable, Copies: s.isFollower,
		AwaitDeletion: s.retention.Size.AwaitDeletion, Sync: s.SyncLog,
		LastStoreTime: last.StoreTimestamp, RealClock: s.opts.Now == nil, Logger: s.opts.Logger,
	})
	if s.tx == nil {
		halves := halftx.New(store, halftx.Options{
			Checks: checks, ReadOnly: s.Mode().OnlyReads(), Hold: s.Mode().Holds(), ReplayPostponed: s.replayPostponed(),
			LostMessages: s.opts.LostHalves || slices.ContainsFunc(s.report.Lost, isOfTransactions),
		})
		s.engine, halves.Timed = halves, s.timers.Committed
	} else {
		s.writer.Numbers.Next = s.tx.States.Next()
		s.engine = statetx.New(store, checks, s.tx.States, &s.writer.Numbers)
	}
	s.topicTable = service.NewTurn()
	s.advancing = s.activity
	s.createJobs()
	s.createCompactor()
	s.services = services{s.compactor, s.removals, s.delays, s.engine, s.batches, s.timers, s.jobs, admin.Letters{Jobs: s.jobs, Count: s.countLetters}}
	s.createBackup()
	s.attachRetention()
	if err := s.attachTiered(); err != nil {
		return err
	}
	warnings, err := s.removals.Open()
	if err == nil && !s.Mode().OnlyReads() { // if another program has deleted segments, save their values before a batch replaces them
		s.removals.Checkpoint(s.SyncLog)
	}
	for _, text := range warnings {
		s.report.Warnings = append(s.report.Warnings, recovery.Warning{Kind: kinds.DamagedTable, File: path.Join(recovery.QueueDir, names.CatalogTopic), Text: text})
	}
	if err != nil {
		return err
	}
	notices, err := s.compactor.Open(s.report.Unclean, s.shape.positions == nil)
	for _, n := range notices {
		s.report.Warnings = append(s.report.Warnings, recovery.Warning{Kind: kinds.Compaction, File: n.File, Text: n.Text})
	}
	if err == nil && s.report.Unclean && s.replayPostponed() {
		err = s.compactor.RepairUndispatched(s.dispatch.Live.Offset(), s.report.LogEnd)
	}
	if err != nil {
		return err
	}
	if s.Mode().OnlyReads() {
		return s.progress.Replay(s.lastStop, s.batches.CatchUp)
	}
	return s.progress.Replay(s.lastStop, s.batches.Resume)
}

// followsMaster reports whether the store is a copy that has not put a record of its own since it last received some.
func (s *Store) followsMaster() bool { return s.isFollower() && s.writer.Uncounted() }

// serviceStore is a store as its services see it. Its own methods are those that mean something else to a service.
type serviceStore struct {
	change.Applier
	*Store
}

func (s serviceStore) Log() state.Log { return state.LogOf(s.fsys, s.log) }

func (s serviceStore) Removed(r *commitlog.Record) bool { return s.removals.Hides(r) }
func (s serviceStore) LastDeletion() int64              { return s.removals.LastDeletion() }

func (s serviceStore) AwaitSync(ctx context.Context, upTo int64) error {
	return s.writer.AwaitSync(ctx, upTo)
}

func (s serviceStore) WaitReadable(ctx context.Context) error { return s.waitChanges(ctx) }

func (s serviceStore) WaitPuts(ctx context.Context) error { return s.Store.WaitReadable(ctx) }

func (s serviceStore) WaitDispatched(ctx context.Context, upTo int64) error {
	return s.dispatch.Wait(ctx, upTo)
}

func (s serviceStore) WaitQueue(ctx context.Context, topic string, id int32, at int64) {
	s.dispatch.Tails.Wait(ctx, watch.Place{Topic: topic, QueueID: id, Offset: at})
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

// review lets the services take in the work that the log shows from a physical offset on.
func (all services) review(ctx context.Context, from int64) error {
	return all.each(func(s service.Service) error { return s.Review(ctx, from) })
}

// lead lets the services work until ctx ends, and waits for them.
func (all services) lead(ctx context.Context) {
	var leading sync.WaitGroup
	for _, s := range all {
		leading.Go(func() { s.Lead(ctx) })
	}
	leading.Wait()
}
