package transfer

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Opener opens a store. [rocketstore.OpenContext] is one.
type Opener func(ctx context.Context, dir string, o *rocketstore.Options) (*rocketstore.Store, error)

// Import makes a complete, closed store of an export, in dir or in o.FS. It continues what an interrupted call has left there.
// It changes o: the options that are not set become those of the export's state, if it has one.
func Import(ctx context.Context, dir string, o *rocketstore.Options, records *Spool, open Opener) (Result, error) {
	o.HoldDelayed = true
	o.Sync = rocketstore.SyncInterval // Close syncs, and nothing counts as imported before that
	records.state.configure(o)
	store, err := open(ctx, dir, o)
	if err != nil {
		return Result{}, err
	}
	f := finisher{state: &records.state, line: store.Dialect().Name, offsetsFile: o.ConsumerOffsetsFile}
	_, f.hasHalves = records.first[names.Queue{Topic: names.HalfTopic}]
	f.done, err = Build(ctx, store, (*assembly.Store)(store).Log().SegmentSize(), records)
	if err == nil && f.hasHalves {
		err = readTransactions(ctx, store)
	}
	if err = errors.Join(err, store.Close(context.WithoutCancel(ctx))); err != nil {
		return f.done, err
	}
	if o.FS != nil {
		return f.done, f.finish(o.FS)
	}
	return f.done, newdir.In(dir, f.finish)
}

// readTransactions makes the store save its progress in the half topic. Without that, RocketMQ asks again about each older copy.
func readTransactions(ctx context.Context, store *rocketstore.Store) error {
	for _, err := range store.OpenTransactions(ctx) {
		return err
	}
	return nil
}

// finisher completes the files of the closed store. The services of an open one would save their own progress over the offsets.
type finisher struct {
	state             *sourceState
	done              Result
	line, offsetsFile string
	hasHalves         bool
}

const fileMode = 0o640

func (f *finisher) finish(fsys mappedfile.FS) error {
	for _, name := range slices.Sorted(maps.Keys(f.state.files)) {
		if err := safefile.Replace(fsys, name, []byte(f.state.files[name]), fileMode); err != nil {
			return err
		}
	}
	if err := f.saveOffsets(fsys); err != nil {
		return err
	}
	// Whether there is an older copy of the offsets depends on where the import was interrupted.
	if err := fsys.Remove(config.ConsumerOffsetsFile + layout.Backup); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := f.saveDelays(fsys); err != nil {
		return err
	}
	if err := f.askForReview(fsys); err != nil {
		return err
	}
	return clampCheckpoint(fsys, f.done.Latest)
}

func (f *finisher) saveOffsets(fsys mappedfile.FS) error {
	if f.state.offsets.Table.Len() == 0 {
		return nil
	}
	offsets := &config.ConsumerOffsets{Line: f.line, Prefer: f.offsetsFile}
	if _, err := config.Load(fsys, offsets); err != nil {
		return err
	}
	for key, queues := range f.state.offsets.Table.All() {
		offsets.Table.Set(key, queues)
	}
	return config.Save(fsys, offsets)
}

func (f *finisher) saveDelays(fsys mappedfile.FS) error {
	if len(f.done.deliveredTo) == 0 {
		return nil
	}
	delays := &config.DelayOffsets{Line: f.line}
	for _, id := range slices.Sorted(maps.Keys(f.done.deliveredTo)) {
		delays.Table.Set(id+1, f.done.deliveredTo[id])
	}
	if err := config.Save(fsys, delays); err != nil {
		return err
	}
	marker, err := ownfile.LoadMarker(fsys)
	if err != nil {
		return err
	}
	marker.Delays = maps.Collect(delays.Table.All()) // the input may lack the delivered copies
	return ownfile.SaveMarker(fsys, marker)
}

// askForReview makes the first opening look for commits without op messages, which a crash of the source may have left.
func (f *finisher) askForReview(fsys mappedfile.FS) error {
	if !f.hasHalves {
		return nil
	}
	marker, err := ownfile.LoadMarker(fsys)
	if err != nil || marker.Clean == nil {
		return err
	}
	marker.Clean.Settled = new(int64(0))
	return ownfile.SaveMarker(fsys, marker)
}

// clampCheckpoint limits the checkpoint's times to the latest store time. Imported records were stored in the past, and
// a later checkpoint would make recovery start too late.
func clampCheckpoint(fsys mappedfile.FS, latest int64) error {
	c, damaged, err := recovery.ReadCheckpoint(fsys)
	if err = errors.Join(err, damaged); err != nil {
		return err
	}
	c.Physic, c.Logics, c.Index = min(c.Physic, latest), min(c.Logics, latest), min(c.Index, latest)
	return recovery.WriteCheckpoint(fsys, c, fileMode)
}
