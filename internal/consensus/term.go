package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// offsetsEvery is the interval at which the leader replicates consumer offsets.
const offsetsEvery = time.Second

// Term is a period in which a member leads. It ends with the first entry that fails.
//
// Only the leader delivers delayed messages, checks transactions and decides what retention deletes. The other members get
// the results as entries. Consumer offsets change too often for that, so they follow once a second.
type Term struct {
	member    *Member
	raft      *raft.Raft
	store     *assembly.Store
	number    uint64
	proposer  *proposer
	kept      context.Context     // ends when the member gives the term up, because its disk hangs
	abandon   *context.CancelFunc // a pointer keeps Term comparable
	serving   atomic.Bool
	reports   atomic.Pointer[map[string]Status] // the members that answered last, by address
	noRoom    atomic.Pointer[error]             // why records are refused
	spent     spending                          // on pending work, while other records are refused
	changing  sync.Mutex                        // held while the members change
	sending   sync.RWMutex                      // held by replicateOffsets, and for reading by proposeBatch
	offsetsAt atomic.Pointer[time.Time]         // the group has the consumer offsets of this moment
}

// Number is replicated.Term.Number.
func (t *Term) Number() uint64 { return t.number }

// Store is replicated.Term.Store.
func (t *Term) Store() *rocketstore.Store { return (*rocketstore.Store)(t.store) }

// LoadTable is replicated.Term.LoadTable.
func (t *Term) LoadTable(table config.Table) error { return replicator{t.member}.LoadTable(table) }

// lead runs one term.
func (m *Member) lead(number uint64) error {
	t, err := m.beginTerm(number)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(m.ctx)
	serving, endServing := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	tasks.Go(func() {
		defer end()
		t.proposer.run(ctx)
	})
	tasks.Go(func() {
		defer endServing()
		for m.leads(number) && !m.leaving.Load() && ctx.Err() == nil {
			wait.For(ctx, m.tick())
		}
		if m.leaving.Load() && m.leads(number) {
			t.poll(ctx) // while clients are still served, because a silent member takes seconds
		}
	})
	tasks.Go(func() { t.watchMembers(ctx) })
	tasks.Go(func() { t.yieldWhileHidden(serving) })
	err = t.serve(serving, ctx)
	if m.leaving.Load() && ctx.Err() == nil {
		if err := t.transferByReports(""); err != nil {
			m.opts.Logger.Info("the lead was not handed over", "err", err)
		}
	}
	end()
	tasks.Wait()
	m.endTerm(t)
	return err
}

// beginTerm waits until the member has applied the entries of all earlier leaders, and checks its store against them.
func (m *Member) beginTerm(number uint64) (*Term, error) {
	r := m.raft.Load()
	if err := r.Barrier(0).Error(); err != nil {
		return nil, notLeader(err)
	}
	t := &Term{member: m, raft: r, store: m.store.Load(), number: number}
	m.mu.Lock()
	s := m.state.clone()
	m.mu.Unlock()
	start, end := t.store.Bounds()
	if !m.leads(number) || m.ctx.Err() != nil {
		return nil, ErrNotLeader
	}
	if start > s.Start || end != s.End {
		return nil, diverged("it has the offsets from %d to %d, want %d to %d", start, end, s.Start, s.End)
	}
	if m.lacksKept() {
		m.yieldForKept()
		return nil, ErrNotLeader
	}
	if err := t.store.Restore(m.ctx, s.forStore()); err != nil {
		return nil, err
	}
	kept, abandon := context.WithCancel(context.Background())
	t.kept, t.abandon = kept, &abandon
	t.offsetsAt.Store(new(time.Now()))
	t.proposer = newProposer(t, s)
	m.term.Store(t)
	m.opts.Logger.Info("this member leads", "term", number, "logEnd", end)
	return t, nil
}

// endTerm takes the store back to the agreed consumer offsets.
func (m *Member) endTerm(t *Term) {
	m.opts.Logger.Info("this member no longer leads", "term", t.number)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.term.Store(nil)
	t.store.SetOffsets(m.state.Offsets.list())
}

// serve runs the store's own work and [Options].Lead until ctx ends.
//
// If the member is closing, the store goes on leading until Lead has returned and the work queues have recorded their progress.
// Otherwise the next leader would repeat acknowledged jobs. The end of term cuts that short.
func (t *Term) serve(ctx, term context.Context) error {
	if err := t.announceKinds(); err != nil {
		return err
	}
	if !t.awaitVoters(ctx) {
		return nil
	}
	if err := t.member.checkBackupIsEmpty(ctx); err != nil {
		return err
	}
	working, endWork := context.WithCancel(term)
	var tasks sync.WaitGroup
	t.serving.Store(true)
	defer t.serving.Store(false)
	defer tasks.Wait()
	defer endWork()
	unwatch := context.AfterFunc(ctx, func() {
		if !t.handsOver() {
			endWork()
		}
	})
	defer unwatch()
	tasks.Go(func() { t.store.Lead(working) })
	tasks.Go(func() {
		for wait.For(working, offsetsEvery) {
			_ = t.replicateOffsets() // a failure ends the term
		}
	})
	if lead := t.member.opts.Lead; lead != nil {
		if err := lead(ctx, t); err != nil && ctx.Err() == nil {
			return err
		}
	}
	<-ctx.Done()
	if working.Err() == nil && t.handsOver() {
		_ = t.store.Jobs().CloseAllQueues(working) // it logs a failure
	}
	return nil
}

// handsOver reports whether the member is closing while it still leads.
func (t *Term) handsOver() bool { return t.member.leaving.Load() && t.member.leads(t.number) }

// foundingWait is how long a founder waits for the other members, in election timeouts.
const foundingWait = 8

// awaitVoters holds a new group back until the other members vote, so that its first messages are as safe as later ones.
// After foundingWait, a founder with messages serves alone, as it did before; an empty one needs a majority.
func (t *Term) awaitVoters(ctx context.Context) bool {
	m := t.member
	defer m.setWaiting("")
	for began := time.Now(); ; {
		s, n := m.current(), len(t.member.voters())
		switch late := time.Since(began) > foundingWait*m.opts.ElectionTimeout; {
		case n >= len(s.Peers), n > 1 && s.End > 0, late && 2*n > len(s.Peers):
			return true
		case late && s.End > 0:
			m.opts.Logger.Warn("serving as the only voter: messages are on one disk until another member has copied the log")
			return true
		}
		m.setWaiting("the other members to join")
		if !wait.For(ctx, m.tick()) {
			return false
		}
	}
}

// maxOffsets limits the changed and the dropped consumer offsets of one entry.
const maxOffsets = 10_000

// replicateOffsets sends the consumer offsets that have changed.
func (t *Term) replicateOffsets() error {
	t.sending.Lock()
	defer t.sending.Unlock()
	t.member.mu.Lock()
	agreed := t.member.state.Offsets.clone()
	t.member.mu.Unlock()
	began := time.Now()
	all := agreed.changesTo(t.store.ConsumerOffsets())
	var errs []error
	for part := range slices.Chunk(all.Offsets, maxOffsets) {
		errs = append(errs, t.proposer.propose(nil, &edit{Offsets: part}))
	}
	for part := range slices.Chunk(all.Dropped, maxOffsets) {
		errs = append(errs, t.proposer.propose(nil, &edit{Dropped: part}))
	}
	err := errors.Join(errs...)
	if err == nil {
		t.offsetsAt.Store(&began)
	}
	return err
}

// AwaitOffsets waits for the group if its copy of the consumer offsets is over two seconds old. Call it before you
// acknowledge a commit, so that a failover undoes no more than that. It returns nil or [ErrNotLeader].
func (t *Term) AwaitOffsets() error {
	if time.Since(*t.offsetsAt.Load()) <= 2*offsetsEvery {
		return nil
	}
	return t.replicateOffsets()
}

// notLeader turns an error of raft into ErrNotLeader. It passes nil through.
func notLeader(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrNotLeader, err)
}
