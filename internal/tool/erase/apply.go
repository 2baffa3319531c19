package erase

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Apply makes the changes durable. After an error or a crash each record is whole, and a new plan includes what is left.
func (p *Plan) Apply(ctx context.Context) error {
	if err := mappedfile.RemoveAside(p.fsys); err != nil {
		return err
	}
	if err := p.fsys.SyncDir("."); err != nil {
		return err
	}
	if err := p.tidyOutside(); err != nil {
		return err
	}
	files := p.changedFiles()
	if len(files) == 0 && !p.Resumed {
		return nil
	}
	p.journal.Messages = p.chosen.all
	if err := p.journal.save(p.fsys); err != nil {
		return err
	}
	// A killed process may have renamed or removed files. A power cut could bring their text back.
	if err := derive.SyncDirs(p.fsys, p.folders...); err != nil {
		return err
	}
	if _, err := p.shelf.Tidy(); err != nil {
		return err
	}
	if err := p.dropIndexChecksum(); err != nil {
		return err
	}
	if err := p.dropKeyHashes(); err != nil {
		return err
	}
	// The index comes first, because only a record that still has its keys leads to their entries.
	for i, f := range files {
		p.progress(files, i)
		patch := func(b []byte, to io.WriterAt) error { return p.patch(f, b, to) }
		if i < len(p.indexes) {
			patch = p.indexes[i].patch
		}
		if err := p.replace(ctx, f, patch); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return safefile.Remove(p.fsys, layout.EraseJournal)
}

// dropIndexChecksum removes the checksum of the last index file from the store's marker.
func (p *Plan) dropIndexChecksum() error {
	marker, err := ownfile.LoadMarker(p.fsys)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	hasChecksum := marker.Clean != nil && marker.Clean.Index != nil
	if !hasChecksum || len(p.indexes) == 0 {
		return nil
	}
	marker.Clean.Index = nil
	return ownfile.SaveMarker(p.fsys, marker)
}

// patch writes the blanked pieces of a file whose old content is b.
func (p *Plan) patch(f *file, b []byte, to io.WriterAt) error {
	for _, s := range f.chosen {
		fresh, err := p.blanked(s.read(b[s.at:][:s.size]))
		if err != nil {
			return err
		}
		if _, err := to.WriteAt(fresh.raw, int64(s.at)); err != nil {
			return err
		}
	}
	return nil
}

// replace renames a patched copy over a file. A kept file gets a successor with another name.
func (p *Plan) replace(ctx context.Context, f *file, patch func([]byte, io.WriterAt) error) error {
	if layout.IsKept(f.name) {
		return p.replaceKept(ctx, f)
	}
	fsys, name := p.locate(f)
	next, err := p.createSuccessor(f)
	if err != nil {
		return err
	}
	err = p.view(f, func(c contents) error {
		if err := c.copyTo(ctx, next, f.chosen); err != nil {
			return err
		}
		return patch(c.b, next)
	})
	if err == nil {
		err = next.Sync()
	}
	if err := errors.Join(err, next.Close()); err != nil {
		return errors.Join(err, fsys.Remove(next.Name()))
	}
	var old mappedfile.File
	if len(f.chosen) > 0 && inode(f.info) != 0 && !isLinked(fsys, name) {
		if h, err := fsys.OpenFile(name, os.O_RDWR, 0); err == nil { // a read-only file can still be replaced
			old = h
			defer func() { _ = h.Close() }() // scrub has synced it
		}
	}
	if err := fsys.Rename(next.Name(), name); err != nil {
		return errors.Join(err, fsys.Remove(next.Name()))
	}
	from := path.Dir(next.Name())
	if path.Base(from) == path.Base(next.Name()) { // that folder has gone with the rename
		from = path.Dir(from)
	}
	if err := derive.SyncDirs(fsys, path.Dir(name), from); err != nil {
		return err
	}
	if old == nil {
		return nil
	}
	return p.scrub(f, old)
}

func (p *Plan) createSuccessor(f *file) (mappedfile.File, error) {
	fsys, name := p.locate(f)
	if dir, ok := fsys.(interface {
		CreateSuccessor(name string) (mappedfile.File, error)
	}); ok {
		return dir.CreateSuccessor(name)
	}
	next, err := fsys.OpenFile(layout.AsidePrefix+"erase", os.O_RDWR|os.O_CREATE|os.O_EXCL, f.info.Mode().Perm())
	if err != nil {
		return nil, err
	}
	if err := next.Truncate(f.info.Size()); err != nil {
		return nil, errors.Join(err, next.Close())
	}
	return next, nil
}

// scrub repeats the changes in the replaced file, so that the blocks that it frees lack the text too.
func (p *Plan) scrub(f *file, old mappedfile.File) error {
	return p.view(f, func(c contents) error {
		for _, s := range f.chosen {
			if _, err := old.WriteAt(c.b[s.at:][:s.size], int64(s.at)); err != nil {
				return err
			}
		}
		return old.Sync()
	})
}

// copyTo copies all but the pages of zeros and the given spans.
func (c contents) copyTo(ctx context.Context, to io.WriterAt, except []span) error {
	const step = 1 << 20
	slices.SortFunc(except, func(a, b span) int { return a.at - b.at })
	at := 0
	for _, s := range append(slices.Clip(except), span{at: len(c.b)}) {
		for at < s.at && ctx.Err() == nil {
			pageEnd := func(at int) int { return min(s.at, at+mappedfile.PageSize-at%mappedfile.PageSize) }
			end := at
			for end < s.at && end-at < step && !mappedfile.AllZero(c.b[end:pageEnd(end)]) {
				end = pageEnd(end)
			}
			if end == at {
				end = c.nextData(pageEnd(at))
			} else if _, err := to.WriteAt(c.b[at:end], int64(at)); err != nil {
				return err
			}
			at = end
		}
		at = s.at + s.size
	}
	return ctx.Err()
}
