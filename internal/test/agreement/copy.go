package agreement

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func (x *trial) snapshotOpen() *home {
	from, to := x.inMemory(), x.newDir()
	x.with(from, x.held(from), func(s *rocketstore.Store) { check(s.Snapshot(x.ctx, to.dir)) })
	return to
}

func (x *trial) snapshotClosed() *home {
	to := &snapshot.Dir{Path: golden.TempDir(x.t)}
	must(backup.Run(x.ctx, x.dir(), to, report))
	return &home{dir: to.Path}
}

func (x *trial) convert() *home {
	to := x.newDir()
	if done := must(convert.Store(x.ctx, x.dir(), to.dir, nil)); len(done.Lost) > 0 {
		failf("convert loses %q", done.Lost)
	}
	return to
}

func (x *trial) export() *home { return x.exportAndImport(false) }

func (x *trial) exportState() *home { return x.exportAndImport(true) }

func (x *trial) exportAndImport(state bool) *home {
	var lines bytes.Buffer
	out := json.NewEncoder(&lines)
	warn := func(err error) {
		if _, goesBack := errors.AsType[pops.Loss](err); !goesBack || !x.Skipped {
			check(err)
		}
	}
	w := &transfer.Writer{Warn: warn, Line: func(l transfer.Line) error { return out.Encode(l) }}
	if state {
		w.State = func(l transfer.StateLine) error { return out.Encode(l) }
	}
	must(transfer.Export(x.ctx, x.dir(), w, report))
	records := must(transfer.NewSpool(x.ctx, &lines, golden.TempDir(x.t)))
	defer func() { check(records.Close()) }()
	to := &home{memory: memfs.New(), lacksSettings: !state}
	must(transfer.Import(x.ctx, "", x.held(to), records, rocketstore.OpenContext))
	return to
}

// swap replaces all derived files with rebuilt ones.
func (x *trial) swap() *home {
	d, h := x.dir(), x.onDisk()
	made, fsys := x.openDir(golden.TempDir(x.t)), x.openDir(h.dir)
	all := rebuild.Derived{Queues: true, Index: !x.Options.NoIndex, States: d.HasStateTable(), Redo: d.HasStateTable(), Timers: true}
	must(rebuild.Run(x.ctx, d, made, rebuild.Options{Derived: all}, report))
	r := must(repair.Open(fsys))
	defer func() { check(r.Close()) }()
	if _, err := r.Swap(x.ctx, made); !errors.Is(err, repair.ErrNothing) {
		check(err)
	}
	return h
}

func (x *trial) openDir(dir string) mappedfile.FS {
	fsys := must(mappedfile.OpenDir(dir, nil))
	x.t.Cleanup(func() { _ = fsys.(io.Closer).Close() }) // the tools sync what they write
	return fsys
}
