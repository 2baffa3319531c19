package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// openStore opens the store. It repairs a damaged log or else cuts it, because the group has the rest. The queues are then
// built again, since recovery would reserve the offsets of the lost messages.
func (m *Member) openStore() error {
	o, err := m.identity.Layout.fill(m.opts.Store)
	if err == nil {
		err = m.loadPolicy(&o.Compaction)
	}
	if err != nil {
		return err
	}
	o.Retention.Usage, o.Recovery.OnDamage = m.fullestDisk, recovery.Refuse
	machine, err := m.openMember(m.ctx, m.opts.Dir, &o)
	openedDamaged := err == nil && m.needsRepair(machine)
	if openedDamaged || m.isDamage(err, o) {
		m.opts.Logger.Warn("the store is damaged; keeping its sound part, the rest comes from the group", "err", cmp.Or(err, rocketstore.ErrCorrupt))
		if err == nil {
			_ = machine.Abandon() // what it wrote is removed next
		}
		if err := m.repairFiles(); err != nil {
			return err
		}
		o.Recovery.OnDamage, o.Recovery.StartAnew = recovery.CutAndKeep, true
		machine, err = m.openMember(m.ctx, m.opts.Dir, &o)
	}
	if err == nil {
		m.store.Store(machine)
	}
	return err
}

// openMember opens a store that passes its changes to this member's group.
func (m *Member) openMember(ctx context.Context, dir string, o *rocketstore.Options) (*assembly.Store, error) {
	wired := *o
	wired.Wiring.Group = replicator{m}
	s, err := rocketstore.OpenContext(ctx, dir, &wired)
	return (*assembly.Store)(s), err
}

// repairFiles prepares a closed, damaged store for a recovery that may cut its log. The derived files go first: once the
// damage is gone, the next start would trust them.
func (m *Member) repairFiles() error {
	if err := m.removeDerived(); err != nil {
		return err
	}
	if err := m.removeDamagedTables(); err != nil {
		return err
	}
	if err := m.withFiles(m.dropDamagedCatalog); err != nil {
		return err
	}
	if err := m.withFiles(m.dropDamagedList); err != nil {
		return err
	}
	if err := m.forSegments(m.extendSegment); err != nil {
		return err
	}
	return m.withFiles(m.repairClosed)
}

// isDamage reports whether opening the store with o has failed because of damage. The store was made with the member's layout,
// so a file that contradicts a size of the layout is damaged too.
func (m *Member) isDamage(err error, o rocketstore.Options) bool {
	if c, ok := errors.AsType[*remedy.ContradictionError](err); ok {
		return slices.Contains(layoutSizes(), c.Option) && layoutOf(o) == m.identity.Layout
	}
	_, refused := errors.AsType[*recovery.RefusedError](err)
	return refused || errors.Is(err, rocketstore.ErrCorrupt)
}

const gapAdvice = "only a lone broker serves a log with a gap (for a member, run `storectl members recover --plain`); " +
	"grow a group from it once retention or `storectl expire` has passed the gap"

// checkNoGaps returns an error if a segment is missing in the middle of the log.
func checkNoGaps(s *assembly.Store, advice string) error {
	if gaps := s.Report().Gaps; len(gaps) > 0 {
		return fmt.Errorf("the commit log lacks the offsets from %d to %d; %s", gaps[0].From, gaps[0].To, advice)
	}
	return nil
}

// removeDerived removes the files that follow from the log and the group's state.
func (m *Member) removeDerived() error {
	var errs []error
	for _, name := range []string{
		derive.CheckpointFile, recovery.QueueDir, recovery.IndexDir, txstate.Dir, redolog.Dir, layout.Ends, catalog.CacheFile,
	} {
		errs = append(errs, volume.RemoveAll(filepath.Join(m.opts.Dir, name)))
	}
	return errors.Join(errs...)
}

// cutDamage is cutStore that first keeps the bytes up to the physical offset end in lost+found.
func (m *Member) cutDamage(at, end int64) error {
	l := m.peerRepairs.store.Load().Log
	keep, size := derive.KeepDir(l.FS), l.SegmentSize
	m.opts.Logger.Error("the log differs from the group's; cutting it, the rest comes from the group", "offset", at, "keptIn", keep)
	for from := at; from < end; from += size - from%size {
		err := m.store.Load().ReadRaw(from, int(min(size, end-from)), func(b []byte) error {
			_, err := l.Keep(from, b)
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := m.compaction().Retract(at); err != nil {
		return err
	}
	return m.cutStore(at)
}

// cutStore replaces the store by one whose log ends at a record boundary. The queues are built again, because a damaged
// record may have entered the wrong one.
func (m *Member) cutStore(at int64) error {
	size := m.store.Load().Log().SegmentSize()
	if err := m.dropStore(); err != nil {
		return err
	}
	err := m.forSegments(func(fsys mappedfile.FS, name string) error {
		start, _ := mappedfile.ParseSegmentName(path.Base(name))
		if start >= at {
			return fsys.Remove(name)
		}
		return zeroAfter(fsys, name, at-start, size)
	})
	if err != nil {
		return err
	}
	return m.openStore()
}

// dropStore closes the store before its log changes, and removes what derives from the log.
func (m *Member) dropStore() error {
	m.peerRepairs.writing.Lock() // a later patch meets the closed store
	defer m.peerRepairs.writing.Unlock()
	// The store is closed even after an error, and the log may be patched already. So the derived files go in any case.
	return errors.Join(m.store.Load().Abandon(), m.removeDerived())
}

// withClosedLog calls f after dropStore. The caller opens the store again.
func (m *Member) withClosedLog(f func(peerrepair.Log) error) error {
	if err := m.dropStore(); err != nil {
		return err
	}
	return m.withFiles(func(fsys mappedfile.FS) error {
		return f(peerrepair.Log{FS: fsys, SegmentSize: m.identity.Layout.SegmentSize})
	})
}

// removeDamagedTables removes the files of offsets that cannot be read. The group's state replaces them.
func (m *Member) removeDamagedTables() error {
	return m.withFiles(func(fsys mappedfile.FS) error {
		var errs []error
		for _, t := range []config.Table{new(config.ConsumerOffsets), new(config.DelayOffsets)} {
			_, err := config.Load(fsys, t)
			if _, damaged := errors.AsType[*config.DamageError](err); damaged {
				name := filepath.Join(m.opts.Dir, t.File())
				errs = append(errs, os.RemoveAll(name), os.RemoveAll(name+".bak"))
			}
		}
		return errors.Join(errs...)
	})
}

// extendSegment gives a file that was cut short its full length, so that recovery can cut the log there.
func (m *Member) extendSegment(fsys mappedfile.FS, name string) error {
	size := m.identity.Layout.SegmentSize
	return zeroAfter(fsys, name, size, size)
}

// zeroAfter keeps the first bytes of a file and fills it with zeros up to size.
func zeroAfter(fsys mappedfile.FS, name string, keep, size int64) (err error) {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	length, err := f.Size()
	if err != nil {
		return err
	}
	keep = min(keep, length)
	if keep >= size {
		return nil
	}
	if err := f.Truncate(keep); err != nil {
		return err
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

// forSegments calls f for each file of the closed log, newest first.
func (m *Member) forSegments(f func(fsys mappedfile.FS, name string) error) error {
	return m.withFiles(func(fsys mappedfile.FS) error {
		files, err := fsys.ReadDir(derive.CommitLogDir)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		for _, file := range slices.Backward(files) {
			if _, ok := mappedfile.ParseSegmentName(file.Name()); ok && err == nil {
				err = f(fsys, path.Join(derive.CommitLogDir, file.Name()))
			}
		}
		return errors.Join(err, fsys.SyncDir(derive.CommitLogDir)) // also for the files that f removed before it failed
	})
}
