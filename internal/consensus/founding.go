package consensus

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// enterGroup gives a directory its raft files: as the founder, or as a member that waits for the leader's call.
func (m *Member) enterGroup() error {
	prepared := m.opts.Store.Backup == nil
	for peers := m.opts.Peers; ; {
		answers := m.survey(m.ctx, peers)
		for addr, s := range answers {
			switch {
			case s.Name != m.opts.Name:
				return fmt.Errorf("peer %s belongs to group %s, not to %s: give all members the same name", addr, s.Name, m.opts.Name)
			case s.Role == Leader:
				return m.join(&s)
			case s.Leader != "" && !slices.Contains(peers, s.Leader):
				peers = append(slices.Clip(peers), s.Leader)
			}
		}
		waiting, err := m.obstacleToFounding(answers)
		if err != nil {
			wait.For(m.ctx, 3*m.pollEvery()) // so that the other members see the conflict too
			return err
		}
		m.setWaiting(waiting)
		if waiting == "" && prepared {
			return m.found()
		}
		if waiting == "" { // a restore may take hours, so the members are asked again afterwards
			if err := m.prepareToFound(); err != nil {
				return err
			}
			prepared = true
			continue
		}
		if !wait.For(m.ctx, m.pollEvery()) {
			return context.Cause(m.ctx)
		}
	}
}

// obstacleToFounding returns what this member must wait for, or "" if it is to found the group now.
func (m *Member) obstacleToFounding(answers map[string]Status) (string, error) {
	for _, s := range answers {
		if s.Group != "" {
			return "the group to elect a leader", nil
		}
	}
	var silent, withData []string
	for _, addr := range m.opts.Peers {
		switch s, ok := answers[addr]; {
		case !ok:
			silent = append(silent, addr)
		case s.Addr != addr || !slices.EqualFunc(s.Peers, m.opts.Peers, func(p Peer, addr string) bool { return p.Addr == addr }):
			return "", fmt.Errorf("peer %s has another list of peers: give all members the same list, in the same order", addr)
		case s.HasData:
			withData = append(withData, addr)
		}
	}
	switch founder := append(withData, m.opts.Peers[0])[0]; {
	case len(withData) > 1:
		return "", fmt.Errorf("%s each have data, but a group begins with one store: keep one, and give the other members empty directories",
			strings.Join(withData, " and "))
	case len(silent) > 0:
		return "an answer from " + strings.Join(silent, ", "), nil
	case founder != m.opts.Self:
		return founder + " to found the group", nil
	}
	return "", nil
}

// join prepares an empty directory for the leader's group.
func (m *Member) join(leader *Status) error {
	if err := m.clearForCopy(); err != nil {
		return err
	}
	if m.hasData.Load() {
		return fmt.Errorf("%s has data, but group %s already exists: a new member needs an empty directory", m.opts.Dir, m.opts.Name)
	}
	o, err := leader.Layout.fill(m.opts.Store)
	if err != nil {
		return err
	}
	id := identity{format, m.opts.Name, leader.Group, rand.Text(), m.opts.Self, layoutOf(o)}
	files, err := m.createRaftFiles(&id.Layout)
	if err != nil {
		return err
	}
	if err := files.Close(); err != nil {
		return err
	}
	if slices.ContainsFunc(leader.Peers, func(p Peer) bool { return p.Addr == id.Addr }) {
		m.setWaiting("the leader's snapshot")
	} else {
		m.setWaiting("`storectl members add` to admit " + id.Addr)
	}
	return m.saveIdentity(id)
}

// firstSnapshot is the index at which a group begins. At 1, a leader would send its log instead of the snapshot.
const firstSnapshot = 2

// found makes a plain store the only voter of a new group. The group begins with a snapshot, so every other member begins
// by copying the log.
func (m *Member) found() (err error) {
	o := m.opts.Store
	o.HoldDelayed, o.Checks, o.Retention, o.Tables = true, rocketstore.Checks{}, rocketstore.Retention{}, brokerTables()
	o.Backup = nil                                   // the first leader uploads
	_ = m.withFiles(func(fsys mappedfile.FS) error { // opening reports a failure
		if segments, _ := fsys.ReadDir(derive.CommitLogDir); len(segments) == 0 {
			o.Retention.MaxDisk = m.opts.Store.Retention.MaxDisk // it chooses the group's sizes, and has nothing to delete
		}
		return nil
	})
	o.Wiring.Guest = true
	opened, err := rocketstore.OpenContext(m.ctx, m.opts.Dir, &o)
	if err != nil {
		return err
	}
	store := (*assembly.Store)(opened)
	defer func() { err = errors.Join(err, store.Close(context.Background())) }()
	if err := checkNoGaps(store, gapAdvice); err != nil {
		return err
	}
	first, err := m.firstState(store, o.Tables)
	if err != nil {
		return err
	}
	id := identity{format, m.opts.Name, rand.Text(), rand.Text(), m.opts.Self, layoutOf(opened.Layout())}
	id.Layout.DelayLevels = store.DelayLevels()
	files, err := m.createRaftFiles(&id.Layout)
	if err != nil {
		return err
	}
	c, alone := m.raftConfig(id.ID), raft.Configuration{Servers: []raft.Server{serverOf(id.ID, id.Addr)}}
	_, unused := raft.NewInmemTransport("")
	if err = raft.BootstrapCluster(c, files, files, files.Snapshots, unused, alone); err == nil {
		err = files.StoreLogs([]*raft.Log{{Index: firstSnapshot, Term: 1, Type: raft.LogNoop}})
	}
	if err == nil {
		err = raft.RecoverCluster(c, seed{first: snapshot{first, store}}, files, files, files.Snapshots, unused, alone)
	}
	if err := errors.Join(err, files.Close(), context.Cause(m.ctx)); err != nil {
		return err
	}
	m.opts.Logger.Info("group founded", "name", id.Name, "logEnd", first.End)
	return m.saveIdentity(id)
}

// seed gives raft the first snapshot. There is nothing to apply or restore before it.
type seed struct {
	raft.FSM
	first snapshot
}

func (s seed) Snapshot() (raft.FSMSnapshot, error) { return s.first, nil }

// firstState returns the state of a plain store.
func (m *Member) firstState(store *assembly.Store, tables []config.Table) (*state, error) {
	s, own := newState(), store.State()
	s.Index, s.Release, s.Peers, s.Next = firstSnapshot, m.opts.release, m.opts.Peers, own.Next
	s.Start, s.End = store.Bounds()
	list := store.Kept().List()
	s.Start, s.Kept = max(s.Start, list.Boundary), keptListOf(list) // the group finishes an interrupted pass
	s.Offsets.setAll(own.Offsets)
	for _, d := range own.Delays {
		s.Delays[d.Level] = d
	}
	for _, t := range tables {
		name := filepath.Join(m.opts.Dir, t.File())
		if !exists(name) && !exists(name+".bak") {
			continue
		}
		var err error
		if s.Tables[t.File()], err = config.Text(t); err != nil {
			return nil, err
		}
	}
	if err := m.foundIdentity(s); err != nil {
		return nil, err
	}
	if err := m.foundPolicy(s, store, tables[0].(*config.Topics)); err != nil {
		return nil, err
	}
	sums, err := sumsOf(store)
	s.Sums, s.Time = sums, lastStoreTime(m.ctx, store)
	return s, err
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// lastStoreTime returns the store time of the last record, or 0 if it is unknown.
func lastStoreTime(ctx context.Context, s *assembly.Store) int64 {
	if last, err := s.LastRecord(ctx); err == nil && last >= 0 {
		for r, err := range s.Records(last) {
			if err == nil {
				return r.StoreTimestamp
			}
		}
	}
	return 0
}
