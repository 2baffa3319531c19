package consensus

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// # The raft state machine
//
// All members must have the same commit log, byte for byte, because queues and clients name a message by its position there.
// Raft only agrees on a list of entries. The commit log is the state machine to which they are applied. Raft syncs its own log
// for each entry, so the commit log is synced only now and then. After a crash it may hold more than raft's last snapshot
// covers, and that part may be damaged.
//
// # Invariants
//
//   - A store holds only agreed bytes. So no election cuts it, readers need no limit, and any member can feed another.
//   - An entry holds finished log bytes and their place, the physical offset at which they begin. Members assign nothing.
//   - Only entries and snapshots change the [state]. Its End is where the applied entries end; the store may be further.
//   - The store is synced up to the End of the last snapshot. Raft's log holds the entries after it.
//
// # From a change to an entry
//
// A member's store does not write a change, such as a put. It hands the change to [replicator], which fails on a follower.
// The leader's [proposer] gives the records their offsets and store time, counting on from the entries that it has sent.
// What is not log bytes travels in the entry's [edit]. So delayed messages are stored together with their level's progress,
// as the commit of a transaction is with the record that ends it. At most two entries are under way, and what arrives
// meanwhile shares the next.
// The put returns once a majority has the entry on disk and the leader has applied it.
//
// Say that the log ends at 1000 in term 3. Four puts arrive for a queue whose next offset is 7:
//
//	entry  term  place  log bytes          queue offsets
//	41     3     1000   A (200)            7
//	42     3     1200   B (300)            8
//	43     3     1500   C (100), D (100)   9, 10          C and D have waited until 41 was applied
//
// # Refusal
//
// [fsm.apply] refuses an entry whose place is not the state's End, or which raft has stored in another term than it was
// computed in. Every member decides alike and changes nothing. The entry's puts fail with [ErrNotLeader], and the [Term] ends.
// Say that raft rejects B's entry during a transfer of the lead, but then takes that of C and D. End is 1200, not 1500,
// so the entry is refused, and the queue gets no gap at offset 8. The term matters because another leader may have
// brought the log to the same End with other messages. Any other failure of apply stops the member.
//
// # Replay
//
// After a restart raft restores the last snapshot, and applies the later entries again. [fsm.writeLog] compares each entry with
// the bytes that the store already has. Say that the snapshot ends at 1000 and the store at 1600:
//
//   - The bytes are equal. Entries 41 and 42 write nothing, and 43 appends only D.
//   - B is damaged where recovery could not tell, say in its topic. [Member.cutDamage] keeps the bytes from 1200 on in
//     lost+found and cuts the log there. Then 42 and 43 are appended.
//   - Another sound message is in B's place ([isForeign]). Something else has written to the store, and a cut would remove
//     its message. The member stops with [ErrDiverged]. So does a new leader whose log lacks agreed bytes or has more.
//
// # Checksums
//
// A record may lack a seal, and a blank has no checksum. So [state.advance] keeps a running checksum of each segment ([segmentSums]). It sums the
// entries, which are the majority's version, so members need not vote on the result. [Member.copyLog] checks the snapshot's last
// segment at each start, and every segment that it copies. [Member.scrub] checks in the background. A wrong segment is
// repaired from the other members. If copyLog cannot repair it, it cuts the log there and copies the rest again.
// The member that founds a group sums only the last GiB of its log; before that, only the records' own checks apply.
//
// # Snapshots
//
// A snapshot is the state as JSON: the log's bounds and checksums, the tables, the progress of consumers and delays, and the next
// queue offsets, which outlive deleted messages. It holds no log bytes, and no trims or values (catalog.go),
// and of the kept files only a checksum (kept.go).
// [snapshot.Persist] syncs the store first; [Member.compact] then deletes old entries. A member whose log ends before a snapshot
// copies the rest from any other member, with replica.Follow, before it installs the state ([fsm.catchUp]).
//
// # Simpler designs that fail
//
// If an entry held the message and each member put it, replay would store A, B and C a second time. Skipping the entries that
// the store seems to have would keep a damaged B. If the leader wrote first and replicated afterwards, a lost election would
// have to cut messages that a reader may have seen. And a snapshot with the log's bytes would be as large as the store.

// errMisplaced is every member's answer to an entry that was computed for another end of the log, or in another term.
var errMisplaced = errors.New("the entry does not continue the log")

// fsm applies raft's entries and snapshots to a member. Raft calls it from one goroutine. Only the holder of the lock applying
// changes the member's state; [watchedFSM] takes it for Apply. After a failure it applies nothing more.
type fsm struct{ *Member }

// Apply implements raft.FSM. The result is nil or an error.
func (f fsm) Apply(l *raft.Log) any {
	if f.ctx.Err() != nil {
		return context.Cause(f.ctx)
	}
	err := f.apply(l)
	if err != nil && !errors.Is(err, errMisplaced) {
		f.fail(fmt.Errorf("apply entry %d: %w", l.Index, err))
	}
	return err
}

func (f fsm) apply(l *raft.Log) error {
	e, err := decodeEntry(l.Data)
	if err != nil {
		return err
	}
	if e.place != f.state.End || e.term != l.Term {
		return errMisplaced
	}
	if err := f.writeLog(e.place, e.log); err != nil {
		return err
	}
	if err := f.applyPolicy(e.edit, l.Index); err != nil {
		return err
	}
	if err := f.advance(l, &e); err != nil {
		return err
	}
	return f.catchUpQueues()
}

// advance moves the state past an entry whose log bytes are written.
func (f fsm) advance(l *raft.Log, e *entry) error {
	machine := f.store.Load()
	f.appliedBytes.Add(int64(len(l.Data)))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Index = l.Index
	if e.edit != nil {
		f.state.edit(e.edit)
		f.editStore(machine, e.edit)
	}
	err := f.state.advance(e.log, machine.Log().SegmentSize())
	f.editStore(machine, &edit{Offsets: f.state.batchOffsets}) // dispatch could be too late for the next edit
	return err
}

// editStore passes an edit on to the store. Tables and deletions follow in the background. The caller holds mu.
func (f fsm) editStore(machine *assembly.Store, e *edit) {
	if e.Delay != nil {
		machine.SetDelay(*e.Delay)
	}
	switch {
	case f.term.Load() != nil: // the leader's store has newer offsets
	case len(e.Dropped) > 0, slices.ContainsFunc(e.Offsets, isRemoval):
		machine.SetOffsets(f.state.Offsets.list())
	default:
		for _, p := range e.Offsets {
			machine.SetOffset(p.Topic, p.Group, p.QueueID, p.Offset)
		}
	}
}

// writeLog makes the log hold b at a physical offset. It compares the bytes that the store already has.
// Those were not synced, so a power cut may have damaged them where recovery cannot tell.
func (f fsm) writeLog(at int64, b []byte) error {
	_, end := f.store.Load().Bounds()
	have := min(max(end-at, 0), int64(len(b)))
	own, err := readLog(f.store.Load(), at, at+have)
	if err != nil {
		return err
	}
	if !bytes.HasSuffix(b[:have], own) {
		deleted := have - int64(len(own))
		if isForeign(own, b[deleted:]) {
			return diverged("another message between offsets %d and %d", at, at+have)
		}
		if err := f.cutDamage(at+deleted, end); err != nil {
			return err
		}
		if err := f.install(f.state); err != nil {
			return err
		}
		have = deleted
	}
	if have == int64(len(b)) {
		return nil
	}
	return f.store.Load().AppendRaw(f.ctx, at+have, b[have:])
}

// readLog returns the log's bytes between two physical offsets, without the front part that retention has deleted.
func readLog(s *assembly.Store, from, to int64) (b []byte, err error) {
	for from < to && err == nil {
		err = s.ReadRaw(from, int(to-from), func(part []byte) error {
			if len(part) == 0 {
				return io.ErrUnexpectedEOF
			}
			b, from = append(b, part...), from+int64(len(part))
			return nil
		})
		if start, _ := s.Bounds(); from < start && errors.Is(err, mappedfile.ErrOutOfRange) {
			b, from, err = nil, start, nil
		}
	}
	return b, err
}

func diverged(format string, args ...any) error {
	return fmt.Errorf("%w: %s; %s", ErrDiverged, fmt.Sprintf(format, args...), rejoinAdvice)
}

// StoreConfiguration implements raft.ConfigurationStore. Without it, raft refuses a snapshot after a change of members.
func (f fsm) StoreConfiguration(uint64, raft.Configuration) {}

// Snapshot implements raft.FSM.
func (f fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.applying.Lock()
	defer f.applying.Unlock()
	if f.ctx.Err() != nil {
		return nil, context.Cause(f.ctx) // entries may have been skipped
	}
	return snapshot{f.state.clone(), f.store.Load()}, nil
}

// Restore implements raft.FSM. It first copies the part of the log that the store lacks.
func (f fsm) Restore(r io.ReadCloser) error {
	f.applying.Lock()
	defer f.applying.Unlock()
	s, err := readState(r)
	if err == nil {
		_, err = f.files.AlignLog()
	}
	if err == nil {
		err = f.catchUp(s)
	}
	if err != nil {
		f.fail(err)
	}
	return err
}

// catchUp copies what the store lacks of a state, and installs that state.
func (f fsm) catchUp(s *state) error {
	if err := f.copyLog(s); err != nil {
		return err
	}
	if err := f.copyCatalog(s); err != nil {
		return err
	}
	return f.install(s)
}

// install makes a snapshot the member's state.
func (f fsm) install(s *state) error {
	if err := f.followPolicy(s.Compaction, s.Index, s.Tables); err != nil {
		return err
	}
	if err := f.copyCompaction(s); err != nil {
		return err
	}
	if err := f.restoreQueues(s); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state, f.copying, f.waiting = s, 0, ""
	return nil
}

// snapshot is a state that waits to be written.
type snapshot struct {
	state *state
	store *assembly.Store
}

// Persist syncs the store first, because the entries up to the snapshot are never applied again.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.store.Sync(); err != nil {
		return err
	}
	s.state.setFormat()
	return json.NewEncoder(sink).Encode(s.state)
}

func (snapshot) Release() {}
