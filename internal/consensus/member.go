package consensus

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Member is one running member of a group. Its methods may be called from many goroutines.
type Member struct {
	opts     Options
	from     *caller // its side of the connections that it opens
	guard    guard
	hasData  atomic.Bool // the directory had messages or topics, but no group
	ctx      context.Context
	stop     context.CancelCauseFunc
	tasks    sync.WaitGroup
	incoming chan net.Conn // connections for raft
	leaving  atomic.Bool   // Close was called
	removed  atomic.Bool   // the leader no longer lists it
	done     chan struct{}
	closeErr error // set before done is closed

	store  atomic.Pointer[assembly.Store]   // nil until the store is open
	raft   atomic.Pointer[raft.Raft]        // nil until raft runs
	term   atomic.Pointer[Term]             // nil unless the member leads
	files  *raftdir.Dir                     // set before raft
	newest atomic.Pointer[raftdir.Position] // of all members; see findGoal

	appliedBytes atomic.Int64                   // size of the entries since the last snapshot
	restored     atomic.Pointer[assembly.Store] // the last one whose queues have got the group's offsets

	writing sync.Mutex                      // held while the tables' files change; taken before mu
	written map[string][]byte               // their content
	policy  atomic.Pointer[compacted.Saved] // nil until a topic is compacted

	applying sync.Mutex // held by fsm, and by replaceLost, which acts for it

	health        health
	peerRepairs   peerRepairs
	confirmations confirmations

	warned   sync.Map // texts that warnOnce has logged
	refusals sync.Map // by address, the error about each member whose release is too old

	mu       sync.Mutex // never held while waiting for the disk or the network
	identity identity   // does not change once the store is open
	state    *state     // fsm reads it without the lock
	copying  uint64     // index of the snapshot whose log is being copied, or 0
	nextKept keptList   // of that snapshot
	waiting  string
}

// Start is replicated.Start.
func Start(ctx context.Context, o *Options) (*Member, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	m := newMember(context.WithoutCancel(ctx), opts)
	if err := m.examineDirectory(); err != nil {
		return nil, err
	}
	if err := m.dropEmptyStore(ctx); err != nil {
		return nil, err
	}
	if err := m.loadProtection(); err != nil {
		return nil, err
	}
	l, err := m.listen(ctx)
	if err != nil {
		return nil, fmt.Errorf("open the group's port: %w", err)
	}
	own := l.Addr().(*net.TCPAddr)
	m.from = &caller{keys: m.guard.keys, lenient: m.guard.lenient}
	if !own.IP.IsUnspecified() {
		m.from.addr = &net.TCPAddr{IP: own.IP, Zone: own.Zone}
	}
	m.tasks.Go(func() { m.accept(l) })
	go func() {
		defer close(m.done)
		m.fail(m.run())
		m.closeErr = errors.Join(l.Close(), m.release())
	}()
	return m, nil
}

func newMember(ctx context.Context, opts Options) *Member {
	m := &Member{opts: opts, state: newState(), incoming: make(chan net.Conn), done: make(chan struct{})}
	m.peerRepairs.damaged = make(chan struct{}, 1)
	m.ctx, m.stop = context.WithCancelCause(ctx)
	m.guard.lenient, m.guard.enforce = context.WithCancel(context.Background())
	return m
}

// Store is replicated.Member.Store.
func (m *Member) Store() *rocketstore.Store { return (*rocketstore.Store)(m.store.Load()) }

// Table returns the text of a table's file, such as config/topics.json, as far as the member has applied it, or nil.
// The caller must not change the text.
func (m *Member) Table(file string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Tables[file]
}

// Done is closed when the member has stopped and released its files.
func (m *Member) Done() <-chan struct{} { return m.done }

// Err returns why the member has stopped by itself, or nil.
func (m *Member) Err() error {
	if err := context.Cause(m.ctx); !errors.Is(err, errClosed) {
		return err
	}
	return nil
}

// Close is replicated.Member.Close.
func (m *Member) Close(ctx context.Context) error {
	m.leaving.Store(true)
	if t := m.term.Load(); t != nil {
		grace.Wait(ctx, m.done, func() int64 { return int64(t.raft.AppliedIndex()) })
	}
	m.stop(errClosed)
	<-m.done
	return m.closeErr
}

// fail stops the member. The first cause counts.
func (m *Member) fail(err error) {
	if errors.Is(err, rocketstore.ErrDiskFull) {
		err = fmt.Errorf("this member's disk is full; make room and start it again: %w", err)
	}
	m.stop(err)
}

// run is the member's life. It returns the reason for its end.
func (m *Member) run() error {
	if err := m.awaitUpgradedPeers(); err != nil {
		return err
	}
	if err := m.leaveEmptyGroup(); err != nil {
		return err
	}
	if m.identity.ID == "" {
		if err := m.enterGroup(); err != nil {
			return err
		}
	}
	m.peerRepairs.online = true
	if err := m.openStore(); err != nil { // first, because its lock also guards raft's files
		return err
	}
	if err := m.cutAtExpiredGap(); err != nil {
		return err
	}
	if err := m.startRaft(); err != nil {
		return err
	}
	m.tasks.Go(m.regainVote)
	m.watchHealth()
	m.tasks.Go(m.takeSnapshots)
	m.tasks.Go(m.updateFiles)
	m.tasks.Go(m.scrub)
	m.tasks.Go(m.scrubCompaction)
	m.tasks.Go(m.repairCompaction)
	m.tasks.Go(m.followKept)
	m.tasks.Go(m.scrubKept)
	m.tasks.Go(m.watchLosses)
	m.tasks.Go(m.watchRemoval)
	m.tasks.Go(m.watchReleases)
	m.tasks.Go(m.finishSwitching)
	for !m.leaving.Load() && wait.For(m.ctx, m.tick()) {
		if m.peerRepairs.reopens.Load() {
			if err := m.replaceLost(); err != nil {
				return err
			}
		} else if number := m.raft.Load().CurrentTerm(); m.leads(number) && !m.yieldForSegment() {
			if err := m.lead(number); err != nil && !errors.Is(err, ErrNotLeader) {
				return err
			}
		}
	}
	return errClosed
}

// cachedEntries is how many of the newest entries stay in memory, and the most that travel in one call.
const cachedEntries = 32

func (m *Member) raftConfig(id string) *raft.Config {
	c, timeout := raft.DefaultConfig(), m.opts.ElectionTimeout
	c.LocalID, c.Logger = raft.ServerID(id), newRaftLogger(m.opts.Logger)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout, c.CommitTimeout = timeout, timeout, timeout, m.tick()
	c.MaxAppendEntries, c.ShutdownOnRemove, c.NoLegacyTelemetry = cachedEntries, false, true
	c.SnapshotThreshold, c.TrailingLogs = math.MaxUint64, math.MaxUint64 // takeSnapshots decides, by bytes
	return c
}

func (m *Member) startRaft() (err error) {
	if m.files, err = m.openRaftFiles(); err != nil {
		return err
	}
	if err := m.compareStore(); err != nil {
		return m.explainRaftFiles(err)
	}
	c := m.raftConfig(m.identity.ID)
	t := newTransport(m, c.Logger)
	r, err := m.newWatchedRaft(c, fsm{m}, m.files.Cache, ballot{m.files, t.LocalAddr()}, m.files.Snapshots, t)
	if err != nil {
		return errors.Join(m.explainRaftFiles(err), t.Close())
	}
	m.raft.Store(r)
	return nil
}

// release closes everything after the member has stopped.
func (m *Member) release() error {
	m.tasks.Wait() // before the shutdown, after which raft may never answer a waiting call
	var errs []error
	if r := m.raft.Load(); r != nil {
		errs = append(errs, r.Shutdown().Error())
	}
	if m.files != nil {
		errs = append(errs, m.files.Close())
	}
	if s := m.store.Load(); s != nil {
		errs = append(errs, m.writeTables(), s.Close(context.Background()))
	}
	return errors.Join(errs...)
}

// leads reports whether raft is the leader in a term that the member has not given up.
func (m *Member) leads(term uint64) bool {
	r := m.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && term > m.health.resigned.Load()
}

// servers returns the members in raft's newest configuration.
func (m *Member) servers() []raft.Server {
	if r := m.raft.Load(); r != nil {
		return r.GetConfiguration().Configuration().Servers
	}
	return nil
}

// current returns the state without its maps, which only the holder of mu may read.
func (m *Member) current() state {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state
	return state{Index: s.Index, Start: s.Start, End: s.End, Peers: s.Peers, Release: s.Release, Compaction: s.Compaction, Kept: s.Kept}
}

// setWaiting records and logs what the member waits for.
func (m *Member) setWaiting(what string) {
	m.mu.Lock()
	changed := m.waiting != what
	m.waiting = what
	m.mu.Unlock()
	if changed && what != "" {
		m.opts.Logger.Info("the member is waiting", "for", what)
	}
}

// setCopying gives the member the role Copying, until it installs that state.
func (m *Member) setCopying(target *state) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.copying, m.nextKept = target.Index, target.Kept
}

// warnOnce logs a problem with another member, unless it has logged the same text before.
func (m *Member) warnOnce(err error) {
	if _, known := m.warned.LoadOrStore(err.Error(), true); !known {
		m.opts.Logger.Warn("a peer cannot take part", "err", err)
	}
}

// tick is the interval for looking at raft's role, pollEvery the interval for asking other members.
func (m *Member) tick() time.Duration      { return m.opts.ElectionTimeout / 10 }
func (m *Member) pollEvery() time.Duration { return m.opts.ElectionTimeout / 3 }
