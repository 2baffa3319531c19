package repair

import (
	"bytes"
	"cmp"
	"errors"
	"path"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// vacate moves the file of a step into the journal. It does nothing if the opposite step has put another file there
// since: a Place after a Move, or the undoing of a Move after that of a Place.
func (j *Journal) vacate(fsys mappedfile.FS, s *Step, to string) error {
	for i := range j.Steps {
		other := &j.Steps[i]
		renames := other.Op == Move || other.Op == Place
		opposite := renames && other.File == s.File && other.Op != s.Op
		if !opposite {
			continue
		}
		source := cmp.Or(other.To, path.Join(j.Dir(), other.Bytes))
		pending, err := safefile.Exists(fsys, source)
		if err != nil || !pending {
			return err
		}
	}
	return rename(fsys, s.File, to)
}

// rename renames a file durably. It completes a rename that a crash has interrupted, and does nothing if the source is gone.
func rename(fsys mappedfile.FS, from, to string) error {
	if err := endMove(fsys, from, to); err != nil {
		return err
	}
	if err := endMove(fsys, to, from); err != nil {
		return err
	}
	there, err := safefile.Exists(fsys, from)
	if err != nil {
		return err
	}
	taken, err := safefile.Exists(fsys, to)
	switch {
	case err != nil:
		return err
	case taken:
		return endRename(fsys, from, to, there)
	case !there:
		return nil
	}
	if err := safefile.MakeDirs(fsys, dirPerm, path.Dir(to)); err != nil {
		return err
	}
	err = fsys.Rename(from, to)
	if errors.Is(err, syscall.EXDEV) {
		return moveAcross(fsys, from, to)
	}
	if err != nil {
		return err
	}
	// Sync the new name first, so that a crash leaves two names instead of none.
	return derive.SyncDirs(fsys, path.Dir(to), path.Dir(from))
}

// endRename completes a rename whose target exists. A power cut may have left both names, and a kill may have left the
// folders unsynced. A source with other bytes than the target is another file, and stays.
func endRename(fsys mappedfile.FS, from, to string, both bool) (err error) {
	if err := fsys.SyncDir(path.Dir(to)); err != nil {
		return err
	}
	if both {
		both, err = sameBytes(fsys, from, to)
	}
	if both {
		err = fsys.Remove(from)
	}
	if err != nil {
		return err
	}
	return derive.SyncDirs(fsys, path.Dir(from)) // the store may have removed the folder since
}

// sameBytes reports whether two files are equal.
func sameBytes(fsys mappedfile.FS, a, b string) (bool, error) {
	size, err := sizeOf(fsys, a)
	if other, otherErr := sizeOf(fsys, b); err != nil || otherErr != nil || size != other {
		return false, errors.Join(err, otherErr)
	}
	x, y := make([]byte, min(size, chunk)), make([]byte, min(size, chunk))
	for at := int64(0); at < size; at += chunk {
		if err := derive.ReadPadded(fsys, a, x, at); err != nil {
			return false, err
		}
		if err := derive.ReadPadded(fsys, b, y, at); err != nil || !bytes.Equal(x, y) {
			return false, err
		}
	}
	return true, nil
}

// moving is the suffix of a copy during a move between disks.
const moving = ".moving"

// moveAcross moves a file to another disk, where a rename is impossible. The copy gets its final name only after the
// original is removed. After a crash, endMove cleans up.
func moveAcross(fsys mappedfile.FS, from, to string) error {
	if err := copyFile(fsys, from, fsys, to+moving); err != nil {
		return err
	}
	if err := fsys.SyncDir(path.Dir(to)); err != nil {
		return err
	}
	if err := safefile.Remove(fsys, from); err != nil {
		return err
	}
	return endMove(fsys, from, to)
}

// endMove completes an interrupted move. If the original still exists, the copy may be partial and is removed.
// Otherwise the copy gets its final name.
func endMove(fsys mappedfile.FS, from, to string) error {
	copied, err := safefile.Exists(fsys, to+moving)
	if err != nil || !copied {
		return err
	}
	original, err := safefile.Exists(fsys, from)
	if err != nil {
		return err
	}
	if original {
		err = fsys.Remove(to + moving)
	} else {
		err = fsys.Rename(to+moving, to)
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(to))
}
