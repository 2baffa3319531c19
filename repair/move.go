package repair

import (
	"errors"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// moving is the suffix of a copy during a move between disks.
const moving = ".moving"

// moveAcross moves a file to another disk, where a rename is impossible. The copy gets its final name only after the
// original is removed. After a crash, endMove cleans up.
func moveAcross(fsys mappedfile.FS, from, to string) error {
	src, err := fsys.OpenFile(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	size, err := src.Size()
	if err == nil {
		err = copyBytes(fsys, src, 0, size, to+moving)
	}
	if err = errors.Join(err, src.Close()); err != nil {
		return err
	}
	if err := fsys.SyncDir(path.Dir(to)); err != nil {
		return err
	}
	if err := fsys.Remove(from); err != nil {
		return err
	}
	if err := fsys.SyncDir(path.Dir(from)); err != nil {
		return err
	}
	return endMove(fsys, from, to)
}

// endMove completes an interrupted move. If the original still exists, the copy may be partial and is removed.
// Otherwise the copy gets its final name.
func endMove(fsys mappedfile.FS, from, to string) error {
	copied, err := exists(fsys, to+moving)
	if err != nil || !copied {
		return err
	}
	original, err := exists(fsys, from)
	if err != nil {
		return err
	}
	if original {
		err = fsys.Remove(to + moving)
	} else {
		err = fsys.Rename(to+moving, to)
	}
	return errors.Join(err, fsys.SyncDir(path.Dir(to)))
}
