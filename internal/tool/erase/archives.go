package erase

import (
	"context"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// holdsKeyHashes reports whether a file serves Store.Last, even if a repair has moved it aside.
func holdsKeyHashes(name string) bool {
	if _, moved, ok := strings.Cut(name, "/aside/"); ok && areaOf(name) == inLost {
		name = moved
	}
	rest, ok := strings.CutPrefix(name, compactlog.OwnRoot+"/")
	parts := strings.Split(rest, "/")
	return ok && len(parts) > 3 && parts[2] == "keys" // after topic and queue
}

// dropKeyHashes removes the hashes of keys, which the store makes again.
func (p *Plan) dropKeyHashes() error {
	for _, name := range p.keyHashes {
		if err := safefile.Remove(p.fsys, name); err != nil {
			return err
		}
	}
	return nil
}

// listTiered adds the files of tiered storage outside the directory. Those of other brokers stay as they are.
func (p *Plan) listTiered(context.Context) (err error) {
	d, err := tiered.Open(p.fsys, tiered.Options{Dir: p.opts.Tiered})
	defer func() { _ = d.Close() }() // only read
	if err != nil && p.opts.Tiered == "" {
		p.cannotReach(tiered.MetadataFile, err.Error())
		return nil
	}
	if d == nil || d.Inside() || d.Root() == "" {
		return err
	}
	files, err := d.AllFiles()
	if err != nil {
		return err
	}
	if p.outside, err = mappedfile.OpenDir(d.Show(d.Root()), nil); err != nil {
		return err
	}
	inside := p.files
	for _, t := range files {
		f := &file{name: filepath.Join(d.Show(d.Root()), t.Path), outside: t.Path, area: inTiered, base: -1}
		if f.info, err = os.Lstat(f.name); err != nil {
			return err
		}
		_, f.raw = tiered.ParsePath(t.Path)
		switch {
		case areaOf(t.Path) != inTiered || t.Size == 0:
		case !f.info.Mode().IsRegular():
			p.cannotReach(f.name, "a symbolic link, which is not followed")
		case isLinked(p.locate(f)) || !slices.ContainsFunc(inside, func(known *file) bool { return os.SameFile(known.info, f.info) }):
			p.files = append(p.files, f)
		}
	}
	return nil
}

// tidyOutside removes what a killed run has left in tiered storage, and makes its renames durable.
func (p *Plan) tidyOutside() error {
	if p.outside == nil || !p.Resumed {
		return nil
	}
	if err := mappedfile.RemoveAside(p.outside); err != nil {
		return err
	}
	err := p.outside.SyncDir(".")
	for _, f := range p.files {
		if f.outside != "" && err == nil {
			err = p.outside.SyncDir(path.Dir(f.outside))
		}
	}
	return err
}

// locate returns the file layer that has a file, and its name there.
func (p *Plan) locate(f *file) (mappedfile.FS, string) {
	if f.outside != "" {
		return p.outside, f.outside
	}
	return p.fsys, f.name
}

// Close releases the folder of [Options.Tiered].
func (p *Plan) Close() error {
	if c, ok := p.outside.(io.Closer); ok {
		return c.Close()
	}
	return nil
}
