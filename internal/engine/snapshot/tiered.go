package snapshot

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/tiered"
)

// tieredCopy is the tiered storage of a snapshot. Its files only grow, so their sizes fix a moment.
type tieredCopy struct {
	dir   *tiered.Dir // nil without tiered storage
	root  string      // in the snapshot
	files []tiered.File
}

func (s *copier) findTiered(context.Context) (err error) {
	if s.scope == stateWithoutArchives {
		return nil
	}
	t := &s.tiered
	if t.dir, err = tiered.Open(s.from.FS(), s.Tiered); t.dir != nil {
		t.root = t.dir.RootInCopy()
		return t.measure()
	}
	if err != nil && s.WithoutTiered != nil {
		s.WithoutTiered(err)
		return nil
	}
	return err
}

func (t *tieredCopy) measure() (err error) {
	if t.dir != nil {
		t.files, err = t.dir.AllFiles()
	}
	return err
}

// copyTiered never shares a file, because RocketMQ appends to the last ones.
func (s *copier) copyTiered(ctx context.Context) error {
	t := &s.tiered
	for _, file := range t.files {
		from := path.Join(t.dir.Root(), file.Path)
		version := s.tieredVersion(from, file.Size)
		f, err := t.dir.FS().OpenFile(from, os.O_RDONLY, 0)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			s.leaveOut(t.dir.Show(from), "it expired during the snapshot")
			continue
		case err == nil:
			err = errors.Join(s.copyOrReuse(path.Join(t.root, file.Path), &File{Reader: f, Size: file.Size}, version), f.Close())
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}
