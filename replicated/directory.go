package replicated

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

const (
	raftDir              = "raft"
	filePerm fs.FileMode = 0o640
	dirPerm  fs.FileMode = 0o750
)

// identity is the content of the member file. The file is written after raft's other files and never changes.
type identity struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	Group  string `json:"group"` // random; tells two groups of one name apart
	ID     string `json:"id"`    // random; a wiped member is a new one
	Addr   string `json:"addr"`
	Layout Layout `json:"layout"`
}

// IsMember reports whether a store directory belongs to a member of a group.
func IsMember(dir string) bool { return exists(filepath.Join(dir, rocketstore.MemberFile)) }

func readIdentity(dir string) (id identity, err error) {
	name := filepath.Join(dir, rocketstore.MemberFile)
	text, err := os.ReadFile(name)
	if err != nil {
		return id, err
	}
	if err = json.Unmarshal(text, &id); err == nil {
		err = checkFormat(id.Format)
	}
	if err == nil && (id.ID == "" || id.Group == "" || id.Layout.SegmentSize <= 0) {
		err = errors.New("id, group or layout is missing")
	}
	if err != nil {
		return identity{}, fmt.Errorf("%s: %w; %s", name, err, rejoinAdvice)
	}
	return id, nil
}

func (m *Member) saveIdentity(id identity) error {
	text, _ := json.MarshalIndent(id, "", "\t") // plain data cannot fail
	err := m.withFiles(func(fsys mappedfile.FS) error {
		return errors.Join(safefile.Replace(fsys, rocketstore.MemberFile, text, filePerm), fsys.SyncDir("."))
	})
	if err == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.identity = id
	}
	return err
}

// withFiles calls f with the files of the store directory.
func (m *Member) withFiles(f func(mappedfile.FS) error) error {
	fsys, err := rocketstore.OpenDir(m.opts.Dir, &m.opts.Store)
	if err != nil {
		return err
	}
	err = f(fsys)
	if c, ok := fsys.(io.Closer); ok {
		err = errors.Join(err, c.Close())
	}
	return err
}

// examineDirectory reads the member file, or else finds out whether the directory has messages or topics.
func (m *Member) examineDirectory() (err error) {
	o := &m.opts
	m.identity, err = readIdentity(o.Dir)
	switch id := &m.identity; {
	case errors.Is(err, fs.ErrNotExist):
		return m.withFiles(func(fsys mappedfile.FS) error {
			found, err := recovery.Identify(fsys)
			m.hasData = err == nil && !found.Empty || exists(filepath.Join(o.Dir, new(config.Topics).File()))
			return err
		})
	case err == nil && (id.Name != o.Name || id.Addr != o.Self):
		return fmt.Errorf("%s belongs to member %s of group %s, not to %s of %s: use those, or an empty directory", o.Dir, id.Addr, id.Name, o.Self, o.Name)
	}
	return err
}

// openStore opens the store. It cuts a damaged log, because the group has the rest. The queues are then built again, since
// recovery would reserve the offsets of the lost messages.
func (m *Member) openStore() error {
	o, err := m.identity.Layout.fill(m.opts.Store)
	if err != nil {
		return err
	}
	o.Retention.Usage, o.Recovery.OnDamage = m.fullestDisk, recovery.Refuse
	machine, err := rocketstore.OpenStateMachine(m.ctx, m.opts.Dir, &o, replicator{m})
	if _, refused := errors.AsType[*recovery.RefusedError](err); refused || err == nil && len(machine.Store().Report().Lost) > 0 {
		m.opts.Logger.Warn("the store is damaged; keeping its sound part, the rest comes from the group", "err", err)
		if !refused {
			_ = machine.Store().Abandon() // what it wrote is removed next
		}
		if err := m.removeDerived(); err != nil {
			return err
		}
		o.Recovery.OnDamage, o.Recovery.StartAnew = recovery.CutAndKeep, true
		machine, err = rocketstore.OpenStateMachine(m.ctx, m.opts.Dir, &o, replicator{m})
	}
	if err == nil {
		m.machine.Store(machine)
	}
	return err
}

// checkNoGaps returns an error if a segment is missing in the middle of the log.
func checkNoGaps(s *rocketstore.Store, advice string) error {
	if gaps := s.Report().Gaps; len(gaps) > 0 {
		return fmt.Errorf("the commit log lacks the offsets from %d to %d; %s", gaps[0].From, gaps[0].To, advice)
	}
	return nil
}

// removeDerived removes the files that follow from the log and the group's state.
func (m *Member) removeDerived() error {
	var errs []error
	for _, name := range []string{recovery.CheckpointFile, recovery.QueueDir, recovery.IndexDir, "transaction", config.IdleQueuesFile} {
		errs = append(errs, os.RemoveAll(filepath.Join(m.opts.Dir, name)))
	}
	return errors.Join(errs...)
}

// emptyStore replaces the store by one without messages.
func (m *Member) emptyStore() error {
	if err := errors.Join(m.Store().Abandon(), m.removeDerived()); err != nil {
		return err
	}
	err := m.withFiles(func(fsys mappedfile.FS) error {
		files, err := fsys.ReadDir(recovery.CommitLogDir)
		for _, f := range files {
			if err == nil && !f.IsDir() {
				err = fsys.Remove(path.Join(recovery.CommitLogDir, f.Name()))
			}
		}
		return errors.Join(err, fsys.SyncDir(recovery.CommitLogDir))
	})
	if err != nil {
		return err
	}
	return m.openStore()
}

// brokerTables returns the tables that a group keeps.
func brokerTables() []config.Table {
	return []config.Table{new(config.Topics), new(config.SubscriptionGroups), new(config.QueueLocks)}
}

// writeTables brings the files of config/ up to date. The member never reads them; tools and plain brokers do.
func (m *Member) writeTables() error {
	m.mu.Lock()
	tables := maps.Clone(m.state.Tables)
	m.mu.Unlock()
	for _, t := range brokerTables() {
		if name := t.File(); tables[name] != nil && !bytes.Equal(tables[name], m.written[name]) {
			if err := safefile.WriteFile(filepath.Join(m.opts.Dir, name), tables[name], filePerm); err != nil {
				return err
			}
		}
	}
	m.written = tables
	return nil
}
