package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/admission"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/broker/internal/register"
	"github.com/rocketstore/rocketstore/broker/internal/remote"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// ErrClosed is returned by Serve after Shutdown.
var ErrClosed = errors.New("broker closed")

// Broker serves a store to RocketMQ clients. Its methods may be called from many goroutines.
type Broker struct {
	opts          Options // set by New; use live for the options that change at run time
	current       atomic.Pointer[Options]
	store         *rocketstore.Store
	inBrokerGroup bool // a Member runs the broker, and owns the store

	core      *core.Core
	sends     *admission.Sends
	front     *remote.Front
	grpc      grpcService
	registrar *register.Registrar
	followers followers

	start   sync.Once // starts the timers
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup // timers, registration and the HA port
	own     sync.WaitGroup // Serve called by Start
	addr    net.Addr       // set by Start
	serving remoting.Serving
	closing sync.Once
	closed  error
}

// New opens and recovers the store, and returns a broker that is not listening yet. An error names the invalid option
// or file, and leaves nothing open.
func New(ctx context.Context, o *Options) (*Broker, error) {
	o, err := o.awaitStore(ctx)
	if err != nil {
		return nil, err
	}
	if err := o.prepareEmpty(ctx); err != nil {
		return nil, err
	}
	b, err := newBroker(ctx, o)
	if err != nil {
		return nil, err
	}
	if b.store, err = rocketstore.OpenContext(ctx, b.opts.Dir, b.storeOptions()); err != nil {
		return nil, nameSizeSetting(err)
	}
	tiered := b.logOpening()
	b.opts.warnUnreplicated()
	if err := b.prepare(ctx, core.Storage{Store: b.store, Tiered: tiered}); err != nil {
		return nil, errors.Join(err, b.store.Close(ctx))
	}
	return b, nil
}

// newBroker returns a broker without a store.
func newBroker(ctx context.Context, o *Options) (*Broker, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	if len(opts.Peers) > 0 {
		return nil, fmt.Errorf("%w: a broker with Peers is started by StartMember", ErrOptions)
	}
	if err := ctx.Err(); err != nil {
		return nil, err // opening an empty store would not notice
	}
	if err := pops.CheckTakeover(cmp.Or(opts.Store.FS, mappedfile.IOFS(os.DirFS(opts.Dir)))); err != nil {
		return nil, err // the store would open, but refuse every pop
	}
	opts.resolveOldSizes()
	opts.warnAgelessDeletion()
	shared := cmp.Or(opts.memberParts, new(memberParts))
	if opts.memberParts == nil {
		if shared.rules, err = opts.openRules(); err != nil {
			return nil, err
		}
	}
	ip, err := opts.resolveAdvertised(ctx)
	if err != nil {
		return nil, err
	}
	b := &Broker{opts: opts, sends: admission.NewSends(opts.sendWorkers)}
	b.current.Store(&b.opts)
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.core = core.New(b.ctx, &core.Config{
		Settings: opts.forCore(), Host: host{b}, Address: message.Host{Addr: ip, Port: int32(max(opts.Port, 0))}, Admission: b.sends,
		Logger: opts.Logger, ACL: shared.rules, Peers: shared.link, Hook: opts.Hooks.forCore(), Pulled: opts.Hooks.Pulled, Now: opts.Store.Now,
	})
	b.core.SetTransactionChecks(!opts.NoTransactionChecks)
	return b, nil
}

// storeOptions returns the store's options with this broker's tables and callbacks.
func (b *Broker) storeOptions() *rocketstore.Options {
	store := b.opts.Store
	store.TieredDir = b.opts.tieredDir()
	store.Retention, store.Checks.MaxAge = b.opts.retention(), b.opts.limits().Checks.MaxAge
	store.Queued = b.opts.Hooks.Queued
	store.Wiring.Guest = store.Wiring.Guest && !b.opts.keepNamed // with keepUnconsumed, the broker decides the rule as any program does
	b.core.Wire(&store)
	return &store
}

// prepare builds the parts that need the open store.
func (b *Broker) prepare(ctx context.Context, s core.Storage) error {
	o := &b.opts
	b.store, b.inBrokerGroup = s.Store, s.Member != nil
	if b.inBrokerGroup {
		if err := o.memberParts.takeOver(ctx, b); err != nil {
			return err
		}
	}
	encryption, err := remoting.ServerTLSOf(&o.TLS, o.Logger)
	if err == nil {
		plainSends := o.sendWorkers == 0 && o.Hooks.forCore() == nil
		b.front, err = remote.New(b.ctx, &remote.Options{
			Core: b.core, Host: host{b}, MaxUnread: o.MaxPullBytes,
			Server:     remoting.ServerOptions{TLS: encryption, MaxFrame: o.maxFrame, MaxConns: o.MaxConns, Idle: o.idle, Logger: o.Logger},
			QuickSends: plainSends && o.Store.Sync.On(o.Store.FS, o.Store.Write) == rocketstore.SyncInterval, Bursts: plainSends,
		})
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	b.registrar, err = register.New(b.ctx, &register.Options{
		NameServers: o.NameServers, Client: o.nameServerClient(), Identity: host{b}.Identity, Topics: b.core.Registration(), Serving: &b.serving,
		Every: o.registerEvery, Timeout: o.registerTimeout, Compress: o.compressRegistration, Logger: o.Logger,
		NoAttributes: o.compressRegistration && !s.Store.Dialect().ReportsAsV5, // 4.x name servers cannot read them in that form
	})
	if err != nil {
		return err
	}
	if err = b.core.Open(ctx, s); err != nil {
		b.registrar.Close()
	}
	if refusal.KindOf(err) == refusal.Invalid { // a setting does not fit the store
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return err
}

// live returns the current options.
func (b *Broker) live() *Options { return b.current.Load() }

// Store returns the broker's store. Shutdown closes it.
func (b *Broker) Store() *rocketstore.Store { return b.store }

// SetTransactionChecks turns transaction checks on or off, starting with the next round.
func (b *Broker) SetTransactionChecks(on bool) { b.core.SetTransactionChecks(on) }

// Shutdown unregisters, finishes pending requests, stops all goroutines, saves the consumer offsets and closes the
// store. If ctx ends first, Shutdown aborts the remaining requests and returns the context's error; the store still
// closes as in [rocketstore.Store.Close]. Further calls wait for the first one and return its result.
func (b *Broker) Shutdown(ctx context.Context) error {
	b.closing.Do(func() { b.closed = b.shutdown(ctx) })
	return b.closed
}

func (b *Broker) shutdown(ctx context.Context) error {
	b.opts.Logger.Info("broker stopping")
	b.serving.End()
	b.start.Do(func() {}) // no timer starts after this
	// A member only disconnects: a 4.x name server would unregister whichever broker has id 0 by now.
	if !b.inBrokerGroup {
		b.registrar.Unregister(ctx)
	} else {
		b.registrar.Close() // first, because the rest may wait for a hung disk
	}
	over := context.AfterFunc(ctx, b.cancel) // releases the sends that wait for a worker
	var fronts sync.WaitGroup
	fronts.Go(func() { b.stopGRPC(ctx) })
	err := b.front.Server.Shutdown(ctx)
	fronts.Wait()
	over()
	b.cancel()
	b.front.Wait()
	b.tasks.Wait()
	b.registrar.Close()
	b.own.Wait()
	err = errors.Join(err, b.core.Close())
	if b.inBrokerGroup {
		return err
	}
	return errors.Join(err, b.store.Close(ctx))
}

// startTimers starts registration and the periodic tasks.
func (b *Broker) startTimers() {
	b.tasks.Go(b.registrar.Run)
	b.tasks.Go(func() { b.core.Notify(b.ctx) })
	b.watchDir()
	b.every(10*time.Second, 10*time.Second, func() { b.core.CloseSilent(b.opts.tuning.ClientTimeout) })
	if !b.core.Follows() {
		b.every(10*time.Second, b.opts.saveOffsetsEvery, b.newSaver())
		b.every(time.Second, time.Second, func() { b.core.TendPops(b.ctx) })
	}
	b.every(time.Second, time.Second, b.core.Traffic().Tick)
	if b.opts.ACL {
		b.every(time.Second, time.Second, b.core.WatchRules())
	}
}

// every runs f after first and then each period until the broker stops.
func (b *Broker) every(first, period time.Duration, f func()) {
	b.tasks.Go(func() { remoting.Every(b.ctx, first, period, nil, f) })
}

// newSaver returns the periodic task that saves consumer offsets, queue locks, and the tables whose last save has failed.
// It logs a persistent failure once.
func (b *Broker) newSaver() func() {
	failing := false
	return func() {
		err := b.core.Save()
		switch {
		case err != nil && !failing:
			b.opts.Logger.Error("cannot save consumer offsets, queue locks, topics or groups; will retry", "err", err)
		case err == nil && failing:
			b.opts.Logger.Info("consumer offsets, queue locks, topics and groups are saved again")
		}
		failing = err != nil
	}
}
