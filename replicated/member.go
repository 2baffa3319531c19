package replicated

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/network"
)

// Errors to test for with errors.Is.
var (
	// ErrNotLeader reports that a member does not lead, or lost the lead during a change.
	ErrNotLeader = consensus.ErrNotLeader
	// ErrUnknownOutcome comes with ErrNotLeader if the next leader may still store the messages or the table.
	ErrUnknownOutcome = consensus.ErrUnknownOutcome
	// ErrDiverged reports that a member has stopped, because its log differs from what the majority agreed on.
	ErrDiverged = consensus.ErrDiverged
)

// Options configure a [Member]. Dir, Name, Peers and Self are required.
type Options struct {
	// Dir is the store directory. It is created if necessary.
	Dir string
	// Name is the name of the group.
	Name string
	// Peers holds the host:port of all members, the same list everywhere. Once the group exists, the list only serves to
	// find it; "storectl members" changes the members.
	Peers []string
	// Self is this member's entry in Peers.
	Self string
	// BindAddress is the host to listen on and to connect from. Default: the host of Self.
	BindAddress string
	// Allowed lists the networks that may connect. Default: all.
	Allowed []netip.Prefix
	// Protection makes the member encrypt its connections and require credentials. A running group gets it by a restart of
	// one member after the other. Without it, a member listens only on loopback.
	Protection network.Protection
	// Store holds the store's options. A new member takes unset sizes, the dialect and the delay levels from the group.
	// FS, ReadOnly and LockWait are not supported; instead of Tables, use [Term.LoadTable].
	Store rocketstore.Options
	// ElectionTimeout is how long a leader may be silent. A failover takes one to three times as long. Default 750 ms.
	ElectionTimeout time.Duration
	// Lead is called each time this member becomes the leader, and must return soon after ctx ends. An error other than
	// [ErrNotLeader] before that stops the member.
	Lead func(ctx context.Context, t *Term) error
	// Logger receives elections, changes of members and failures. Default: only errors, to [slog.Default].
	Logger *slog.Logger
}

// Member is one running member of a group. Its methods may be called from many goroutines.
type Member consensus.Member

// Start listens and returns. In the background the member opens its store, and founds, joins or resumes its group.
// [Member.Status] shows how far it is. ctx bounds only the call, which waits until the name to listen on leads to this machine.
func Start(ctx context.Context, o *Options) (*Member, error) {
	o = cmp.Or(o, new(Options))
	c := &consensus.Options{
		Dir: o.Dir, Name: o.Name, Peers: o.Peers, Self: o.Self, BindAddress: o.BindAddress, Allowed: o.Allowed, Protection: o.Protection,
		Store: o.Store, ElectionTimeout: o.ElectionTimeout, Logger: o.Logger,
	}
	if lead := o.Lead; lead != nil {
		c.Lead = func(ctx context.Context, t *consensus.Term) error { return lead(ctx, (*Term)(t)) }
	}
	m, err := consensus.Start(ctx, c)
	return (*Member)(m), err
}

// Store returns the member's store, or nil before it is open. On a follower, changes fail with [ErrNotLeader] and reads
// may lag. A follower whose log is damaged or wholly expired, or that fetches lost files, closes its store and
// opens a new one.
func (m *Member) Store() *rocketstore.Store { return (*consensus.Member)(m).Store() }

// Done is closed when the member has stopped and released its files.
func (m *Member) Done() <-chan struct{} { return (*consensus.Member)(m).Done() }

// Err returns why the member has stopped by itself, or nil.
func (m *Member) Err() error { return (*consensus.Member)(m).Err() }

// Close stops the member and closes its store. A leader first waits for [Options].Lead, closes the open work queues, replicates the
// consumer offsets and hands the lead over. Once ctx has ended, it gives that up after five seconds in which the group has agreed
// on nothing. A failed handover is not an error of Close; finished work may then repeat, as after any failover.
func (m *Member) Close(ctx context.Context) error { return (*consensus.Member)(m).Close(ctx) }

// Term is a period in which a member leads. It ends with the first change that fails.
type Term consensus.Term

// Number returns raft's term. Each new leader has a higher one.
func (t *Term) Number() uint64 { return (*consensus.Term)(t).Number() }

// Store returns the store. Its changes return once a majority has them, whatever their context does meanwhile.
func (t *Term) Store() *rocketstore.Store { return (*consensus.Term)(t).Store() }

// LoadTable fills an empty table with what a leader last passed to [rocketstore.Store.SaveTable].
func (t *Term) LoadTable(table config.Table) error { return (*consensus.Term)(t).LoadTable(table) }

// Verify asks a majority whether this member still leads. It returns nil or [ErrNotLeader].
func (t *Term) Verify() error { return (*consensus.Term)(t).Verify() }
