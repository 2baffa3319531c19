package rebuild

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// rewindFiles removes everything that an earlier run wrote after it last saved its progress. A power cut may have left
// any part of that.
func (b *builder) rewindFiles(ctx context.Context) error {
	for name, e := range b.progress.Files {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := rewindFile(b.to, name, e); err != nil {
			return err
		}
	}
	removed, _, err := b.removeUnsaved(".")
	if err != nil || removed+len(b.progress.Files) == 0 {
		return err
	}
	return mappedfile.SyncAll(b.to)
}

func rewindFile(to mappedfile.FS, name string, e fileExtent) (err error) {
	f, err := to.OpenFile(name, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return cannotResume("its file %s is missing", name)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	switch size, err := f.Size(); {
	case err != nil:
		return err
	case size < e.Used:
		return cannotResume("its file %s has %d bytes instead of %d", name, size, e.Size)
	}
	// Cutting the file and extending it again turns the unsaved bytes into zeros.
	if err := f.Truncate(e.Used); err != nil {
		return err
	}
	if err := f.Truncate(e.Size); err != nil {
		return err
	}
	if e.Header == nil {
		return nil
	}
	_, err = f.WriteAt(e.Header, 0)
	return err
}

// removeUnsaved removes the files that the progress does not list, and empty folders. It returns how many entries of dir
// it removed, and whether none is left.
func (b *builder) removeUnsaved(dir string) (removed int, empty bool, err error) {
	entries, err := volume.List(b.to.ReadDir, dir)
	if err != nil {
		return 0, false, err
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		_, saved := b.progress.Files[name]
		remove := !saved && name != SummaryFile && name != progressFile && name != lockFile
		if e.IsDir() {
			_, remove, err = b.removeUnsaved(name)
		}
		if err == nil && remove {
			err = b.to.Remove(name)
			removed++
		}
		if err != nil {
			return 0, false, err
		}
	}
	return removed, removed == len(entries), nil
}

// rewindState restores what rewindFiles cannot: the first offset of each queue, and the slots of the last index file.
func (b *builder) rewindState() error {
	if b.queues != nil {
		for q := range b.queues.All() {
			if err := q.SetMin(0); err != nil { // skips leading fillers
				return err
			}
		}
	}
	mark := b.progress.IndexMark
	if b.index == nil || mark == nil {
		return nil
	}
	proof, err := b.index.Prove(mark)
	if err != nil {
		return err
	}
	if proof == nil {
		return cannotResume("its file %s has changed", path.Join(derive.IndexDir, mark.File))
	}
	return b.index.TakeUp(proof)
}
