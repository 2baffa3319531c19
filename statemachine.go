package rocketstore

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// MemberFile marks the directory of a group's member. [Open] refuses to write there.
const MemberFile = layout.MemberIdentity

// StateMachine controls a store that changes only as its group agrees. Most programs use package replicated instead.
//
// The store passes its puts, transaction ends, deliveries, deletions and saved tables to a [Replicator]. The agreed bytes
// come back to each member through [Store.AppendRaw].
type StateMachine struct {
	store *Store
	role  *memberRole
}

// Replicator receives every change that a [StateMachine]'s store would otherwise make by itself. Each method returns nil
// once the group has agreed on the change and this member has applied it. Package replicated implements it.
type Replicator interface {
	// Append gives the records their offsets and store time, and fills c.Results. The store has already written their offsets
	// in light queues.
	Append(c *Change) error
	// SaveTable replaces a file of config/.
	SaveTable(t config.Table) error
	// Expire allows all members to delete the log before a physical offset.
	Expire(before int64) error
}

// Change is a list of records that all members store, or none.
type Change struct {
	// Records holds runs of encoded records, and Ends the position after each run. A run belongs to one queue and must
	// stay in one segment.
	Records []byte
	Ends    []int
	// Delay is the progress of the delay level that delivers the records, or nil.
	Delay *DelayProgress
	// Owed marks a delivery, an acknowledgement or a record that retention moves. A group that is short of disk should still take some.
	Owed bool
	// Results receives one result for each run.
	Results []commitlog.Result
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
	opts.Sync, opts.Write = SyncInterval, mappedfile.Pwrite
	member := &memberRole{replicator: group, terms: make(chan func(context.Context))}
	s, err := openWith(ctx, dir, opts, func(s *Store) role {
		member.store = s
		return member
	})
	if err != nil {
		return nil, err
	}
	return &StateMachine{s, member}, nil
}

// Store returns the store. The caller closes it.
func (m *StateMachine) Store() *Store { return m.store }

// Lead lets the store deliver delayed messages, check transactions and apply retention until ctx ends. Call
// [StateMachine.Restore] first, before the Replicator accepts changes.
func (m *StateMachine) Lead(ctx context.Context) {
	m.role.lead(ctx)
	<-ctx.Done()
}

// State returns the state with which a store founds a group. Nothing may change the store meanwhile.
func (s *Store) State() State {
	next := make(derive.NextOffsets)
	s.log.Hold(func() { // no topic is shelved meanwhile
		s.queues.VisitShelved(next.Raise)
		for q := range s.queues.All() {
			next.Raise(q.Topic(), q.ID(), ends.Assigned(q))
		}
	})
	if s.tx != nil {
		next[""] = map[int32]int64{0: s.tx.States.Next()}
	}
	state := State{Next: next, Offsets: s.ConsumerOffsets()}
	for _, d := range s.progress.Delays() {
		state.Delays = append(state.Delays, DelayProgress(d))
	}
	return state
}

// DelayLevels returns the delays that new messages get, in the form of [Options].DelayLevels.
func (s *Store) DelayLevels() string { return s.deriver.Levels.String() }

// Restore replaces the store's state. The log must hold all records that the state covers.
func (m *StateMachine) Restore(ctx context.Context, state State) error {
	s := m.store
	if err := ctx.Err(); err != nil { // a later step would fail, and leave a part of the state
		return err
	}
	if err := s.waitReadable(ctx); err != nil {
		return err
	}
	m.SetOffsets(state.Offsets)
	for _, d := range s.progress.Delays() {
		m.SetDelay(DelayProgress{Level: d.Level})
	}
	for _, d := range state.Delays {
		m.SetDelay(d)
	}
	short := s.reader.RepairBounds(state.Next, s.hasSavedEnd)
	if err := s.resumeQueues(ctx, state.Next); err != nil {
		return err
	}
	s.writer.HoldOffsets(func() {
		for q := range s.queues.All() {
			ends.Set(q, state.Next[q.Topic()][q.ID()])
			if slices.Contains(short, q) {
				q.Reserve(0) // readers must wait for the missing units
			}
		}
	})
	if err := s.services.each(service.Service.Restore); err != nil {
		return err
	}
	return s.removals.RenewFloors()
}

// hasSavedEnd reports whether a queue without messages is known to continue at an offset.
func (s *Store) hasSavedEnd(q *consumequeue.Queue, next int64) bool {
	first, end := q.Bounds()
	return first == end && s.ends.Next(q.Topic(), q.ID()) == next
}

// resumeQueues makes the queues whose records are all deleted continue at the given offsets. It saves each
// offset that the queue's files do not show.
func (s *Store) resumeQueues(ctx context.Context, next map[string]map[int32]int64) error {
	s.retention.Lock()
	defer s.retention.Unlock()
	return s.dispatch.RunJob(ctx, func() error {
		for topic, queues := range next {
			for id, at := range queues {
				if topic == "" || at == 0 {
					continue
				}
				q, err := s.encoder.Queue(topic, id)
				if err == nil && len(q.Segments()) == 0 {
					err = q.Resume(at)
				}
				if err != nil {
					return err
				}
				_, end := q.Bounds()
				filesShowEnd := at <= end && len(q.Segments()) > 0
				if !filesShowEnd {
					s.ends.Lower(topic, id, at)
					s.ends.Raise(topic, id, at)
				}
			}
		}
		return s.saveEnds()
	})
}

// SetOffsets replaces the offsets of all consumer groups.
func (m *StateMachine) SetOffsets(all []ConsumerProgress) {
	offsets := make([]progress.Offset, len(all))
	for i, o := range all {
		offsets[i] = progress.Offset(o)
	}
	m.store.progress.Replace(offsets)
}

// SetDelay sets the progress of a delay level.
func (m *StateMachine) SetDelay(d DelayProgress) {
	m.store.progress.SetDelay(progress.Delay(d))
	m.store.progress.MarkUnsaved()
}

// Expire deletes the segments before a physical offset that the group has agreed on, and the files that depend on them.
func (m *StateMachine) Expire(ctx context.Context, before int64) error {
	if err := ctx.Err(); err != nil { // a later step would fail, and leave the files of queues behind
		return err
	}
	if err := m.store.removals.Restore(); err != nil { // the last chance for a damaged record of the catalog
		return err
	}
	return m.store.retention.ExpireAgreed(ctx, before)
}

// Progress returns the physical offsets up to which the log is synced and dispatched. It never waits for the disk.
func (m *StateMachine) Progress() (synced, dispatched int64) {
	return m.store.log.Flushed(), m.store.dispatch.Offset.Load()
}

// DiskSpace measures the disk of the log, whatever [Retention].Usage says.
func (m *StateMachine) DiskSpace() (mappedfile.Usage, error) {
	return mappedfile.FolderUsage(m.store.fsys, recovery.CommitLogDir)
}
