package core

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/locks"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/peers"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/rates"
	"github.com/rocketstore/rocketstore/broker/internal/waiting"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/message"
)

// Core is a broker without a network. Its fields hold the operations, by subject. Its own methods serve the fronts and the
// broker's start and stop.
type Core struct {
	*state

	Sends        *Sends
	Transactions *Transactions
	Reads        *Reads
	Pops         *Pops
	Retries      *Retries
	Offsets      *Offsets
	Members      *Members
	Topics       *Topics
	Groups       *Groups
	Admin        *Admin

	ready, noChecks atomic.Bool // the store is open; transaction checks are off
	disown          func()      // gives the edits of the tables back to the store
}

// state is what all operations share.
type state struct {
	host    Host
	log     *slog.Logger
	began   time.Time
	current atomic.Pointer[Settings]
	address atomic.Pointer[message.Host]
	moved   atomic.Bool // see SetMoved
	acl     *acl.File   // nil: no access control
	hook    Hook
	pulled  func(group, topic string, queueID int32, messages int) // may be nil
	peers   *peers.Link                                            // nil unless a member runs the broker
	closed  atomic.Bool

	configuring service.Turn                     // held while an administrator changes settings or topics
	otherAges   func(topic string) time.Duration // the TopicAge of the options; may be nil

	topics   *meta.Topics
	uses     topicUses
	groups   *meta.ConsumerGroups
	modes    *meta.Modes
	creators *meta.Creators
	locks    *locks.Table
	clients  *clients.Registry
	poppers  *clients.Poppers
	waiting  *waiting.Room
	traffic  *rates.Traffic

	selectors selectorCache
	pullers   pullers

	// Set by Open.
	store   *rocketstore.Store
	owner   *groups.Service
	popping *pop.Table
	dialect *dialect.Dialect
	member  Member
	term    Term
	tiered  map[string]bool
}

// parts returns the store's machinery.
func (c *state) parts() *assembly.Store { return (*assembly.Store)(c.store) }

// New returns a core without a store. The end of ctx releases the sends that wait for a worker.
func New(ctx context.Context, o *Config) *Core {
	s := &state{
		host: o.Host, log: o.Logger, began: time.Now(), acl: o.ACL, hook: o.Hook, peers: o.Peers, configuring: service.NewTurn(),
		topics: meta.NewTopics(), groups: meta.NewConsumerGroups(), modes: meta.NewModes(), locks: locks.New(o.Settings.LockTimeout),
		clients: clients.NewRegistry(), poppers: clients.NewPoppers(), waiting: waiting.NewRoom(o.Settings.MaxHeld), traffic: rates.New(),
		creators: meta.NewCreators(), pulled: o.Pulled,
	}
	s.topics.Light = o.Settings.Light.Reads
	s.current.Store(o.Settings)
	s.address.Store(&o.Address)
	return &Core{
		state:        s,
		Sends:        &Sends{state: s, admission: o.Admission, stop: ctx.Done(), clock: o.Now},
		Reads:        &Reads{state: s},
		Pops:         &Pops{s},
		Members:      &Members{s, clients.NewNotices(s.clients, s.log)},
		Transactions: &Transactions{s}, Retries: &Retries{s}, Offsets: &Offsets{s}, Topics: &Topics{s}, Groups: &Groups{s}, Admin: &Admin{s},
	}
}

// Tables returns the files that must be loaded before Open.
func (c *Core) Tables() []config.Table {
	return []config.Table{c.topics.File(), c.groups.File(), c.modes.File(), c.locks.File(), c.creators.File()}
}

// Wire adds the core's tables and callbacks to the options of its store. A callback in Queued is kept.
func (c *Core) Wire(o *rocketstore.Options) {
	next := o.Queued
	o.Queued = func(u rocketstore.QueuedUnit) {
		c.waiting.Queued(u.Topic, u.QueueID, u.QueueOffset, u.TagsCode)
		if next != nil {
			next(u)
		}
	}
	o.Tables, o.StoreHost = append(o.Tables, c.Tables()...), c.Address()
	c.otherAges = o.Retention.TopicAge
	c.wireChecks(o)
}

// Open connects the core to its store. Operations may be called after that.
func (c *Core) Open(ctx context.Context, s Storage) error {
	c.store, c.dialect, c.member, c.term, c.tiered = s.Store, s.Store.Dialect(), s.Member, s.Term, s.Tiered
	c.owner = c.parts().Groups()
	if err := c.Topics.prepareTables(ctx); err != nil {
		return err
	}
	if !c.follows() {
		if err := c.resumeAges(ctx); err != nil {
			return err
		}
	}
	c.popping = pop.NewTable(c.parts().Jobs(), c.settings().Cluster, c.settings().Name, c.maxAttempts, c.log)
	c.locks.Restore(time.Now())
	c.Sends.restoreLight()
	c.Sends.stamp = newStamp(c.settings(), c.dialect, c.Address().Addr)
	if !c.follows() {
		policies, listings := c.parts().Compactor().EditWith(c.Topics.editPolicies), c.parts().Jobs().ListWith(c.listJobs)
		rules := c.owner.KeepWith(c.groups)
		c.disown = func() { policies(); listings(); rules() }
	}
	c.ready.Store(true)
	return nil
}

// Save writes the consumer offsets, the queue locks, and the tables whose last save has failed. The files are
// independent, so it tries all of them.
func (c *Core) Save() error {
	return errors.Join(c.saveTables(), c.modes.SaveEdits(), c.store.SaveConsumerOffsets(), c.locks.Save(c.store))
}

func (c *state) saveTables() error {
	return errors.Join(c.creators.SaveEdits(), c.topics.SaveEdits(), c.groups.SaveEdits())
}

// Close saves what the broker's role must save. The store stays open.
func (c *Core) Close() error {
	if c.follows() {
		return nil
	}
	c.closed.Store(true)
	c.popping.Close()
	c.disown()
	if c.term != nil {
		return c.locks.Save(c.store)
	}
	return errors.Join(c.creators.SaveEdits(), c.topics.Save(), c.groups.Save(), c.modes.SaveEdits(), c.locks.Save(c.store), c.store.SaveConsumerOffsets())
}

func (c *state) settings() *Settings { return c.current.Load() }

// Settings returns the current settings, which must not be changed.
func (c *Core) Settings() *Settings { return c.settings() }

// Changed returns a channel that the next change of a topic, a group or the settings closes.
func (c *Core) Changed() <-chan struct{} { return c.owner.Throttle.Changed() }

// Dialect returns the store's dialect.
func (c *Core) Dialect() *dialect.Dialect { return c.dialect }

// Traffic returns the counters.
func (c *Core) Traffic() *rates.Traffic { return c.traffic }

// Address returns the address that records and message ids name.
func (c *Core) Address() message.Host { return *c.address.Load() }

// SetPort completes the address if the system has chosen the port.
func (c *Core) SetPort(port int32) {
	c.address.Store(&message.Host{Addr: c.Address().Addr, Port: port})
}

// SetMoved says whether the store's path has stopped leading to the open store. Sends are then refused.
func (c *Core) SetMoved(moved bool) (was bool) { return c.moved.Swap(moved) }

// Healthy reports whether the store works. A full disk does not count, because consumers can still read.
func (c *Core) Healthy() bool { return !c.moved.Load() && meta.UnlessDiskFull(c.store.Err()) == nil }

// Census counts what a core holds now.
type Census struct {
	Topics, Groups                 int       // configured
	ProducerGroups, ConsumerGroups int       // connected
	Sends, Waiting                 int64     // in progress
	Since                          time.Time // the core's start
}

// Census returns the current numbers.
func (c *Core) Census() Census {
	n := Census{Topics: c.topics.Count(), Groups: c.groups.Count(), Sends: c.Sends.admission.Count(), Waiting: c.waiting.Count(), Since: c.began}
	n.ProducerGroups, n.ConsumerGroups = c.clients.Counts()
	return n
}
