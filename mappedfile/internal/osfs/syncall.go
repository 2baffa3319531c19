package osfs

import "errors"

// SyncAll syncs the file systems of the directory and of its top-level folders, if syncfs is reliable on them.
func (d *Dir) SyncAll() error {
	if d.readOnly {
		return ReadOnlyError("sync", ".")
	}
	if !d.anchor.syncs {
		return ErrNoSyncAll
	}
	root, err := d.root.Stat(".")
	if err != nil {
		return err
	}
	synced := map[uint64]bool{device(root): true}
	if err := d.syncDevice("."); err != nil {
		return err
	}
	entries, err := d.ReadDir(".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		info, err := d.root.Stat(e.Name()) // follows links
		if err != nil || !info.IsDir() || synced[device(info)] {
			continue
		}
		synced[device(info)] = true
		if err := d.syncDevice(e.Name()); err != nil {
			return err
		}
	}
	return nil
}

// syncDevice syncs the file system of a top-level folder.
func (d *Dir) syncDevice(folder string) error {
	f, err := d.root.Open(folder)
	if err != nil {
		return err
	}
	if !honoursSyncfs(f) {
		return errors.Join(ErrNoSyncAll, f.Close())
	}
	return errors.Join(syncFileSystem(f), f.Close())
}

// OnDevice excludes the folder whose files are in other directories.
func (d *splitFS) OnDevice(dir string) bool { return !d.within(dir) && d.Dir.OnDevice(dir) }
