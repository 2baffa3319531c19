package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// RecoverOptions configure [Recover]. The zero value and nil found a new group with the old addresses.
type RecoverOptions struct {
	// Plain makes the directory an ordinary store instead.
	Plain bool
	// Self and Peers are the addresses in the new group. Default: those of the old group.
	Self  string
	Peers []string
	// Store holds the options for opening the store.
	Store rocketstore.Options
}

// Recovered describes what a member had.
type Recovered struct {
	Term          uint64   `json:"term"`  // of its last entry
	Index         uint64   `json:"index"` // of its last entry
	LogEnd        int64    `json:"logEnd"`
	LastStoreTime int64    `json:"lastStoreTime"` // ms; 0 without messages
	AddedBytes    int64    `json:"addedBytes"`    // taken from raft's log; perhaps never acknowledged
	MissingBytes  int64    `json:"missingBytes"`  // that the group is known to have had after LogEnd; more may be missing
	Complete      bool     `json:"complete"`      // nothing acknowledged is missing; only a group's sole voter can know that
	Warnings      []string `json:"warnings"`      // what may be missing, and what to do
}

// Recover takes a stopped member out of a group that has lost its majority for good. It stores every entry that the
// member has received. Then it makes the directory the only voter of a new group, or a plain store.
//
// Messages that only the lost members had are gone. An interrupted call leaves the old member or a plain store.
func Recover(ctx context.Context, dir string, o *RecoverOptions) (Recovered, error) {
	o = cmp.Or(o, &RecoverOptions{})
	m, err := openSurvivor(ctx, dir, o)
	if err != nil {
		return Recovered{}, err
	}
	defer m.stop(errClosed)
	out, err := m.salvage()
	if err := errors.Join(err, m.release()); err != nil {
		return out, err
	}
	err = m.withFiles(func(fsys mappedfile.FS) error {
		if err := fsys.Remove(layout.MemberIdentity); err != nil {
			return err
		}
		if err := fsys.SyncDir(raftdir.Name); err != nil {
			return err
		}
		return volume.RemoveAll(filepath.Join(dir, raftdir.Name))
	})
	if err != nil || o.Plain {
		return out, err
	}
	if len(o.Peers) == 0 {
		others := slices.DeleteFunc(m.state.Peers, func(p string) bool { return p == m.identity.Addr || p == m.opts.Self })
		m.opts.Peers = append(m.opts.Peers, others...)
	}
	return out, m.found()
}

// openSurvivor opens a member's store without its network.
func openSurvivor(ctx context.Context, dir string, o *RecoverOptions) (*Member, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err
	}
	if !IsMember(dir) {
		return nil, fmt.Errorf("%s is not the directory of a member: it has no %s", dir, layout.MemberIdentity)
	}
	id, err := readIdentity(dir)
	if err != nil && !o.Plain {
		return nil, fmt.Errorf("only a plain store can be recovered: %w", err)
	} else if err != nil {
		id.Name, id.Addr = "unknown", "unknown:1"
	}
	opts := Options{Dir: dir, Name: id.Name, Self: cmp.Or(o.Self, id.Addr), Peers: o.Peers, Store: o.Store}
	if len(opts.Peers) == 0 {
		opts.Peers = []string{opts.Self}
	}
	if opts, err = opts.withDefaults(); err != nil {
		return nil, err
	}
	m := newMember(ctx, opts)
	m.identity = id
	if wasProtected(dir) {
		m.guard.enforce() // the new group is protected too
	}
	if err := m.openStore(); err != nil {
		m.stop(err)
		return nil, err
	}
	return m, nil
}

// salvage applies as much of raft's files as can be read.
func (m *Member) salvage() (Recovered, error) {
	out := Recovered{Warnings: []string{
		"Messages that the group acknowledged after this member's last one are missing, and their queue offsets will be used again.",
		"Empty the directories of all other members before they start again, or they may continue as a second group.",
	}}
	if m.wantsCatalog() {
		out.Warnings = append(out.Warnings, "This member had not copied the group's catalog yet, so values may be missing or out of date.")
	}
	if m.compaction().Wants() {
		out.Warnings = append(out.Warnings, "This member lacked compaction logs, so keys of compacted topics may be missing, out of date, or back after their deletion.")
	}
	if err := m.compaction().Unstage(); err != nil {
		return out, err
	}
	_, before := m.store.Load().Bounds()
	if err := m.replayAll(&out); errors.Is(err, rocketstore.ErrDiskFull) || errors.Is(err, raftdir.ErrNewer) || m.ctx.Err() != nil {
		return out, cmp.Or(err, context.Cause(m.ctx))
	} else if err != nil {
		out.Warnings = append(out.Warnings, fmt.Sprintf("Not all of raft's files could be used, so more may be missing (%v).", err))
		out.Complete, m.state.Tables = false, nil // the files may be newer
	}
	if m.lacksKept() && !m.store.Load().Kept().List().IsEmpty() {
		return out, errors.New("this member's kept files are older than its log, so finished timers and jobs would return: " +
			"recover another member, or give up the oldest messages by moving commitlog/kept* away")
	} else if m.lacksKept() {
		out.Warnings = append(out.Warnings, "This member lacked the group's kept files, so old messages, timers and jobs are missing.")
		out.Complete = false
	}
	_, out.LogEnd = m.store.Load().Bounds()
	if m.files != nil {
		said := m.files.Testimony()
		out.MissingBytes = max(out.MissingBytes, said.LogEnd-out.LogEnd)
		storeAheadOfRaft := out.Complete && out.LogEnd > m.state.End
		if said.Doubt || storeAheadOfRaft {
			out.Warnings = append(out.Warnings, "Raft's log is damaged or torn, so this member may have lost messages that it had acknowledged.")
			out.Complete, m.state.Tables = false, nil
		}
	}
	out.AddedBytes, out.LastStoreTime = max(0, out.LogEnd-before), lastStoreTime(m.ctx, m.store.Load())
	return out, nil
}

func (m *Member) replayAll(out *Recovered) (err error) {
	if m.files, err = m.openRaftFiles(); err != nil {
		return err
	}
	meta, err := m.files.Snapshots.Last()
	if err != nil || meta.Index == 0 {
		return cmp.Or(err, errors.New("the member has no snapshot"))
	}
	s, err := lastState(m.files.Snapshots)
	if err != nil {
		return err
	}
	out.Term, out.Index = meta.Term, meta.Index
	if _, end := m.store.Load().Bounds(); end < s.End {
		m.state, out.MissingBytes = s, s.End-end
		return errors.Join(fmt.Errorf("the log ends at offset %d, but the group had reached %d", end, s.End), m.writeTables())
	}
	if wrong, _ := s.Sums.firstWrong(m.store.Load(), max(0, s.End-foundingSums), s.End); wrong >= 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("commitlog/%s has a wrong checksum: "+
			"run `storectl check`, and repair the store after a recovery with --plain.", mappedfile.SegmentName(wrong)))
	}
	if err := (fsm{m}).install(s); err != nil {
		return err
	}
	out.Complete = m.votesAlone(meta.Configuration)
	return m.files.Scan(func(l *raft.Log) error {
		if l.Type == raft.LogConfiguration {
			out.Complete = out.Complete && m.votesAlone(raft.DecodeConfiguration(l.Data))
		}
		if l.Type == raft.LogCommand {
			if err := (fsm{m}).apply(l); err != nil && !errors.Is(err, errMisplaced) {
				return err
			}
		}
		out.Term, out.Index = l.Term, l.Index
		return nil
	})
}

// votesAlone reports whether no other member votes in a configuration.
func (m *Member) votesAlone(c raft.Configuration) bool {
	return !slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter && string(s.ID) != m.identity.ID })
}
