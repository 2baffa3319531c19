package compactor

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// IncomingDir is laid out like a store, and takes the compaction logs of another store. It lies on the disk of the files that it
// replaces. Those stay until the copy is whole.
const IncomingDir = compactlog.Root + "/incoming"

// Empty files that show how far [Install] has come.
const (
	removingFile = IncomingDir + "/removing" // the store's own files go
	movingFile   = IncomingDir + "/moving"   // the received ones take their place
)

// Stage receives compaction logs into IncomingDir, while the store is open. It reports whether [Install] would change any file.
func (s *Service) Stage(from io.Reader) (changes bool, err error) {
	fsys := s.opts.FS
	if err = s.makeIncomingDir(); err == nil {
		err = Receive(derive.Sub(fsys, IncomingDir), from)
	}
	if err == nil {
		received, failure := fsys.ReadDir(IncomingDir)
		own, err := fsys.ReadDir(compactlog.Root)
		if err = cmp.Or(failure, err); err != nil || len(received) > 0 || len(own) > 1 {
			return true, err
		}
	}
	return false, errors.Join(err, s.Unstage())
}

// makeIncomingDir durably creates an empty IncomingDir.
func (s *Service) makeIncomingDir() error {
	if err := s.Unstage(); err != nil {
		return err
	}
	return safefile.MakeDirs(s.opts.FS, 0o750, IncomingDir)
}

// Unstage removes what [Service.Stage] has received.
func (s *Service) Unstage() error { return safefile.RemoveAll(s.opts.FS, IncomingDir) }

// Install puts the staged files in the place of a closed store's own. After a crash, opening completes that.
func Install(fsys mappedfile.FS) error {
	if err := safefile.Replace(fsys, removingFile, nil, 0o640); err != nil {
		return err
	}
	return completeInstall(fsys)
}

func completeInstall(fsys mappedfile.FS) error {
	removing, err := safefile.Exists(fsys, removingFile)
	if removing {
		err = removeOwn(fsys)
	}
	if err != nil {
		return err
	}
	if moving, err := safefile.Exists(fsys, movingFile); !moving {
		return err
	}
	for _, name := range []string{compactlog.LogRoot, compactlog.UnitRoot, compactlog.PositionFile} {
		if err := moveIn(fsys, name); err != nil {
			return err
		}
	}
	for _, name := range []string{WantedFile, partialFile, movingFile} {
		if err := safefile.Remove(fsys, name); err != nil {
			return err
		}
	}
	return safefile.RemoveAll(fsys, IncomingDir)
}

// moveIn durably moves a received file or folder to its place in the store.
func moveIn(fsys mappedfile.FS, name string) error {
	err := fsys.Rename(path.Join(IncomingDir, name), name)
	// An earlier try may have moved it. A power cut between the two syncs can leave both names.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return derive.SyncDirs(fsys, compactlog.Root, path.Join(IncomingDir, compactlog.Root))
}

// removeOwn removes the store's compaction files, and then records that the received ones may move.
func removeOwn(fsys mappedfile.FS) error {
	for _, name := range []string{beginningsFile, compactlog.PositionFile + ".bak", compactlog.PositionFile} {
		if err := safefile.Remove(fsys, name); err != nil {
			return err
		}
	}
	for _, name := range []string{compactlog.OwnRoot, compactlog.UnitRoot, compactlog.LogRoot} {
		if err := safefile.RemoveAll(fsys, name); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(compactlog.Root); err != nil {
		return err
	}
	if err := fsys.Rename(removingFile, movingFile); err != nil {
		return err
	}
	return fsys.SyncDir(IncomingDir)
}
