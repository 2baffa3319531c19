package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/compactor"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replicated"
)

// ErrClosed is returned by Serve after Shutdown.
var ErrClosed = errors.New("broker closed")

// fallbackMemory is the assumed memory size in bytes if the real one is unknown.
const fallbackMemory = 8 << 30

// Broker serves a store to RocketMQ clients. Its methods may be called from many goroutines.
type Broker struct {
	opts      Options // set by New; use live for the options that change at run time
	rules     *dialect.Dialect
	store     *rocketstore.Store
	member    *replicated.Member // nil unless a Member runs the broker; the Member then owns the store
	term      *replicated.Term   // nil unless that member leads
	decoded   standbyTables
	net       *remoting.Server
	topics    *topics
	uses      topicUses
	tiered    map[string]bool // the topics in tiered storage
	disown    func()          // gives the edits of the topics back to the store
	groups    *groups
	clients   *clients
	locks     *locks
	held      *held
	registrar *registrar
	unique    *uniqueIDs
	flows     *flows
	notices   *notices
	followers followers
	added     [2]message.Properties // the properties added to each message, with trace off and on

	current atomic.Pointer[Options]      // set by New and updateConfig
	host    atomic.Pointer[message.Host] // the advertised address; Serve sets the port if the system chose it
	workers chan struct{}                // one token for each running send; nil: no limit
	// quickSends is true when no option can make a send block.
	quickSends bool
	sends      atomic.Int64 // sends in progress
	pullBytes  atomic.Int64 // bytes of large responses being built
	stuckBytes atomic.Int64 // bytes of responses that wait for room in a connection's buffer
	bodies     sync.Pool    // *[]byte for the bodies of pull responses
	counters   counters
	ready      atomic.Bool // all of the fields above are set
	noChecks   atomic.Bool // transaction checks are off
	moved      atomic.Bool // see watchDir
	meter      meter
	began      time.Time
	configMu   sync.Mutex   // held by updateConfig
	ended      atomic.Int64 // Unix nanoseconds when a send last finished, or started on an idle broker
	acl        *acl         // nil: no access control

	start  sync.Once // starts the timers
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup // timers, held pulls, notices
	own    sync.WaitGroup // Serve called by Start
	addr   net.Addr       // set by Start

	serving remoting.Serving
	closing sync.Once
	closed  error
}

// New opens and recovers the store, and returns a broker that is not listening yet. An error names the invalid option
// or file, and leaves nothing open.
func New(ctx context.Context, o *Options) (*Broker, error) {
	b, err := newBroker(ctx, o)
	if err != nil {
		return nil, err
	}
	if b.store, err = rocketstore.OpenContext(ctx, b.opts.Dir, b.storeOptions()); err != nil {
		return nil, nameSizeSetting(err)
	}
	b.rules = b.store.Dialect()
	b.logOpening()
	b.opts.warnUnreplicated()
	if err := b.prepare(ctx); err != nil {
		return nil, errors.Join(err, b.closeStore(ctx))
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
	opts.resolveOldSizes()
	b := &Broker{opts: opts, topics: newTopics(), groups: newGroups(), clients: newClients(), locks: newLocks(opts.LockTimeout), held: newHeld(opts.MaxHeld), flows: newFlows(), notices: newNotices()}
	if opts.SendWorkers > 0 {
		b.workers = make(chan struct{}, opts.SendWorkers)
	}
	b.quickSends = opts.Store.Sync != rocketstore.SyncGroup && b.workers == nil && opts.Hooks.Before == nil && opts.Hooks.After == nil
	b.bodies.New = func() any { return new([]byte) }
	b.began = time.Now()
	b.current.Store(&b.opts)
	if opts.ACL {
		if b.acl, err = openACL(opts.ACLFile); err != nil {
			return nil, fmt.Errorf("%w: access rules: %w", ErrOptions, err)
		}
	} else if opts.ACLFile != "" {
		opts.Logger.Warn("access rules are not in force, everybody may do everything: aclEnable is not true", "aclFile", opts.ACLFile)
	}
	ip, err := opts.resolveAdvertised(ctx)
	if err != nil {
		return nil, err
	}
	b.host.Store(&message.Host{Addr: ip, Port: int32(max(opts.Port, 0))})
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b, nil
}

// storeOptions returns the store's options with this broker's tables and callbacks.
func (b *Broker) storeOptions() *rocketstore.Options {
	store := b.opts.Store
	store.TieredDir = b.opts.tieredDir()
	b.opts.disk.apply(&store.Retention)
	store.Queued = b.held.queued
	if hook := b.opts.Hooks.Queued; hook != nil {
		store.Queued = func(u rocketstore.QueuedUnit) {
			b.held.queued(u)
			hook(u)
		}
	}
	store.Tables = append(store.Tables, b.topics.file, b.groups.file, &b.locks.file)
	store.StoreHost = *b.host.Load()
	b.configureChecks(&store)
	return &store
}

// prepare builds the parts that need the open store.
func (b *Broker) prepare(ctx context.Context) error {
	if err := b.prepareTables(ctx); err != nil {
		return err
	}
	b.locks.restore(time.Now())
	b.prepareAdditions()
	b.unique = newUniqueIDs(b.host.Load().Addr)
	encryption, err := b.opts.TLS.Server(b.opts.Logger)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	// The broker limits concurrent requests itself. The network layer would respond with an error, which request 14 must
	// never get.
	b.net, err = remoting.NewServer(&remoting.ServerOptions{
		Handler: b.handle, Place: b.placeOf, OnClose: b.connectionLost, TLS: encryption, MaxFrame: b.opts.MaxFrame, MaxConns: b.opts.MaxConns,
		Idle: b.opts.Idle, MaxInFlight: 1 << 30, MaxInFlightPerConn: 256, Logger: b.opts.Logger,
	})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	if b.registrar, err = newRegistrar(b); err == nil {
		if !b.follows() {
			b.disown = compactor.Of(b.store).EditWith(b.editPolicies)
		}
		b.ready.Store(true)
	}
	return err
}

// prepareTables adds the topics and groups that a broker starts with. On a full disk, they are saved later.
func (b *Broker) prepareTables(ctx context.Context) error {
	b.topics.attach(b.store)
	b.groups.attach(b.store)
	if b.follows() {
		return b.refreshTables()
	}
	if err := b.restorePolicies(); err != nil {
		return err
	}
	if err := b.adoptTopics(ctx); err != nil {
		return err
	}
	err := errors.Join(b.topics.addSystemTopics(&b.opts, b.rules), b.groups.create(systemGroups()), b.topics.save(), b.groups.save())
	if errors.Is(err, rocketstore.ErrDiskFull) {
		b.opts.Logger.Warn("the disk is full: topics and groups are saved when there is room", "err", err)
		return nil
	}
	return err
}

// live returns the current options.
func (b *Broker) live() *Options { return b.current.Load() }

// advertisedAddr returns the host:port that clients connect to. A host name stays a name.
func (b *Broker) advertisedAddr() string {
	host := b.host.Load()
	if hostName.MatchString(b.opts.AdvertisedIP) {
		return joinHostPort(b.opts.AdvertisedIP, int(host.Port))
	}
	return host.String()
}

// Start listens, opens the store and serves until [Broker.Shutdown]. It waits up to three seconds for registration
// with the name servers, and keeps trying in the background after that.
func Start(ctx context.Context, o *Options) (*Broker, error) { return start(ctx, o, New) }

func start(ctx context.Context, o *Options, open func(context.Context, *Options) (*Broker, error)) (*Broker, error) {
	listeners, err := listen(ctx, o)
	if err != nil {
		return nil, err
	}
	opts := *o
	if err := opts.loadHAKeys(); err != nil {
		return nil, errors.Join(err, closeAll(listeners))
	}
	ha := listenHA(ctx, &opts)
	if tcp, ok := listeners[0].Addr().(*net.TCPAddr); ok {
		opts.Port = tcp.Port
	}
	b, err := open(ctx, &opts)
	if err != nil {
		if ha != nil {
			listeners = append(listeners, ha)
		}
		return nil, errors.Join(err, closeAll(listeners))
	}
	b.addr = listeners[0].Addr()
	if tcp, ok := b.addr.(*net.TCPAddr); ok {
		b.opts.warnUnreachable(tcp.AddrPort().Addr().Unmap(), b.host.Load().Addr)
	}
	if ha != nil {
		b.tasks.Go(func() { b.serveHA(ha) })
	}
	for _, l := range listeners {
		b.serving.Enter()
		b.own.Go(func() {
			defer b.serving.Leave()
			if err := b.serve(context.WithoutCancel(ctx), l); err != nil {
				b.opts.Logger.Error("listener stopped", "addr", l.Addr().String(), "err", err)
			}
		})
	}
	b.start.Do(b.startTimers)
	if !b.follows() { // a follower must be free to lead at once
		b.registrar.await(ctx)
	}
	return b, nil
}

// vipDistance is the distance from the main port down to the VIP port, which clients 4.0 to 4.4 use.
const vipDistance = 2

// listen opens the main port and, if enabled, the VIP port.
func listen(ctx context.Context, o *Options) (listeners []net.Listener, err error) {
	d, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", joinHostPort(d.BindAddress, max(d.Port, 0)))
	if err != nil {
		return nil, err
	}
	if d.VIP && d.Port > vipDistance {
		vip, err := lc.Listen(ctx, "tcp", joinHostPort(d.BindAddress, d.Port-vipDistance))
		if err == nil {
			return []net.Listener{l, vip}, nil
		}
		d.Logger.Warn("cannot open the VIP port: clients 4.0 to 4.4 need vipChannelEnabled=false", "err", err)
	}
	return []net.Listener{l}, nil
}

func closeAll(listeners []net.Listener) error {
	var errs []error
	for _, l := range listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// Addr returns the host:port that [Start] listens on.
func (b *Broker) Addr() string {
	if b.addr == nil {
		return ""
	}
	return b.addr.String()
}

// Store returns the broker's store. Shutdown closes it.
func (b *Broker) Store() *rocketstore.Store { return b.store }

// Serve handles connections on l and returns nil after [Broker.Shutdown]. If ctx ends first, Serve shuts the broker
// down at once. Serve closes l. It may be called for several listeners; the first call starts registration and the
// timers.
func (b *Broker) Serve(ctx context.Context, l net.Listener) error {
	if !b.serving.Enter() {
		return errors.Join(ErrClosed, l.Close())
	}
	if tcp, ok := l.Addr().(*net.TCPAddr); ok && b.opts.Port < 0 {
		b.host.Store(&message.Host{Addr: b.host.Load().Addr, Port: int32(tcp.Port)})
	}
	b.start.Do(b.startTimers)
	err := b.serve(ctx, l)
	b.serving.Leave()
	if ctx.Err() != nil {
		err = errors.Join(err, b.Shutdown(ctx))
	}
	return err
}

func (b *Broker) serve(ctx context.Context, l net.Listener) error {
	b.opts.Logger.Info("broker listening", "addr", l.Addr().String(), "advertised", b.advertisedAddr())
	return b.net.Serve(ctx, l)
}

func joinHostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Shutdown unregisters, finishes pending requests, stops all goroutines, saves the consumer offsets and closes the
// store. If ctx ends first, Shutdown aborts the remaining requests and returns the context's error; the store still
// gets ten seconds to close cleanly. Further calls wait for the first one and return its result.
func (b *Broker) Shutdown(ctx context.Context) error {
	b.closing.Do(func() { b.closed = b.shutdown(ctx) })
	return b.closed
}

// storeGrace is the time for closing the store after the shutdown deadline.
const storeGrace = 10 * time.Second

func (b *Broker) shutdown(ctx context.Context) error {
	b.opts.Logger.Info("broker stopping")
	b.serving.End()
	b.start.Do(func() {}) // no timer starts after this
	// A member only disconnects: a 4.x name server would unregister whichever broker has id 0 by now.
	if b.member == nil {
		b.registrar.unregister(ctx)
	} else {
		b.registrar.close() // first, because the rest may wait for a hung disk
	}
	over := context.AfterFunc(ctx, b.cancel) // releases the sends that wait for a worker
	err := b.net.Shutdown(ctx)
	over()
	b.cancel()
	b.tasks.Wait()
	b.registrar.close()
	b.own.Wait()
	if b.follows() {
		return err
	}
	b.disown()
	if b.term != nil {
		return errors.Join(err, b.locks.save(b.store))
	}
	return errors.Join(err, b.topics.save(), b.groups.save(), b.locks.save(b.store), b.store.SaveConsumerOffsets(), b.closeStore(ctx))
}

// closeStore closes the store, and gives up storeGrace after the end of ctx.
func (b *Broker) closeStore(ctx context.Context) error {
	closing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(storeGrace, cancel) })()
	return b.store.Close(closing)
}

// startTimers starts registration and the periodic tasks.
func (b *Broker) startTimers() {
	b.registrar.start()
	b.tasks.Go(b.notifyLoop)
	b.watchDir()
	b.every(b.opts.ScanEvery, b.opts.ScanEvery, b.closeSilentClients)
	if !b.follows() {
		b.every(10*time.Second, b.opts.SaveOffsetsEvery, b.newSaver())
	}
	b.every(time.Second, time.Second, func() { b.meter.sample(time.Now(), &b.counters) })
	b.every(time.Minute, time.Minute, b.counters.putClasses.endMinute)
	b.every(flowInterval, flowInterval, func() { b.flows.sample(time.Now()) })
}

// every runs f after first and then each period until the broker stops.
func (b *Broker) every(first, period time.Duration, f func()) {
	b.tasks.Go(func() { remoting.Every(b.ctx, first, period, nil, f) })
}

// newSaver returns the periodic task that saves consumer offsets, queue locks, and the tables whose last save has failed.
// It logs a lasting failure once.
func (b *Broker) newSaver() func() {
	failing := false
	return func() {
		err := errors.Join(b.topics.saveEdits(), b.groups.saveEdits(), b.store.SaveConsumerOffsets(), b.locks.save(b.store))
		switch {
		case err != nil && !failing:
			b.opts.Logger.Error("cannot save consumer offsets, queue locks, topics or groups; will retry", "err", err)
		case err == nil && failing:
			b.opts.Logger.Info("consumer offsets, queue locks, topics and groups are saved again")
		}
		failing = err != nil
	}
}

// closeSilentClients disconnects clients whose heartbeats have stopped, which removes them from their groups.
func (b *Broker) closeSilentClients() {
	for _, c := range b.clients.silent(time.Now().Add(-b.opts.ClientTimeout)) {
		b.opts.Logger.Warn("closing a client that sends no heartbeats", "peer", c.RemoteAddr())
		c.Close()
	}
}
