package repair

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Swap replaces the store's files with those that [inspect.Dir.Rebuild] wrote to made, which is only read. It
// replaces each structure that made contains: queues, index, state table, redo log, checkpoint. A partial rebuild
// replaces only its topic, queue or range. An interrupted rebuild is refused with [inspect.ErrInterrupted].
func (r *Repair) Swap(ctx context.Context, made mappedfile.FS) (*Journal, error) {
	if err := r.checkPlain(); err != nil {
		return nil, err
	}
	p := &plan{Repair: r}
	part, err := inspect.ReadRebuilt(readFS{made})
	if err != nil {
		return nil, err
	}
	if part.To > 0 || part.From > 0 {
		if err := p.patchQueues(ctx, made, part); err != nil {
			return nil, err
		}
		return r.run(ctx, "swap", nextCheck, p.steps)
	}
	trees := []string{recovery.QueueDir, recovery.IndexDir, recovery.StateTableDir, recovery.RedoLogDir}
	if part.Topic != "" {
		trees = []string{part.Tree()}
	}
	for _, tree := range trees {
		fresh, err := listFiles(made, tree)
		if err != nil {
			return nil, err
		}
		if len(fresh) == 0 {
			continue
		}
		old, err := listFiles(r.fsys, tree)
		if err != nil {
			return nil, err
		}
		for _, name := range old {
			p.steps = append(p.steps, Step{Op: Move, File: name, Why: "rebuilt"})
		}
		for _, name := range fresh {
			p.place(made, name, name, "rebuilt")
		}
	}
	if there, err := exists(made, recovery.CheckpointFile); err != nil {
		return nil, err
	} else if there {
		p.moveAside(recovery.CheckpointFile, "rebuilt")
		p.place(made, recovery.CheckpointFile, recovery.CheckpointFile, "rebuilt")
	}
	if p.err != nil {
		return nil, p.err
	}
	return r.run(ctx, "swap", nextCheck, p.steps)
}

const nextCheck = `run "storectl check DIR"`

// listFiles lists the regular files below a folder. A missing folder is empty.
func listFiles(fsys mappedfile.FS, dir string) ([]string, error) {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		switch {
		case e.IsDir():
			below, err := listFiles(fsys, name)
			if err != nil {
				return nil, err
			}
			names = append(names, below...)
		case e.Type().IsRegular() && !strings.HasPrefix(e.Name(), "."):
			names = append(names, name)
		}
	}
	return names, nil
}

// patchQueues writes the units of a rebuilt log range into the queues. It copies missing queue files whole.
func (p *plan) patchQueues(ctx context.Context, made mappedfile.FS, part inspect.RebuiltPart) error {
	dir, err := inspect.Open(readFS{made})
	if err != nil {
		return err
	}
	placed := ""
	for u, err := range dir.Queues(ctx, inspect.QueueFilter{}, func(inspect.Finding) {}) {
		if err != nil {
			return err
		}
		if u.IsFiller() || u.Batch != nil || u.PhysicalOffset < part.From || u.File == placed {
			continue
		}
		size, err := sizeOf(p.fsys, u.File)
		if err != nil {
			return err
		}
		if size < u.Offset+consumequeue.UnitSize {
			placed = u.File
			p.moveAside(u.File, "too short")
			p.place(made, u.File, u.File, "rebuilt")
			continue
		}
		p.patchUnit(u)
	}
	return errors.Join(ctx.Err(), p.err)
}

// patchUnit adds a unit to the plan. Consecutive units share a step.
func (p *plan) patchUnit(u inspect.QueueUnit) {
	if n := len(p.steps); n > 0 {
		s := &p.steps[n-1]
		if s.Op == Patch && s.File == u.File && s.Offset+s.Length == u.Offset && s.Length < fillPart {
			s.content = u.AppendTo(s.content)
			s.Length += consumequeue.UnitSize
			return
		}
	}
	p.steps = append(p.steps, Step{Op: Patch, File: u.File, Offset: u.Offset, Length: consumequeue.UnitSize, content: u.AppendTo(nil), Why: "rebuilt"})
}

// sizeOf returns the length of a file, or 0 if it is missing.
func sizeOf(fsys mappedfile.FS, name string) (size int64, err error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return f.Size()
}
