package consensus

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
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

// summedIdentity adds a checksum, which the files of older releases lack.
type summedIdentity struct {
	identity
	Sum *uint32 `json:"sum"`
}

// sum returns the checksum of the compact JSON. So a new field needs omitzero, and a new format if it is set.
func (id *identity) sum() uint32 {
	text, _ := json.Marshal(id) // plain data cannot fail
	return checksum(text)
}

// IsMember reports whether a store directory belongs to a member of a group.
func IsMember(dir string) bool { return exists(filepath.Join(dir, layout.MemberIdentity)) }

func readIdentity(dir string) (id identity, err error) {
	name := filepath.Join(dir, layout.MemberIdentity)
	text, err := safefile.ReadFile(name, layout.Limit(layout.MemberIdentity))
	if err != nil {
		return id, err
	}
	var file summedIdentity
	if err = json.Unmarshal(text, &file); err == nil {
		id, err = file.identity, checkFormat(file.Format)
	}
	if err == nil && file.Sum != nil && *file.Sum != id.sum() {
		err = errors.New("wrong checksum")
	}
	incomplete := id.ID == "" || id.Group == "" || id.Layout.SegmentSize <= 0
	if err == nil && incomplete {
		err = errors.New("id, group or layout is missing")
	}
	if err != nil {
		return identity{}, fmt.Errorf("%s: %w; %s", name, err, rejoinAdvice)
	}
	return id, nil
}

func (m *Member) saveIdentity(id identity) error {
	if m.guard.state() == ProtectionOn {
		if err := m.saveProtected(); err != nil {
			return err
		}
	}
	text, _ := json.MarshalIndent(summedIdentity{id, new(id.sum())}, "", "\t") // plain data cannot fail
	err := m.withFiles(func(fsys mappedfile.FS) error {
		if err := safefile.Replace(fsys, layout.MemberIdentity, text, filePerm); err != nil {
			return err
		}
		return fsys.SyncDir(".")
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
	fsys, err := storedir.Place{Dir: m.opts.Dir, LogDirs: m.opts.Store.LogDirs, ReadOnlyLogDirs: m.opts.Store.ReadOnlyLogDirs}.OpenFS(m.opts.Store.ReadOnly)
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
	if exists(filepath.Join(o.Dir, layout.Restore)) { // its files will be completed or removed
		return nil
	}
	m.identity, err = readIdentity(o.Dir)
	switch id := &m.identity; {
	case errors.Is(err, fs.ErrNotExist):
		return m.withFiles(m.examineStore)
	case err != nil:
		return err
	case id.Name != o.Name || id.Addr != o.Self:
		return fmt.Errorf("%s belongs to member %s of group %s, not to %s of %s: use those, or an empty directory", o.Dir, id.Addr, id.Name, o.Self, o.Name)
	}
	return nil
}

// examineStore finds out whether a directory without a group has messages or topics.
func (m *Member) examineStore(fsys mappedfile.FS) error {
	if err := tiered.CheckUnused(fsys, m.opts.Store.TieredDir); err != nil {
		return fmt.Errorf("a group cannot share tiered storage: %w; export the store and import it into a new one, or trim those messages", err)
	}
	found, err := derive.Identify(fsys)
	hasLog := err == nil && !found.Empty
	m.hasData.Store(hasLog || exists(filepath.Join(m.opts.Dir, new(config.Topics).File())))
	return err
}

// brokerTables returns the tables that a group keeps, the topics first.
func brokerTables() []config.Table {
	return append([]config.Table{new(config.Topics), new(config.SubscriptionGroups), new(config.RequestModes)}, ownfile.Tables()...)
}

// writeTables brings the files of config/ up to date. The member never reads them; tools and plain brokers do.
func (m *Member) writeTables() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	tables := maps.Clone(m.state.Tables)
	if p := m.policy.Load(); p != nil && p.Index > m.state.Index { // the file is newer
		delete(tables, topicsFile())
	}
	m.mu.Unlock()
	files := []string{layout.Identity}
	for _, t := range brokerTables() {
		files = append(files, t.File())
	}
	for _, name := range files {
		if tables[name] != nil && !bytes.Equal(tables[name], m.written[name]) {
			if err := safefile.WriteFile(filepath.Join(m.opts.Dir, name), tables[name], filePerm); err != nil {
				return err
			}
		}
	}
	m.written = tables
	return nil
}
