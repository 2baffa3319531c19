package gapped

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Case is one way to get a store with gaps.
type Case struct {
	Name string
	// Quick marks the cases that CI gives to the real store.
	Quick bool
	Make  func(testing.TB) *Store
}

// Cases returns all the ways.
func Cases() []Case {
	skipped := func(tb testing.TB) *Store { return Whole(tb).Damage().Skip().Recover(recovery.Skip) }
	return []Case{
		{"repair skip", false, func(tb testing.TB) *Store { return Whole(tb).Damage().Skip() }},
		{"repair skip and recover", true, skipped},
		{"recover skip", true, func(tb testing.TB) *Store { return Whole(tb).Damage().Kill().Recover(recovery.Skip) }},
		{"recover without queues", false, func(tb testing.TB) *Store { return skipped(tb).remove("consumequeue").Recover(recovery.Refuse) }},
		{"killed", true, func(tb testing.TB) *Store { return skipped(tb).Kill() }},
		{"killed and recovered", false, func(tb testing.TB) *Store { return skipped(tb).Kill().Recover(recovery.Refuse) }},
		{"neighbours expired", true, func(tb testing.TB) *Store { return skipped(tb).Lose(0) }},
		{"neighbours skipped later", false, func(tb testing.TB) *Store { return skipped(tb).Zero(1500, 4096).Skip() }},
		{"neighbours skipped later by recovery", false, func(tb testing.TB) *Store { return skipped(tb).Zero(1500, 4096).Kill().Recover(recovery.Skip) }},
		{"missing segment", false, func(tb testing.TB) *Store { return Whole(tb).Lose(SegmentSize).Recover(recovery.Skip).Rebuild() }},
		{"repair cut", true, func(tb testing.TB) *Store { return skipped(tb).cutAt("Late", 131) }},
		{"recover cut-and-keep", false, func(tb testing.TB) *Store { return skipped(tb).cutByRecoveryAt("Late", 131) }},
		{"repair drop", false, func(tb testing.TB) *Store { return skipped(tb).Lose(2 * SegmentSize).drop() }},
		{"offsets skipped after a crash", true, func(tb testing.TB) *Store { return Whole(tb).crashAt("Late", 100) }},
		{"offsets skipped in the first segment", false, func(tb testing.TB) *Store { return Whole(tb).crashAt("Late", 20) }},
		{"rebuild of plain fillers", true, func(tb testing.TB) *Store { return skipped(tb).PlainFillers().Rebuild() }},
		{"import", true, func(tb testing.TB) *Store { return Whole(tb).Damage().Import() }},
		{"import from offset 0", false, func(tb testing.TB) *Store {
			return Whole(tb).forget(func(m Message) bool { return m.Offset > 0 && Loses(m.Topic, m.Offset) }).Import()
		}},
		{"convert", true, func(tb testing.TB) *Store { return Whole(tb).Damage().Convert() }},
		{"convert after a repair", false, func(tb testing.TB) *Store { return skipped(tb).Convert() }},
	}
}

// repair runs one repair.
func (s *Store) repair(f func(*repair.Repair) (*repair.Journal, error)) *Store {
	r, err := repair.Open(s.openDir(s.Dir))
	require.NoError(s.tb, err)
	_, err = f(r)
	require.NoError(s.tb, err)
	require.NoError(s.tb, r.Close())
	return s
}

func (s *Store) openDir(dir string) mappedfile.FS {
	fsys, err := mappedfile.OpenDir(dir, nil)
	require.NoError(s.tb, err)
	s.tb.Cleanup(func() { require.NoError(s.tb, fsys.(io.Closer).Close()) })
	return fsys
}

// Inspect opens the store for reading its files.
func (s *Store) Inspect() *read.Dir {
	d, err := read.Open(os.DirFS(s.Dir))
	require.NoError(s.tb, err)
	return d
}

// Skip runs the repair skip.
func (s *Store) Skip() *Store {
	return s.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Skip(s.tb.Context()) })
}

func (s *Store) drop() *Store {
	return s.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Drop(s.tb.Context()) })
}

// cutAt runs the repair cut, at the record of a message.
func (s *Store) cutAt(topic string, offset int64) *Store {
	at := s.physical(topic, offset)
	s.forget(func(m Message) bool { return m.physical >= at })
	return s.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(s.tb.Context(), at) })
}

// cutByRecoveryAt damages the record of a message, and lets recovery end the log there.
func (s *Store) cutByRecoveryAt(topic string, offset int64) *Store {
	at := s.physical(topic, offset)
	return s.Zero(at, 1).forget(func(m Message) bool { return m.physical >= at }).Kill().Recover(recovery.CutAndKeep)
}

func (s *Store) physical(topic string, offset int64) int64 {
	u, ok, err := s.Inspect().UnitAt(topic, 0, offset)
	require.NoError(s.tb, err)
	require.True(s.tb, ok)
	return u.PhysicalOffset
}

// Recover opens and closes the store.
func (s *Store) Recover(choice recovery.OnDamage) *Store {
	o := Options()
	o.Recovery.OnDamage = choice
	s.with(o, func(*rocketstore.Store) {})
	return s
}

// Kill makes the store look as if its writer was killed before its first checkpoint.
func (s *Store) Kill() *Store {
	require.NoError(s.tb, os.WriteFile(filepath.Join(s.Dir, layout.Abort), nil, 0o600))
	return s.remove(derive.CheckpointFile).remove("config/rocketstore.json")
}

func (s *Store) remove(name string) *Store {
	require.NoError(s.tb, os.RemoveAll(filepath.Join(s.Dir, name)))
	return s
}

// Lose removes a segment of the log.
func (s *Store) Lose(start int64) *Store {
	require.NoError(s.tb, os.Remove(s.segment(start)))
	return s.forget(func(m Message) bool { return start <= m.physical && m.physical < start+SegmentSize })
}

// Zero overwrites whole records with zeros: those that begin in a range of the log.
func (s *Store) Zero(from, length int64) *Store {
	hit := func(physical int64) bool { return from <= physical && physical < from+length }
	sizes := make(map[int64]int32)
	for r, err := range s.Inspect().Log(s.tb.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(s.tb, err)
		if hit(r.PhysicalOffset) {
			sizes[r.PhysicalOffset] = r.Size
		}
	}
	for physical, size := range sizes {
		s.write(physical, make([]byte, size))
	}
	return s.forget(func(m Message) bool { return hit(m.physical) })
}

// crashAt loses the log from a message on, though a group has read those messages. Three more messages follow.
func (s *Store) crashAt(topic string, offset int64) *Store {
	s.with(Options(), func(store *rocketstore.Store) { store.SetConsumerOffset(topic, Group, 0, offset+10) })
	s.cutAt(topic, offset).with(Options(), func(store *rocketstore.Store) {
		for i := range 3 {
			for _, topic := range []string{topic, "EndRead"} {
				s.put(store, topic, &message.Message{Topic: topic, Body: fmt.Appendf(nil, "%s-after-%d", topic, i)})
			}
		}
	})
	return s
}

// PlainFillers rewrites every filler in the form that RocketMQ uses before the first unit, and that format 1 used for gaps.
func (s *Store) PlainFillers() *Store {
	for _, u := range s.units("") {
		if u.IsFiller() {
			s.setUnit(u, consumequeue.Filler())
		}
	}
	return s
}

// WithoutLastFillers clears the fillers at the end of every queue.
func (s *Store) WithoutLastFillers() *Store {
	ended := make(map[string]bool)
	for _, u := range slices.Backward(s.units("")) {
		if ended[u.Topic] = ended[u.Topic] || !u.IsFiller(); !ended[u.Topic] {
			s.setUnit(u, consumequeue.Unit{})
		}
	}
	return s
}

// units returns the units of a topic, or of all topics.
func (s *Store) units(topic string) (units []read.QueueUnit) {
	for u, err := range s.Inspect().Queues(s.tb.Context(), read.QueueFilter{Topic: topic}, func(finding.Finding) {}) {
		require.NoError(s.tb, err)
		units = append(units, u)
	}
	return units
}

func (s *Store) setUnit(at read.QueueUnit, u consumequeue.Unit) {
	s.writeFile(filepath.Join(s.Dir, at.File), at.Offset, u.AppendTo(nil))
}

// Save writes a file of settings.
func (s *Store) Save(t config.Table) {
	require.NoError(s.tb, config.Save(s.openDir(s.Dir), t))
}

// Rebuild rebuilds the queues and swaps them in.
func (s *Store) Rebuild() *Store { return s.RebuildPart(rebuild.RebuiltPart{}) }

// RebuildPart is Rebuild for a part of the queues.
func (s *Store) RebuildPart(part rebuild.RebuiltPart) *Store {
	o := rebuild.Options{Queues: true, RebuiltPart: part}
	made := s.openDir(golden.TempDir(s.tb))
	_, err := rebuild.Run(s.tb.Context(), s.Inspect(), made, o, func(finding.Finding) {})
	require.NoError(s.tb, err)
	return s.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Swap(s.tb.Context(), made) })
}

// Import exports the messages that consumers must get, and continues with a new store that has imported them.
func (s *Store) Import() *Store {
	kept := make(map[int64]bool)
	for _, m := range s.Messages {
		kept[m.physical] = true
	}
	var export []byte
	for r, err := range s.Inspect().Log(s.tb.Context(), read.LogRange{}, func(finding.Finding) {}) {
		require.NoError(s.tb, err)
		if kept[r.PhysicalOffset] {
			export = r.AppendTo(export)
		}
	}
	spool, err := transfer.NewSpool(s.tb.Context(), bytes.NewReader(export), golden.TempDir(s.tb))
	require.NoError(s.tb, err)
	s.Dir = filepath.Join(golden.TempDir(s.tb), "imported")
	s.with(Options(), func(store *rocketstore.Store) {
		_, err := transfer.Build(s.tb.Context(), store, SegmentSize, spool)
		require.NoError(s.tb, err)
	})
	require.NoError(s.tb, spool.Close())
	return s
}

// Convert continues with a conversion of the store.
func (s *Store) Convert() *Store {
	to := filepath.Join(golden.TempDir(s.tb), "converted")
	_, err := convert.Store(s.tb.Context(), s.Inspect(), to, nil)
	require.NoError(s.tb, err)
	s.Dir = to
	return s
}
