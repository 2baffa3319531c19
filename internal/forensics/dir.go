package forensics

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/bundlefs"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/audit"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
)

// Dir is a read-only view of a store directory. It keeps no file open between calls.
type Dir struct {
	// Store, if set, puts real paths into the advice in the text of findings and in reports. Set it before the first call.
	Store remedy.Store
	// TieredDir is the broker's tieredStoreFilePath, if that lies outside the store. Set it before the first call.
	TieredDir string

	opened *read.Dir // without Store and TieredDir; see configured
	auditHook
	jobsHook
	viewHook
	pushdownHook
}

// viewHook gives a continuous backup the files of a Dir.
type viewHook = snapshot.Hook

// pushdownHook lets storectl say which records it needs from a backup.
type pushdownHook = pushdown.Hook[find.Filter, *Dir]

// auditHook gives package repair the audit.Store of a Dir.
type auditHook = audit.Hook

// jobsHook gives the tools the jobs of a Dir.
type jobsHook = pops.Hook

// Open returns a Dir for fsys, whose root must be the store directory. It fails with [ErrNoStore] or a read error. A
// Dir needs no closing.
func Open(fsys fs.FS) (*Dir, error) {
	opened, err := read.Open(fsys)
	if err != nil {
		return nil, err
	}
	d := &Dir{opened: opened}
	d.auditHook = func(ctx context.Context) audit.Store { return check.AuditStore(ctx, d.configured()) }
	d.viewHook = func() (*snapshot.View, error) { return backup.View(d.configured()) }
	d.jobsHook = func(ctx context.Context, where pops.Where) (*pops.State, error) {
		return timers.Jobs(ctx, d.configured(), where)
	}
	d.pushdownHook = func(f find.Filter) *Dir {
		narrow := *d
		narrow.opened = find.Narrow(d.opened, &f)
		return &narrow
	}
	return d, nil
}

// configured returns the opened store with the current Store and TieredDir. It allocates, so methods that are called for each
// record, and need neither field, use opened.
func (d *Dir) configured() *read.Dir {
	c := *d.opened
	c.Store, c.TieredDir = d.Store, d.TieredDir
	return &c
}

// FS returns the store's files. Queues and settings in RocksDB appear as the files that a plain store would have.
func (d *Dir) FS() fs.FS { return d.opened.FS }

// Clean reports whether the store was stopped cleanly. If not, a broker is running on it or was killed.
func (d *Dir) Clean() bool { return d.opened.Clean() }

// Files returns the paths of the store's regular files. Most limits their number.
func (d *Dir) Files(ctx context.Context, most int) ([]string, error) {
	return d.opened.Files(ctx, most)
}

// OpenArchive returns a zip or uncompressed tar archive of size bytes as a file system for [Open]. It reads only the
// headers. Uncompressed members allow random access; compressed zip members are read from their start. If the
// archive's root is not a store, the uppermost store in it becomes the root. Several such stores are an error.
//
// It needs a few hundred bytes of memory per member.
func OpenArchive(r io.ReaderAt, size int64) (fs.FS, error) {
	return bundlefs.Open(r, size, func(root fs.FS) bool {
		_, err := read.Open(root)
		return !errors.Is(err, read.ErrNoStore)
	})
}

// WithLog returns a view of the store fsys whose commitlog folder combines the segments in dirs.
func WithLog(fsys fs.FS, dirs ...fs.FS) fs.FS { return storefs.WithLog(fsys, dirs...) }
