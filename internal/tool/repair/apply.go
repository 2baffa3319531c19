package repair

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// chunk is how many bytes are copied at a time.
const chunk = 1 << 20

// begin durably writes the journal and the data of its steps. From then on the repair can be finished or undone
// after any crash.
func (j *Journal) begin(ctx context.Context, fsys mappedfile.FS) error {
	if err := j.stageAll(ctx, fsys); err != nil {
		return j.discard(fsys, err)
	}
	err := j.save(fsys, Begun)
	if err == nil {
		return nil
	}
	saved, unknown := safefile.Exists(fsys, path.Join(j.Dir(), derive.JournalFile))
	if saved || unknown != nil { // only the sync may have failed, and the journal needs its data
		return err
	}
	return j.discard(fsys, err)
}

// stageAll durably writes the data of the steps into the journal's folder.
func (j *Journal) stageAll(ctx context.Context, fsys mappedfile.FS) error {
	if err := fsys.MkdirAll(j.Dir(), dirPerm); err != nil {
		return err
	}
	for i := range j.Steps {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := j.stage(fsys, i); err != nil {
			return fmt.Errorf("%s: %w", j.Steps[i].File, err)
		}
	}
	// The folder must be durable before the journal in it.
	return errors.Join(fsys.SyncDir(j.Dir()), fsys.SyncDir(path.Dir(j.Dir())), fsys.SyncDir("."))
}

// discard removes the folder of a repair that failed before its first step, and returns the cause. A leftover only
// costs space.
func (j *Journal) discard(fsys mappedfile.FS, cause error) error {
	_ = safefile.RemoveAll(fsys, j.Dir())
	return fmt.Errorf("%w; nothing was changed", cause)
}

// stage writes what step i needs into the journal's folder.
func (j *Journal) stage(fsys mappedfile.FS, i int) error {
	s := &j.Steps[i]
	saved, fresh := "old."+strconv.Itoa(i), "new."+strconv.Itoa(i)
	switch s.Op {
	case Move:
		s.To = path.Join(j.Dir(), derive.AsideDir, s.File)
	case Patch:
		s.Saved = saved
		if err := copyRange(fsys, s.File, s.Offset, s.Length, fsys, path.Join(j.Dir(), saved)); err != nil {
			return err
		}
		if s.content != nil {
			s.Bytes = fresh
			return writeFile(fsys, path.Join(j.Dir(), fresh), safefile.ModeOfCopy(fsys, s.File), s.content)
		}
	case Place:
		s.Bytes = fresh
		if s.prepared != "" {
			return fsys.Rename(s.prepared, path.Join(j.Dir(), fresh))
		}
		if s.source == nil {
			return writeFile(fsys, path.Join(j.Dir(), fresh), filePerm, s.content)
		}
		return copyFile(s.source, s.sourceFile, fsys, path.Join(j.Dir(), fresh))
	case Resize:
	}
	return nil
}

// writeFile creates a file with the given content.
func writeFile(fsys mappedfile.FS, name string, perm fs.FileMode, b []byte) error {
	size := int64(len(b))
	return create(fsys, name, perm, size, io.NewSectionReader(bytes.NewReader(b), 0, size))
}

// copyFile copies a whole file of source, which may be another directory than fsys.
func copyFile(source mappedfile.FS, name string, fsys mappedfile.FS, to string) error {
	size, err := safefile.Size(source, name)
	if err != nil {
		return err
	}
	return copyRange(source, name, 0, size, fsys, to)
}

// copyRange copies a range of a file of source. Bytes past the end of the file, which an earlier step pads, count as zeros.
func copyRange(source mappedfile.FS, name string, off, n int64, fsys mappedfile.FS, to string) (err error) {
	src, err := source.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	size, err := src.Size()
	if err != nil {
		return err
	}
	present := min(n, max(size-off, 0))
	return create(fsys, to, safefile.ModeOfCopy(source, name), n, io.NewSectionReader(src, off, present))
}

// create writes and syncs a new file of size bytes that begins with src. Zeros become holes where the file system supports
// them. The caller syncs the folder.
func create(fsys mappedfile.FS, name string, perm fs.FileMode, size int64, src *io.SectionReader) error {
	return editFile(fsys, name, os.O_CREATE|os.O_TRUNC, perm, func(dst mappedfile.File) error {
		if err := dst.Truncate(size); err != nil {
			return err
		}
		copied, err := sparse.Copy(dst, src)
		if copied.Length < src.Size() {
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		return err
	})
}

// editFile opens a file for writing, with further flags. It lets edit change the file, and syncs it.
func editFile(fsys mappedfile.FS, name string, flag int, perm fs.FileMode, edit func(mappedfile.File) error) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|flag, perm)
	if err != nil {
		return err
	}
	err = edit(f)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// applyAll applies all steps, including those that ran before a crash.
func (j *Journal) applyAll(fsys mappedfile.FS) error {
	for i := range j.Steps {
		s := &j.Steps[i]
		if err := j.applyStep(fsys, s); err != nil {
			return fmt.Errorf("step %d, %s %s: %w", i, s.Op, s.File, err)
		}
	}
	var err error
	if j.After, err = fingerprint(fsys, isUnsynced); err != nil {
		return err
	}
	return j.save(fsys, Done)
}

func (j *Journal) applyStep(fsys mappedfile.FS, s *Step) error {
	switch s.Op {
	case Move:
		return j.vacate(fsys, s, s.To)
	case Place:
		return rename(fsys, path.Join(j.Dir(), s.Bytes), s.File)
	case Patch:
		from := ""
		if s.Bytes != "" {
			from = path.Join(j.Dir(), s.Bytes)
		}
		return overwrite(fsys, s, from)
	case Resize:
		return resize(fsys, s.File, s.NewSize)
	}
	return nil
}

// undo undoes all steps, the last one first. With force, it skips changes inside files that the store has deleted since.
func (j *Journal) undo(fsys mappedfile.FS, force bool) error {
	if err := j.save(fsys, Undoing); err != nil {
		return err
	}
	for i := len(j.Steps) - 1; i >= 0; i-- {
		s := &j.Steps[i]
		editsFile := s.Op == Patch || s.Op == Resize
		if force && editsFile {
			if there, err := safefile.Exists(fsys, s.File); err == nil && !there {
				continue
			}
		}
		if err := j.revertStep(fsys, s); err != nil {
			return fmt.Errorf("undo of step %d, %s %s: %w", i, s.Op, s.File, err)
		}
	}
	for _, dir := range slices.Backward(j.NewFolders) {
		if _, err := fsys.ReadDir(dir); err == nil {
			_ = fsys.Remove(dir) // it stays if the store has put a file there since
		}
	}
	return j.save(fsys, Undone)
}

func (j *Journal) revertStep(fsys mappedfile.FS, s *Step) error {
	switch s.Op {
	case Move:
		return rename(fsys, s.To, s.File)
	case Place:
		return j.vacate(fsys, s, path.Join(j.Dir(), s.Bytes))
	case Patch:
		return overwrite(fsys, s, path.Join(j.Dir(), s.Saved))
	case Resize:
		return resize(fsys, s.File, s.Size)
	}
	return nil
}

// overwrite fills the step's range with the content of the file from, or with zeros if from is "".
func overwrite(fsys mappedfile.FS, s *Step, from string) error {
	var src io.ReaderAt
	if from != "" {
		f, err := fsys.OpenFile(from, os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }() // it was only read
		src = f
	}
	b := make([]byte, min(s.Length, chunk))
	return editFile(fsys, s.File, 0, 0, func(dst mappedfile.File) error {
		for at := int64(0); at < s.Length; at += chunk {
			part := b[:min(chunk, s.Length-at)]
			if src != nil {
				if got, err := src.ReadAt(part, at); got < len(part) {
					return errors.Join(io.ErrUnexpectedEOF, err)
				}
			}
			if _, err := dst.WriteAt(part, s.Offset+at); err != nil {
				return err
			}
		}
		return nil
	})
}

func resize(fsys mappedfile.FS, name string, size int64) error {
	return editFile(fsys, name, 0, 0, func(f mappedfile.File) error { return f.Truncate(size) })
}
