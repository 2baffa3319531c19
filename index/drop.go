package index

import (
	"fmt"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
)

// Synced returns how many of the oldest files are certainly complete after an unclean stop; [Index.DropTail] removes the others.
// t is the checkpoint's index time in ms. The first file that ends after t, is not full or has a damaged header may be torn, and so
// may all later files. That also holds for all files after the first one that ends exactly at t, because that file's end became the
// index time ([Index.FullThrough]).
//
// Java decides by time alone. But a file that is not full was not synced for the checkpoint, a later file may have earlier
// times if the clock was set back, and a file with a successor never gets new entries.
func Synced(files []FileInfo, t int64) int {
	for i, f := range files {
		full := f.Damaged == nil && f.Header.IndexCount >= f.Entries
		// If the previous file ends at t, the checkpoint may mean that file, even if this one ends in the same millisecond.
		previousEndsAtCheckpoint := i > 0 && files[i-1].Header.EndTimestamp == t
		if !full || f.Header.EndTimestamp > t || previousEndsAtCheckpoint {
			return i
		}
	}
	return len(files)
}

// DropTail removes all files except the oldest keep files. A file with a damaged header goes in any case, with all later ones, and
// so do files of length 0. DropTail returns the paths of the removed files, newest first; the removal is durable.
//
// The index must then be rebuilt from the end offset of the last file that stayed.
func (x *Index) DropTail(keep int) ([]string, error) {
	n := -1
	return x.dropTail(func(*file) bool { n++; return n >= keep })
}

// DropFrom removes the first file whose end offset is physicalOffset or more, or whose header is damaged, and all later
// files. The log ends at physicalOffset, so these files point at records that are gone. Otherwise it works like
// [Index.DropTail].
func (x *Index) DropFrom(physicalOffset int64) ([]string, error) {
	return x.dropTail(func(f *file) bool { return f.header.EndOffset >= physicalOffset })
}

// RemoveAll removes every index file, newest first. It leaves unknown files alone. Otherwise it works like
// [Index.DropTail].
func (x *Index) RemoveAll() ([]string, error) {
	return x.dropTail(func(*file) bool { return true })
}

// dropTail removes the first file that is damaged or for which bad returns true, and all later files.
func (x *Index) dropTail(bad func(*file) bool) ([]string, error) {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.writable(); err != nil {
		return nil, err
	}
	keep := slices.IndexFunc(x.files, func(f *file) bool { return f.damaged != nil || bad(f) })
	if keep < 0 {
		keep = len(x.files)
	}
	var names []string
	for len(x.files) > keep {
		f := x.files[len(x.files)-1]
		if err := f.close(); err != nil {
			return names, x.fail(err)
		}
		x.files = x.files[:len(x.files)-1]
		if err := x.remove(f.path, &names); err != nil {
			return names, err
		}
		// Sync after each removal: if only an older removal reached the disk, it would leave a gap that nothing can fill.
		if err := x.syncDir(); err != nil {
			return names, err
		}
	}
	n := len(names)
	for ; len(x.empty) > 0; x.empty = x.empty[1:] {
		if err := x.remove(path.Join(x.dir, x.empty[0]), &names); err != nil {
			return names, err
		}
	}
	x.newest = ""
	if keep > 0 {
		x.newest = x.files[keep-1].name
	}
	if len(names) == n {
		return names, nil
	}
	return names, x.syncDir()
}

// remove deletes one file and adds its name to names. A failure is final, because the file would be found again after newer
// ones. Only an expired file that is in use can wait for the next call.
func (x *Index) remove(name string, names *[]string) error {
	if err := x.fsys.Remove(name); name == x.expired && inuse.Is(err) {
		return err
	} else if err != nil {
		return x.fail(err)
	}
	*names = append(*names, name)
	x.opts.Logger.Info("index file removed", "file", name)
	return nil
}

// syncDir makes removals durable.
func (x *Index) syncDir() error {
	if err := x.fsys.SyncDir(x.dir); err != nil {
		return x.fail(fmt.Errorf("sync directory %s: %w", x.dir, err))
	}
	return nil
}

// DeleteBefore removes the files whose records all lie below logMin, where the commit log now begins. It starts with the
// oldest file and never removes the last one. It returns the paths of the removed files; the removal is durable.
func (x *Index) DeleteBefore(logMin int64) ([]string, error) {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.writable(); err != nil {
		return nil, err
	}
	var names []string
	oldestIsDue := func() bool { return len(x.files) > 1 && x.endsBefore(0, logMin) }
	for x.expired != "" || oldestIsDue() {
		if x.expired == "" {
			if err := x.files[0].close(); err != nil {
				return names, x.fail(err)
			}
			x.expired, x.files = x.files[0].path, x.files[1:]
		}
		if err := x.remove(x.expired, &names); err != nil {
			return names, err
		}
		x.expired = ""
	}
	if len(names) == 0 {
		return nil, nil
	}
	if err := x.fsys.SyncDir(x.dir); err != nil {
		return names, x.failSyncDir(x.dir, err)
	}
	return names, nil
}

// DeletableBefore lists the files that [Index.DeleteBefore] would remove.
func (x *Index) DeletableBefore(logMin int64) []FileInfo {
	x.mu.RLock()
	defer x.mu.RUnlock()
	var infos []FileInfo
	for i, f := range x.files[:max(0, len(x.files)-1)] {
		if !x.endsBefore(i, logMin) {
			break
		}
		infos = append(infos, FileInfo{f.name, f.header, f.shape, f.damaged})
	}
	return infos
}

// endsBefore reports whether all records of a file, which is not the last one, lie below logMin. If its header is damaged,
// the begin offset of the next file counts as its end. The caller holds mu.
func (x *Index) endsBefore(i int, logMin int64) bool {
	if f := x.files[i]; f.damaged == nil {
		return f.header.EndOffset < logMin
	}
	next := x.files[i+1]
	return next.damaged == nil && next.header.BeginOffset < logMin
}
