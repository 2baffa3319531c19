package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// KeptVersion returns the version of a kept file in a state; see [Keeper]. A number may be used again, so the name is not enough.
func KeptVersion(f kept.File) string { return fmt.Sprintf("%x %d", f.Sum, f.Size()) }

// copyKept copies the list of the kept records, and its files. The start of the log is fixed by then, and a pass commits its list
// before it deletes a segment. So the list has all that is live before that start.
//
// If a pass deletes a file before its turn, the error is errOvertaken. The next call copies only the files that have changed.
func (s *copier) copyKept(ctx context.Context) error {
	list, err := kept.ReadList(s.from.FS())
	if errors.Is(err, mappedfile.ErrCorrupt) && s.scope == everything {
		return s.copyKeptFolder(ctx)
	} else if err != nil {
		return err
	}
	if err := s.removeUnlisted(list); err != nil || list.IsEmpty() {
		return err
	}
	for _, f := range list.Files {
		if _, copied := s.kept[f.Name()]; copied {
			continue
		}
		if err := cmp.Or(s.copyKeptFile(f), ctx.Err()); err != nil {
			return err
		}
		s.kept[f.Name()] = f
	}
	content := list.Encode()
	s.kept[layout.KeptList] = kept.File{} // no list has it, so the next call removes it
	return s.copyWhole(layout.KeptList, &File{Reader: bytes.NewReader(content), Size: int64(len(content))})
}

// removeUnlisted removes the copies of earlier calls that a list does not have.
func (s *copier) removeUnlisted(list *kept.List) error {
	for name, f := range s.kept {
		if list.Has(f) {
			continue
		}
		delete(s.kept, name)
		if err := s.to.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// copyKeptFile copies a file, even if it is damaged. If it is lost, the list shows that in the copy too.
func (s *copier) copyKeptFile(f kept.File) error {
	name, version := f.Name(), KeptVersion(f)
	if s.scope == everything {
		version = s.version(name, true)
	} else if keeper, keeps := s.to.(Keeper); keeps && keeper.Reuse(name, version) {
		return nil
	}
	opened, err := s.from.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		if err = s.checkListed(f); err == nil {
			s.leaveOut(name, "the store has lost this file, and its messages with it")
		}
		return err
	} else if err != nil {
		return err
	}
	defer opened.Close()
	content := kept.Content{File: f, ReaderAt: opened.Reader}
	if _, err := content.Row(0); err != nil || opened.Size != f.Size() { // the checksum of a row also identifies its file
		if err := s.checkListed(f); err != nil {
			return err
		}
		version = "" // somebody may put the right file back
	}
	if shared, err := s.share(name); shared || err != nil {
		return err
	}
	return s.copyOrReuse(name, opened, version)
}

// checkListed returns errOvertaken if a pass has taken a file off the list.
func (s *copier) checkListed(f kept.File) error {
	now, err := kept.ReadList(s.from.FS())
	if err == nil && !now.Has(f) {
		return errOvertaken
	}
	return err
}

// copyKeptFolder copies the kept files as they are, for a repair of their list. No broker opens such a store.
func (s *copier) copyKeptFolder(ctx context.Context) error {
	if err := s.removeUnlisted(kept.NewList(0, nil, nil)); err != nil {
		return err
	}
	entries, err := s.from.List(layout.CommitLog)
	for _, e := range entries {
		if name := path.Join(layout.CommitLog, e.Name); err == nil && layout.IsKept(name) {
			s.kept[name] = kept.File{}
			err = s.copyEntry(ctx, name, e.Info, false)
		}
	}
	return err
}
