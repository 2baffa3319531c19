package consensus

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/statesync"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Values and the names of deleted topics outlive their records. So a member that has not seen the log from its first byte
// copies the catalog of another member. Snapshots leave the catalog out, because it may be far larger than they are.
const (
	// verbCatalog requests the catalog. It follows the response in the form of catalog.BaseFile, until the connection ends.
	verbCatalog = "catalog"
	// catalogWanted is an empty file that exists until the member has its copy.
	catalogWanted = layout.CatalogWanted
)

// onlyRemoves reports whether a change is empty, or only trims queues and deletes topics. A full group needs those to get room.
func onlyRemoves(c *assembly.Change) bool {
	from, removes := 0, len(c.Ends) == 0
	for _, to := range c.Ends {
		r, err := commitlog.Decode(c.Records[from:to])
		from = to
		if err == nil && string(r.Topic) == names.BatchTopic {
			continue
		}
		if err != nil || !catalog.Is(&r) {
			return false
		}
		decoded, err := catalog.Decode(&r)
		if err != nil || slices.ContainsFunc(decoded.Entries, isValue) {
			return false
		}
		removes = true
	}
	return removes
}

func isValue(e catalog.Entry) bool { return e.Kind != catalog.Trim && e.Kind != catalog.DeleteTopic }

func (m *Member) wantsCatalog() bool { return exists(filepath.Join(m.opts.Dir, catalogWanted)) }

func wantCatalog(fsys mappedfile.FS) error {
	return safefile.Replace(fsys, catalogWanted, nil, filePerm)
}

// dropDamagedCatalog removes an unreadable catalog.BaseFile of a closed store, if other members can replace it.
func (m *Member) dropDamagedCatalog(fsys mappedfile.FS) error {
	if _, err := catalog.Read(fsys, catalog.BaseFile); !m.peerRepairs.online || !errors.Is(err, mappedfile.ErrCorrupt) {
		return nil
	}
	if err := wantCatalog(fsys); err != nil {
		return err
	}
	name := filepath.Join(m.opts.Dir, catalog.BaseFile)
	return os.Rename(name, name+layout.Damaged)
}

// copyCatalog follows copyLog. It waits for another member's catalog, if this member needs one.
func (m *Member) copyCatalog(target *state) error {
	w := &wantedState{
		name: "catalog", verb: verbCatalog, file: catalogWanted, complete: m.completeCatalog, adopt: m.receiveCatalog,
		waiting: "a member with the group's values and deleted topics; if none is left, remove " + catalogWanted + " to go on with those in the log",
	}
	if m.wantsCatalog() {
		return m.syncState(target, w)
	}
	// A lost segment may have expired before the member could fetch it. All members may miss the same records, so it asks only once.
	if isStarting := m.state.Index == 0; isStarting && m.store.Load().Removals().Misses(target.Next[names.CatalogTopic][0]) {
		w.once = true
		return m.syncState(target, w)
	}
	return nil
}

func (m *Member) completeCatalog() error {
	return m.withFiles(func(fsys mappedfile.FS) error { return safefile.Remove(fsys, catalogWanted) })
}

func (m *Member) receiveCatalog(from io.Reader) error {
	table, err := statesync.ReadCatalog(from)
	if err != nil {
		return err
	}
	return m.store.Load().AdoptCatalog(table.AppendTo(nil))
}

// serveCatalog sends the catalog, or nothing if it is incomplete. The other member reports a break.
func (m *Member) serveCatalog(conn net.Conn, logStart int64) {
	store := m.store.Load()
	if _, end := store.Bounds(); end < logStart || m.wantsCatalog() {
		return
	}
	if err := statesync.SendCatalog(m.ctx, store.Removals(), compareConn{conn, callTimeout}, logStart); err != nil {
		m.opts.Logger.Warn("the catalog was not sent to another member", "err", err)
	}
}
