package consensus

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The agreed table of topics decides which topics are compacted. After a restart raft replays old tables, while the store is
// already further. So a member saves each new policy before it follows it, and never goes back to an older one.

func topicsFile() string { return new(config.Topics).File() }

// LoadTable fills an empty table with the agreed one.
func (r replicator) LoadTable(table config.Table) error {
	text := r.member.Table(table.File())
	if text == nil {
		return nil
	}
	return config.Decode(text, table)
}

// Membership implements compactor.BrokerGroup.
func (r replicator) Membership() *compactor.Membership {
	m, own := new(compactor.Membership), r.member.opts.Store.Compaction
	m.Sizes, _ = compactlog.SizesFor(own.SegmentSize, own.QueueSegmentSize) // loadPolicy has checked them
	if r.member.peerRepairs.online {
		m.Damaged = r.member.signalDamage
	}
	if saved := r.member.policy.Load(); saved != nil {
		m.Policy = &saved.Policy
	}
	return m
}

// loadPolicy prepares the opening of the store. It takes the sizes out of the options, because the group's outrank them.
func (m *Member) loadPolicy(o *rocketstore.Compaction) error {
	if _, err := compactlog.SizesFor(o.SegmentSize, o.QueueSegmentSize); err != nil {
		return compactor.WrongSizes(err)
	}
	o.SegmentSize, o.QueueSegmentSize = 0, 0
	saved, err := compacted.Load(mappedfile.IOFS(mappedfile.ReadFS(m.opts.Dir, layout.Queues)))
	m.policy.Store(saved)
	if !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	m.opts.Logger.Warn("the list of compacted topics is damaged; raft's log restores it", "file", layout.CompactedTopics)
	return nil
}

// addSizes adds the leader's sizes to the edit that makes the first topic compacted.
func (m *Member) addSizes(e *edit) error {
	old := m.current()
	_, grown, err := old.Compaction.After(e.Tables[topicsFile()], 0)
	if grown && !old.usesCompaction() {
		e.Sizes = m.compaction().Sizes()
	}
	return err
}

// applyPolicy follows the table of topics in an edit, if there is one.
func (f fsm) applyPolicy(e *edit, index uint64) error {
	if e == nil || e.Tables[topicsFile()] == nil {
		return nil
	}
	p, _, err := f.state.Compaction.After(e.Tables[topicsFile()], f.state.Start)
	if err != nil {
		return err
	}
	p.Sizes = cmp.Or(p.Sizes, e.Sizes)
	f.mu.Lock()
	f.state.Compaction = p
	f.mu.Unlock()
	return f.followPolicy(p, index, e.Tables)
}

// followPolicy passes a policy to the store, unless that has a newer one.
func (f fsm) followPolicy(p compacted.Policy, index uint64, tables map[string][]byte) error {
	old := cmp.Or(f.policy.Load(), new(compacted.Saved))
	if index < old.Index {
		return nil
	}
	if !p.Equal(old.Policy) {
		if err := f.savePolicy(&compacted.Saved{Policy: p, Index: index}, tables[topicsFile()]); err != nil {
			return fmt.Errorf("save the list of compacted topics: %w", err)
		}
	}
	service := f.compaction()
	if own := service.Sizes(); p.Sizes.Log > 0 && p.Sizes != own {
		f.opts.Logger.Info("compaction files get the group's sizes", "sizes", p.Sizes, "own", own)
	}
	return service.Agree(f.ctx, p)
}

// savePolicy also writes the table at once, because backups take the policy from there.
func (m *Member) savePolicy(p *compacted.Saved, table []byte) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.policy.Store(p)
	delete(m.written, topicsFile())
	return m.withFiles(func(fsys mappedfile.FS) error {
		if err := safefile.Replace(fsys, topicsFile(), table, filePerm); err != nil {
			return err
		}
		return p.Save(fsys, filePerm)
	})
}

// foundPolicy adds the compacted topics of a plain store to the first state of its group.
func (m *Member) foundPolicy(s *state, store *assembly.Store, topics *config.Topics) error {
	changed, err := store.Compactor().Found(m.ctx, topics)
	if err == nil && changed {
		s.Tables[topicsFile()], err = config.Text(topics)
	}
	if err != nil {
		return err
	}
	var used bool
	if s.Compaction, used, err = s.Compaction.After(s.Tables[topicsFile()], 0); used {
		s.Compaction.Sizes = store.Compactor().Sizes()
	}
	return err
}
