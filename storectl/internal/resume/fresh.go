package resume

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
)

// Fresh records the state of a directory before a store is created in it, so that the creation can be undone.
type Fresh struct {
	dir  string
	made []string // folders that did not exist, innermost first
	held bool     // the directory was not empty
	logs []string // log directories that did not exist
}

// FreshAt examines a directory.
func FreshAt(dir string, logDirs []string) (*Fresh, error) {
	n := &Fresh{dir: filepath.Clean(dir)}
	for _, d := range logDirs {
		if _, err := os.Stat(d); errors.Is(err, fs.ErrNotExist) {
			n.logs = append(n.logs, d)
		}
	}
	entries, err := volume.List(os.ReadDir, dir)
	if errors.Is(err, fs.ErrNotExist) {
		for at := n.dir; errors.Is(err, fs.ErrNotExist); at = filepath.Dir(at) {
			n.made = append(n.made, at)
			_, err = os.Stat(filepath.Dir(at))
		}
		return n, err
	}
	n.held = len(entries) > 0
	return n, err
}

// Undo removes the store if the directory was empty or missing before. The store must be closed.
func (n *Fresh) Undo() error {
	if n.held {
		return nil
	}
	var errs []error
	for _, name := range append(input.EmptyStoreNames(), derive.CommitLogDir, recovery.QueueDir, recovery.IndexDir, derive.TransactionDir) {
		errs = append(errs, os.RemoveAll(filepath.Join(n.dir, name)))
	}
	for _, dir := range n.logs {
		errs = append(errs, os.RemoveAll(dir))
	}
	return errors.Join(append(errs, n.removeFolders())...)
}

// removeFolders removes the folders that did not exist before. They must be empty.
func (n *Fresh) removeFolders() error {
	var errs []error
	for _, dir := range n.made {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// MakeStoreDir durably creates a missing directory for the account of another store. Without an account it leaves that
// to the opening.
func MakeStoreDir(account volume.Owner, dir string) error {
	if account == (volume.Owner{}) {
		return nil
	}
	if err := account.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Dir(filepath.Clean(dir)))
}
