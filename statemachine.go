package rocketstore

import (
	"context"
	"os"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// MemberFile marks the directory of a group's member. [Open] refuses to write there.
const MemberFile = "raft/member.json"

// StateMachine controls a store that changes only as its group agrees. Most programs use package replicated instead.
//
// The store passes its puts, transaction ends, deliveries, deletions and saved tables to a [Replicator]. The agreed bytes
// come back to each member through [Store.AppendRaw].
type StateMachine struct {
	store   *Store
	group   Replicator
	changes sync.Pool // of *Change
	leading atomic.Bool
	// ending is held for reading from the test whether a transaction is open until its end is stored. Restore waits for
	// it, so that no test outlives a change of leader.
	ending sync.RWMutex
}

// State is what members must agree on besides the log and the tables.
type State struct {
	// Next holds the next queue offset by topic and queue id. Queue 0 of the topic "" numbers a state table's transactions.
	Next    map[string]map[int32]int64
	Offsets []ConsumerProgress
	Delays  []DelayProgress
}

// DelayProgress is how far one delay level is delivered.
type DelayProgress struct {
	Level  int
	Offset int64            // queue offset of the first waiting message
	After  config.Delivered // what was delivered after that
}

// OpenStateMachine is [OpenContext] for a member of a group. It ignores o.Sync, because the group makes changes durable.
func OpenStateMachine(ctx context.Context, dir string, o *Options, group Replicator) (*StateMachine, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	m := &StateMachine{group: group}
	m.changes.New = func() any { return new(Change) }
	opts.machine, opts.Sync, opts.Write = m, SyncInterval, mappedfile.Pwrite
	if m.store, err = OpenContext(ctx, dir, &opts); err != nil {
		return nil, err
	}
	m.store.mender.attach()
	return m, nil
}

// Store returns the store. The caller closes it.
func (m *StateMachine) Store() *Store { return m.store }

// Lead lets the store deliver delayed messages, check transactions and apply retention until ctx ends. Call
// [StateMachine.Restore] first, before the Replicator accepts changes.
func (m *StateMachine) Lead(ctx context.Context) {
	m.leading.Store(true)
	defer m.leading.Store(false)
	if !m.store.opts.HoldDelayed {
		newDelivery(m.store).run(ctx)
	}
	<-ctx.Done()
}

// State returns the state with which a store founds a group. Nothing may change the store meanwhile.
func (s *Store) State() State {
	next := map[string]map[int32]int64{}
	for q := range s.queues.All() {
		if next[q.Topic()] == nil {
			next[q.Topic()] = map[int32]int64{}
		}
		next[q.Topic()][q.ID()] = q.NextOffset()
	}
	if s.tx != nil {
		next[""] = map[int32]int64{0: s.tx.States.Next()}
	}
	state := State{Next: next, Offsets: s.progress.list()}
	for level := range s.progress.delayOffsets() {
		at, after := s.progress.delayOffset(int(level))
		state.Delays = append(state.Delays, DelayProgress{int(level), at, after})
	}
	return state
}

// DelayLevels returns the delays that new messages get, in the form of [Options].DelayLevels.
func (s *Store) DelayLevels() string { return s.deriver.Levels.String() }

// Restore replaces the store's state. The log must hold all records that the state covers.
func (m *StateMachine) Restore(ctx context.Context, state State) error {
	m.ending.Lock()
	defer m.ending.Unlock()
	s := m.store
	if err := s.waitReadable(ctx); err != nil {
		return err
	}
	m.SetOffsets(state.Offsets)
	for level := range s.progress.delayOffsets() {
		m.SetDelay(DelayProgress{Level: int(level)})
	}
	for _, d := range state.Delays {
		m.SetDelay(d)
	}
	s.mender.mendBounds(state.Next)
	if err := m.resumeQueues(ctx, state.Next); err != nil {
		return err
	}
	if e, ok := s.engine.(*halfEngine); ok {
		e.reload()
	}
	return nil
}

// resumeQueues makes the queues whose records are all deleted continue at the group's offsets. It saves each
// offset that the queue's files do not show.
func (m *StateMachine) resumeQueues(ctx context.Context, next map[string]map[int32]int64) error {
	s, r := m.store, m.store.retention
	r.mu.Lock()
	defer r.mu.Unlock()
	return s.dispatch.runJob(ctx, func() error {
		changed := false
		for topic, queues := range next {
			for id, at := range queues {
				if topic == "" || at == 0 {
					continue
				}
				s.deriver.Next.Raise(topic, id, at)
				q, err := s.queue(topic, id)
				if err == nil && len(q.Segments()) == 0 {
					err = q.Resume(at)
				}
				if err != nil {
					return err
				}
				if _, end := q.Bounds(); at > end || len(q.Segments()) == 0 {
					key := config.IdleKey(topic, id)
					r.idle[key], changed = at, changed || r.idle[key] != at
				}
			}
		}
		if !changed {
			return nil
		}
		return config.SaveIdleQueues[mappedfile.File](s.fsys, r.idle)
	})
}

// SetOffsets replaces the offsets of all consumer groups.
func (m *StateMachine) SetOffsets(all []ConsumerProgress) { m.store.progress.replace(all) }

// SetDelay sets the progress of a delay level.
func (m *StateMachine) SetDelay(d DelayProgress) {
	m.store.progress.setDelayOffset(d.Level, d.Offset, d.After)
	m.store.progress.markUnsaved()
}

// Expire deletes the segments before a physical offset that the group has agreed on, and the files that depend on them.
func (m *StateMachine) Expire(ctx context.Context, before int64) error {
	r := m.store.retention
	r.mu.Lock()
	defer r.mu.Unlock()
	due := func(f mappedfile.SegmentInfo, _ int64) urgency { return dueIf(f.Start < before) }
	run := r.newRound(due)
	if run.agreed = true; r.watchesSize() {
		run.files = 0 // a follower must keep up with its leader
	}
	return r.expire(ctx, run)
}

// Progress returns the physical offsets up to which the log is synced and dispatched. It never waits for the disk.
func (m *StateMachine) Progress() (synced, dispatched int64) {
	return m.store.log.Flushed(), m.store.dispatch.offset.Load()
}

// DiskSpace measures the disk of the log, whatever [Retention].Usage says.
func (m *StateMachine) DiskSpace() (mappedfile.Usage, error) {
	return mappedfile.FolderUsage(m.store.fsys, recovery.CommitLogDir)
}

func (m *StateMachine) newChange() *Change {
	c := m.changes.Get().(*Change)
	c.reset()
	return c
}

// follows reports whether the store belongs to a group and does not lead it.
func (s *Store) follows() bool { return s.opts.machine != nil && !s.opts.machine.leading.Load() }

// checkNotMember returns ErrMember if a member's directory is opened as a plain store.
func (s *Store) checkNotMember() error {
	if s.opts.machine != nil {
		return nil
	}
	if f, err := s.fsys.OpenFile(MemberFile, os.O_RDONLY, 0); err == nil {
		_ = f.Close() // nothing was written
		return ErrMember
	}
	return nil
}
