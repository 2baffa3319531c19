package agreement

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/convert"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/repair"
)

func (x *trial) snapshotOpen() *home {
	from, to := x.inMemory(), x.newDir()
	x.with(from, x.held(from), func(s *rocketstore.Store) { check(s.Snapshot(x.ctx, to.dir)) })
	return to
}

func (x *trial) snapshotClosed() *home {
	to := &snapshot.Dir{Path: golden.TempDir(x.t)}
	must(x.dir().Snapshot(x.ctx, to, report))
	return &home{dir: to.Path}
}

func (x *trial) convert() *home {
	to := x.newDir()
	if done := must(convert.Store(x.ctx, x.dir(), to.dir, nil)); len(done.Lost) > 0 {
		failf("convert loses %q", done.Lost)
	}
	return to
}

// export writes the lines of the whole store, and imports them.
func (x *trial) export() *home {
	d := x.dir()
	var lines bytes.Buffer
	w := &transfer.Writer{Body: "stored", Warn: check, Line: func(l transfer.Line) error { return json.NewEncoder(&lines).Encode(l) }}
	e := transfer.NewExporter(d, must(d.Catalog(x.ctx, report)), w, transfer.ExportOptions{
		Timers: func(ctx context.Context, from int64) (transfer.TimerStates, error) {
			finished, err := d.FinishedTimers(ctx, from)
			return func(r *commitlog.Record) transfer.TimerState {
				if finished(r) {
					return transfer.TimerFinished
				}
				return transfer.TimerWaiting
			}, err
		},
	})
	defer e.Close()
	check(e.Begin(x.ctx))
	all := d.WithArchived(x.ctx, d.Log(x.ctx, inspect.LogRange{}, report), inspect.ArchiveOptions{}, report)
	check(pending.WalkOver(x.ctx, d, all, func(r *inspect.LogRecord) error {
		if err := e.Write(x.ctx, r); !errors.Is(err, transfer.ErrLeftOut) {
			return err
		}
		return nil
	}))

	records := must(transfer.NewSpool(x.ctx, &lines, golden.TempDir(x.t)))
	defer func() { check(records.Close()) }()
	to := x.newDir()
	var done transfer.Result
	x.with(to, x.held(to), func(s *rocketstore.Store) { done = must(transfer.Build(x.ctx, s, x.Options.SegmentSize, records)) })
	check(transfer.Finish(to.dir, done))
	return to
}

// swap replaces all derived files with rebuilt ones.
func (x *trial) swap() *home {
	d, h := x.dir(), x.onDisk()
	made, fsys := x.openDir(golden.TempDir(x.t)), x.openDir(h.dir)
	all := inspect.Derived{Queues: true, Index: !x.Options.NoIndex, States: d.HasStateTable(), Redo: d.HasStateTable(), Timers: true}
	must(d.Rebuild(x.ctx, made, inspect.RebuildOptions{Derived: all}, report))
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
