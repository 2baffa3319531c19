package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/engine/workdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Options configure a restore. The zero value works.
type Options struct {
	// Progress receives the bytes done and the total of the phases "fetch", "check" and "replay".
	Progress func(phase string, done, total int64)
	// Store holds further options for the recovery, such as a clock.
	Store rocketstore.Options
	// Mender is nil in the library.
	Mender Mender
}

// Mender works on files that the store itself cannot open or cut. It needs forensics, so only storectl has one.
type Mender interface {
	// Cut ends the log at a physical offset. It returns what the store lacks, because the cut cannot take it back.
	Cut(ctx context.Context, fsys mappedfile.FS, at int64) (gone []string, err error)
	// WriteWheel derives RocketMQ's timer files from a damaged log.
	WriteWheel(ctx context.Context, fsys mappedfile.FS) (warnings []string, err error)
}

// Result is described by backup.Restored.
type Result struct {
	History          string
	LogStart, LogEnd int64
	Time, StateTime  time.Time
	OverdueTimers    int64
	Reused           int64
	NeedsRepair      bool
	Warnings         []string
}

// Dir restores into a new directory, which appears when it is complete and durable. It continues the work of an earlier call.
func Dir(ctx context.Context, l *history.Listing, dir string, at Point, o Options) (res *Result, err error) {
	dir = newdir.Resolve(dir)
	if _, err := os.Lstat(dir); err == nil {
		return nil, fmt.Errorf("%s: %w: a restore needs a new directory", dir, fs.ErrExist)
	}
	work, err := workdir.Open(dir+".partial", "restore")
	if err != nil {
		return nil, err
	}
	_ = os.Chmod(work.Result(), dirPerm) // some file systems have no modes
	err = newdir.In(work.Result(), func(to mappedfile.FS) (err error) {
		res, err = Into(ctx, l, to, at, o)
		return err
	})
	if err == nil {
		err = newdir.Publish(work.Result(), dir)
	}
	segments, _ := os.ReadDir(filepath.Join(work.Result(), layout.CommitLog)) // a folder that cannot be read counts as empty
	worthKeeping := len(segments) > 0 && (work.Resumed || !errors.Is(err, errLacks))
	if err != nil && worthKeeping {
		return nil, errors.Join(workdir.Resumable(err, work.Path), work.Close())
	}
	return res, errors.Join(err, work.Remove())
}

// restorer is one run of a restore.
type restorer struct {
	*plan
	Options
	to      mappedfile.FS
	fetched map[history.Pack]bool
	result  Result
}

// Into restores into a file layer that is empty, or holds the work of an earlier call. After an error, that is not a store.
func Into(ctx context.Context, l *history.Listing, to mappedfile.FS, at Point, o Options) (*Result, error) {
	r := &restorer{Options: o, to: to, fetched: map[history.Pack]bool{}}
	if r.Progress == nil {
		r.Progress = func(string, int64, int64) {}
	}
	h, err := choose(ctx, l, at)
	if err != nil {
		return nil, err
	}
	if err := r.clear(); err != nil {
		return nil, err
	}
	h.Fetched = func(p history.Pack, log []byte) error { // also for the plan, so that no pack is fetched twice
		r.fetched[p] = true
		return r.writeLog(log, p.From, l.SegmentSize())
	}
	if r.plan, err = newPlan(ctx, h, at); err != nil {
		return nil, err
	}
	if err := r.fetchAll(ctx, max(r.end, r.state.LogEnd)); err != nil {
		return nil, explain(ctx, h, err)
	}
	h.Fetched = nil
	l.Release()
	if err := r.complete(ctx); err != nil {
		return nil, err
	}
	if err := r.saveIdentity(l); err != nil {
		return nil, err
	}
	r.result.History, r.result.Warnings = h.ID, r.warnings
	if r.stateTime > 0 {
		r.result.StateTime = time.UnixMilli(r.stateTime)
	}
	return &r.result, newdir.Finish(to, ".", func() error { return nil })
}

// saveIdentity makes the store a new one. It may continue the backup only while no other store has uploaded since.
func (r *restorer) saveIdentity(l *history.Listing) error {
	id := offsite.NewIdentity()
	id.RestoredAt = max(1, history.Newest(l.States).Time)
	if err := r.to.MkdirAll(layout.Config, dirPerm); err != nil {
		return err
	}
	return id.Save(r.to)
}
