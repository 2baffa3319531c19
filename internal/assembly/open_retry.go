package assembly

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// openInAttempts opens the store, and tries again after the failures that have a way out. The caller holds the lock throughout,
// so no waiting writer gets between two attempts.
func openInAttempts(ctx context.Context, next func(*attempt) *opener) (*Store, error) {
	var try attempt
	first := next(&try)
	s, err := first.openStore(ctx)
	if try.collected {
		s, err = next(&try).openStore(ctx)
	}
	if errors.Is(err, syscall.ENOSPC) && errors.Is(err, mappedfile.ErrFault) {
		// A full copy-on-write disk cannot repair the last index file in place. Rebuilding it frees its space first.
		try.ignoreIndexMark = true
		s, err = next(&try).openStore(ctx)
	}
	if errors.Is(err, syscall.ENOSPC) && !first.Mode().OnlyReads() {
		try.useReserve = true
		return next(&try).openStore(ctx)
	}
	return s, err
}

// attempt is what one try to open a store leaves for the next.
type attempt struct {
	ignoreIndexMark bool // rebuild the last index file instead of keeping what the marker proves
	useReserve      bool // give up the reserve before recovery
	collected       bool // see collectOldFailures
}

// openStore makes one attempt. After an error, the files in the directory are closed again.
func (s *opener) openStore(ctx context.Context) (*Store, error) {
	err := s.open(ctx)
	if err != nil {
		return nil, errors.Join(err, s.release())
	}
	return s.Store, nil
}

// collectOldFailures reports whether a second recovery may succeed where the first failed with cause.
//
// Linux keeps the error of a failed write until a sync has reported it, even across processes. It keeps one for each file,
// and one for the file system. So this syncs them all, and ignores the errors. The second recovery writes the pages again.
func (s *opener) collectOldFailures(ctx context.Context, cause error) bool {
	failed, _ := errors.AsType[*fs.PathError](cause)
	syncFailed := failed != nil && strings.Contains(failed.Op, "sync")
	if !syncFailed && !errors.Is(cause, syscall.EIO) {
		return false
	}
	s.opts.Logger.Warn("recovery has failed, perhaps with an error from before this opening; trying once more", "err", cause)
	_ = mappedfile.SyncAll(s.fsys)
	for dirs := []string{"."}; len(dirs) > 0 && ctx.Err() == nil; dirs = dirs[1:] {
		entries, _ := s.fsys.ReadDir(dirs[0])
		for _, e := range entries {
			name := path.Join(dirs[0], e.Name())
			if e.IsDir() {
				dirs = append(dirs, name)
			} else if e.Type().IsRegular() && name != recovery.LockFile { // closing that file would release the lock on some systems
				if f, err := s.fsys.OpenFile(name, os.O_RDONLY, 0); err == nil {
					_ = errors.Join(f.Sync(), f.Close())
				}
			}
		}
		_ = s.fsys.SyncDir(dirs[0])
	}
	return true
}
