package broker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// logOpening logs what recovery did and what the store holds that this broker does not serve. Recovery reports a
// repair only once, so this log is the only trace of it. It returns the topics in tiered storage.
func (b *Broker) logOpening() (tiered map[string]bool) {
	log, r := b.opts.Logger, b.store.Report()
	log.Info("store opened", "dir", b.opts.Dir, "dialect", b.store.Dialect().Name, "cleanStop", !r.Unclean,
		"logStart", r.LogStart, "logEnd", r.LogEnd, "replayed", r.Dispatched)
	if r.TruncatedAt >= 0 {
		log.Warn("recovery cut the commit log", "offset", r.TruncatedAt, "bytes", r.CutBytes)
	}
	for _, w := range r.Warnings {
		log.Warn("recovery warning", "kind", w.Kind, "file", w.File, "offset", w.Offset, "text", w.Text)
	}
	for _, g := range r.Gaps {
		log.Warn("the commit log has a gap", "from", g.From, "to", g.To)
	}
	for _, l := range r.Lost {
		log.Warn("messages are lost", "topic", l.Topic, "queue", l.QueueID, "from", l.From, "to", l.To)
	}
	err := withDir(b.opts.Store.FS, b.opts.Dir, func(fsys mappedfile.FS) error {
		var uploads string
		uploads, tiered = b.logTiered(fsys)
		return b.logUnreadFiles(fsys, uploads)
	})
	if err != nil {
		log.Warn("cannot check the store for unsupported content", "err", err)
	}
	return tiered
}

// withDir calls f with fsys, or with the directory opened for reading if fsys is nil.
func withDir(fsys mappedfile.FS, dir string, f func(mappedfile.FS) error) error {
	if fsys != nil {
		return f(fsys)
	}
	fsys, err := mappedfile.OpenDir(dir, &mappedfile.DirOptions{ReadOnly: true})
	if err != nil {
		return err
	}
	return errors.Join(f(fsys), fsys.(io.Closer).Close())
}

func (b *Broker) logUnreadFiles(fsys mappedfile.FS, uploads string) error {
	var names []string
	isNamed := b.opts.namedEntries()
	for _, dir := range []string{".", layout.Config} {
		entries, err := fsys.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, e := range entries {
			if name := path.Join(dir, e.Name()); !isKnownFile(name) && name != uploads && !isNamed(name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > 0 {
		b.opts.Logger.Warn("the store has files that this broker does not read; they stay unchanged", "files", names)
	}
	return nil
}

// namedEntries returns a test of whether an entry of the store directory is, or holds, a directory of the log or a file that a
// setting names. It compares files instead of paths, which may be relative or lead through links.
func (o *Options) namedEntries() func(name string) bool {
	logDirs, _ := logdirs.List(o.Dir, o.Store.LogDirs, o.Store.ReadOnlyLogDirs) // the store is open, so it has found them
	paths := slices.Concat(logDirs, []string{
		filepath.Join(o.Dir, derive.CommitLogDir), o.ConfigFile, o.ACLFile, o.TLS.CertFile, o.TLS.KeyFile, o.TLS.TrustFile,
		o.HAProtection.SecretFile, o.HAProtection.TLSDir,
	})
	var used []fs.FileInfo
	for _, named := range slices.DeleteFunc(paths, func(p string) bool { return p == "" }) {
		resolved, _ := filepath.EvalSymlinks(named) // a missing file protects no entry
		used = slices.Concat(used, withParents(named), withParents(cmp.Or(resolved, named)))
	}
	return func(name string) bool {
		entry, err := os.Stat(filepath.Join(o.Dir, name))
		return err == nil && slices.ContainsFunc(used, func(info fs.FileInfo) bool { return os.SameFile(info, entry) })
	}
}

// withParents describes a file and all folders above it, as far as they exist.
func withParents(file string) (all []fs.FileInfo) {
	file, _ = filepath.Abs(file) // it fails only without a working directory
	for below := ""; file != below; below, file = file, filepath.Dir(file) {
		if info, err := os.Stat(file); err == nil {
			all = append(all, info)
		}
	}
	return all
}

// isKnownFile reports whether the broker uses an entry of the store directory or of config/. Backups count as known.
func isKnownFile(name string) bool {
	return layout.Of(name).Owner != layout.RocketMQ || strings.HasSuffix(name, layout.Backup)
}

// awaitStore waits for another writer to close the store, and returns the options with the rest of Store.LockWait. Opening the
// store would wait too late: the broker has read the directory by then, and the old broker may have had its ports.
func (o *Options) awaitStore(ctx context.Context) (*Options, error) {
	if o == nil || o.Store.LockWait <= 0 || o.Store.ReadOnly {
		return o, nil
	}
	d, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	w := storedir.Waiter{Dir: d.Dir, FS: d.Store.FS, Wait: d.Store.LockWait, Logger: d.Store.Logger}
	err = w.AwaitClosed(ctx)
	if err != nil {
		return nil, err
	}
	rest := *o
	rest.Store.LockWait = max(w.Wait-time.Since(began), time.Millisecond)
	return &rest, nil
}

// prepareEmpty restores the backup into a directory without a record, if it has RestoreIfEmpty.
// Opening the store would restore too late: the broker has read the access rules by then.
func (o *Options) prepareEmpty(ctx context.Context) error {
	if o == nil || o.Store.Backup == nil || o.Store.ReadOnly || len(o.Peers) > 0 {
		return nil
	}
	d := *o
	if d.ACL {
		d.ACLFile = cmp.Or(d.ACLFile, layout.AccessRules) // the backup may bring the rules
	}
	d, err := d.withDefaults()
	if err != nil {
		return err
	}
	s := &d.Store
	place := storedir.Place{Dir: d.Dir, FS: s.FS, LogDirs: s.LogDirs, ReadOnlyLogDirs: s.ReadOnlyLogDirs}
	return offsite.Start{Backup: s.Backup, Place: place, Wait: s.LockWait, Logger: d.Logger}.Fill(ctx)
}
