package replicated

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/inside"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The agreed table of topics decides which topics are compacted. After a restart raft replays old tables, while the store is
// already further. So a member saves each new policy before it follows it, and never goes back to an older one.
const (
	// kindCompaction is the kind of a table with a new compacted topic. A member that did not know it would delete live keys.
	kindCompaction = "compacted topics"
	// policyFile holds a savedPolicy.
	policyFile = layout.CompactedTopics
)

// savedPolicy is the policy that the store follows.
type savedPolicy struct {
	compactor.Policy
	Index uint64 `json:"index"` // of the entry or snapshot that has brought it
	Sum   uint32 `json:"sum"`
}

func (p savedPolicy) sum() uint32 {
	p.Sum = 0
	text, _ := json.Marshal(p) // plain data cannot fail
	return checksum(text)
}

func topicsFile() string { return new(config.Topics).File() }

// LoadTable fills an empty table with the agreed one.
func (r replicator) LoadTable(table config.Table) error {
	text := r.member.Table(table.File())
	if text == nil {
		return nil
	}
	return config.Decode(text, table)
}

// Membership implements compactor.Group.
func (r replicator) Membership() *compactor.Membership {
	m, own := new(compactor.Membership), r.member.opts.Store.Compaction
	m.Sizes, _ = compactlog.SizesFor(own.SegmentSize, own.QueueSegmentSize) // loadPolicy has checked them
	if saved := r.member.policy.Load(); saved != nil {
		m.Policy = &saved.Policy
	}
	return m
}

// loadPolicy prepares the opening of the store. It takes the sizes out of the options, because the group's outrank them.
func (m *Member) loadPolicy(o *rocketstore.Compaction) error {
	if _, err := compactlog.SizesFor(o.SegmentSize, o.QueueSegmentSize); err != nil {
		return err
	}
	o.SegmentSize, o.QueueSegmentSize = 0, 0
	saved := new(savedPolicy)
	switch text, err := safefile.ReadFile(filepath.Join(m.opts.Dir, policyFile), maxTable); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case json.Unmarshal(text, saved) != nil || saved.Sum != saved.sum():
		m.opts.Logger.Warn("the list of compacted topics is damaged; raft's log restores it", "file", policyFile)
	default:
		m.policy.Store(saved)
	}
	return nil
}

// withTopics returns the policy for the text of a table, and reports whether it has new topics. Those begin at logStart.
func withTopics(old compactor.Policy, text []byte, logStart int64) (p compactor.Policy, grown bool, _ error) {
	if p.Sizes = old.Sizes; !bytes.Contains(text, []byte(compactlog.PolicyCompaction)) { // the table may be large
		return p, false, nil
	}
	var table config.Topics
	if err := config.Decode(text, &table); err != nil {
		return p, false, fmt.Errorf("the group's table of topics: %w", err)
	}
	p.Topics = map[string]int64{}
	for name, t := range table.Table.All() {
		if from, known := old.Topics[name]; compactlog.IsCompacted(t) {
			if p.Topics[name] = from; !known {
				p.Topics[name], grown = logStart, true
			}
		}
	}
	return p, grown, nil
}

// markCompaction gives its kind to an edit that makes a topic compacted. The first one also brings the leader's sizes.
func (m *Member) markCompaction(e *edit) error {
	old := m.current().Compaction
	_, grown, err := withTopics(old, e.Tables[topicsFile()], 0)
	if grown {
		if e.Kind = kindCompaction; old.Equal(compactor.Policy{}) {
			e.Sizes = m.compaction().Sizes()
		}
	}
	return err
}

// applyPolicy follows the table of topics in an edit, if there is one.
func (f fsm) applyPolicy(e *edit, index uint64) error {
	if e == nil || e.Tables[topicsFile()] == nil {
		return nil
	}
	p, _, err := withTopics(f.state.Compaction, e.Tables[topicsFile()], f.state.Start)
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
func (f fsm) followPolicy(p compactor.Policy, index uint64, tables map[string][]byte) error {
	old := cmp.Or(f.policy.Load(), new(savedPolicy))
	if index < old.Index {
		return nil
	}
	if !p.Equal(old.Policy) {
		if err := f.savePolicy(&savedPolicy{Policy: p, Index: index}, tables[topicsFile()]); err != nil {
			return fmt.Errorf("save the list of compacted topics: %w", err)
		}
	}
	service := f.compaction()
	if own := service.Sizes(); p.Sizes.Log > 0 && p.Sizes != own {
		f.opts.Logger.Info("compaction files get the group's sizes", "sizes", p.Sizes, "own", own)
	}
	return service.Agree(f.ctx, p)
}

// savePolicy also writes the table at once, because backups and tools take the policy from there.
func (m *Member) savePolicy(p *savedPolicy, table []byte) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	p.Sum = p.sum()
	text, _ := json.MarshalIndent(p, "", "\t") // plain data cannot fail
	m.policy.Store(p)
	delete(m.written, topicsFile())
	return m.withFiles(func(fsys mappedfile.FS) error {
		if err := safefile.Replace(fsys, topicsFile(), table, filePerm); err != nil {
			return err
		}
		return safefile.Replace(fsys, policyFile, text, filePerm)
	})
}

// foundPolicy adds the compacted topics of a plain store to the first state of its group.
func (m *Member) foundPolicy(s *state, store *rocketstore.Store, topics *config.Topics) error {
	changed, err := inside.Of(store).Compactor.Found(m.ctx, topics)
	if err == nil && changed {
		s.Tables[topicsFile()], err = config.Text(topics)
	}
	if err != nil {
		return err
	}
	var used bool
	if s.Compaction, used, err = withTopics(s.Compaction, s.Tables[topicsFile()], 0); used {
		s.Compaction.Sizes = inside.Of(store).Compactor.Sizes()
		s.useKind(kindCompaction)
	}
	return err
}
