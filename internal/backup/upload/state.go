package upload

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/timerlog"
)

// stateCopy reads the states of a store, and uploads those that have changed.
type stateCopy struct {
	opts   *Options
	parts  parts
	warned map[string]bool

	last     *saved.State // the newest state in the bucket, or nil if the next one must be stored
	lastName pack.Name
	stored   string       // the name of the last state that is known to be stored
	author   saved.Author // of the newest state at the last listing; zero if that names none
	rewound  bool         // as in the state of lastName
	member   bool         // of a group, whose log never goes back

	// The last successful read. Before the first, expired is nil, and files has at most the kept files of the newest state.
	files    *saved.Writer
	logStart int64
	expired  *ends.Table
	deleted  *derive.Deletions
	noTiered error // why tiered storage is left out
}

// resumeState takes over the newest state of a listing, so that unchanged files are not uploaded again.
func resumeState(ctx context.Context, o *Options, l *history.Listing) (*stateCopy, error) {
	c := &stateCopy{opts: o, parts: parts{opts: o, byHash: map[pack.Hash]*part{}}, warned: map[string]bool{}}
	c.parts.adoptOrphans(l)
	if len(l.States) == 0 {
		return c, nil
	}
	object := history.Newest(l.States)
	c.lastName = object.Name
	last, err := l.State(ctx, object)
	if errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		o.Logger.Warn("the newest state of the backup cannot be read; a new one replaces it", "err", err)
		return c, nil
	} else if err != nil {
		return nil, err
	}
	c.stored, c.rewound, c.author = object.String(), last.Rewound, last.Writer
	c.parts.adopt(l.Files, last)
	if object.KeyID == o.Keys.ID() && listsAll(l, objectsOf(last)) {
		c.last = last
		c.files, _ = saved.KeptOf(last, l.Fetch(ctx)) // after a failure, the first read takes them from the store
	}
	return c, nil
}

// continueAt gives up the last state, unless that ends where the upload of the log continues.
func (c *stateCopy) continueAt(at place) {
	if spanOf(c.lastName).to != at {
		c.last = nil
	}
}

// isStored reports whether the bucket has every object that the next state may rely on.
func (c *stateCopy) isStored(l *history.Listing) bool {
	names := c.parts.stored()
	if c.stored != "" {
		names[c.stored] = true
	}
	return listsAll(l, names)
}

// listsAll reports whether a listing has some states and parts. It consumes names.
func listsAll(l *history.Listing, names map[string]bool) bool {
	for _, o := range slices.Concat(l.Files, l.States) {
		delete(names, o.String())
	}
	return len(names) == 0
}

// read reads the state. The archives are large, and the log has all that they gain. So it reads them, and the ends of expired
// queues, only when the log has lost a segment or the topics have changed.
func (c *stateCopy) read(ctx context.Context, view *snapshot.View, marker ownfile.Marker) error {
	c.parts.time = max(time.Now().UnixMilli(), c.lastName.Time+1) // states are ordered by their times
	files, start, err := c.copyFiles(ctx, view, c.files, false)
	c.member, _ = safefile.Exists(view.FS(), layout.MemberIdentity)
	expired := c.expired
	if err == nil && c.needsArchives(files, start) {
		if files, start, err = c.copyFiles(ctx, view, files, true); err == nil {
			expired, err = view.Expired(ctx, start)
		}
	}
	if err == nil {
		err = addMarker(files, marker)
	}
	if err == nil {
		err = addWheelShape(files, view.FS())
	}
	if err == nil {
		err = addEnds(files, view.FS(), expired)
	}
	if err != nil {
		return fmt.Errorf("read the state: %w", err)
	}
	c.files, c.logStart, c.expired = files, start, expired
	c.parts.keep(files.State(0, 0, 0), c.last)
	if c.deleted, err = derive.ReadDeletions(view.FS()); errors.Is(err, mappedfile.ErrCorrupt) {
		return nil // the store does without the file too
	}
	return err
}

// needsArchives reports whether this is the first read, or the log's start or the topics have changed since the last one.
func (c *stateCopy) needsArchives(files *saved.Writer, logStart int64) bool {
	return c.expired == nil || logStart != c.logStart || files.Digest(layout.Topics) != c.files.Digest(layout.Topics)
}

func (c *stateCopy) copyFiles(ctx context.Context, view *snapshot.View, earlier *saved.Writer, archives bool) (*saved.Writer, int64, error) {
	files := saved.NewWriter(earlier, func(content []byte) (string, error) { return c.parts.add(ctx, content) })
	if archives {
		c.noTiered = nil
	} else {
		files.KeepArchives()
	}
	o := view.Options
	o.LeftOut = c.warn
	if o.WithoutTiered != nil {
		o.WithoutTiered = func(err error) {
			c.noTiered = err
			c.warn("tiered storage", err.Error())
		}
	}
	start, err := snapshot.CopyState(ctx, view, files, o, archives)
	return files, start, err
}

func (c *stateCopy) warn(name, why string) {
	if !c.warned[name] {
		c.warned[name] = true
		c.opts.Logger.Warn("left out of the backup", "file", name, "reason", why)
	}
}

// addMarker adds a marker that claims nothing about queues, index or the places of the log.
func addMarker(files *saved.Writer, marker ownfile.Marker) error {
	marker.Log = nil
	if marker.Clean != nil {
		marker.Clean = &ownfile.CleanStop{LogEnd: -1, LastRecord: -1, Settled: marker.Clean.Settled}
	}
	return addFile(files, layout.Marker, func(fsys mappedfile.FS) error { return ownfile.SaveMarker(fsys, &marker) })
}

// addWheelShape records in RocketMQ's timer checkpoint how its wheel is built, so that a restore can build one that fits.
func addWheelShape(files *saved.Writer, store mappedfile.FS) error {
	c, err := timerlog.ReadCheckpoint(store)
	logs, _ := timerlog.Files(store) // without them, nothing shows the shape
	if err != nil || c.Own || len(logs) == 0 || timerindex.MayUseRocksDB(c, store) {
		return nil //nolint:nilerr // the state has the file as it is
	}
	if c.Shape, err = timerlog.ReadShape(store); err != nil {
		return err
	}
	c.Carried = true
	return files.WriteFile(layout.TimerCheckpoint, c.Append(nil))
}

// addEnds adds where the queues continue that the log does not show. It reads the store's file after the queues, because retention
// saves it before it removes one.
func addEnds(files *saved.Writer, store mappedfile.FS, expired *ends.Table) error {
	table, err := ends.Load(store) // the store does without a damaged file too
	if err != nil {
		return err
	}
	for k, next := range expired.All() {
		table.Raise(k.Topic, k.ID, next)
	}
	if len(table.All()) == 0 {
		return nil
	}
	return addFile(files, layout.Ends, table.SaveCopy)
}

// addFile adds the file of config/ that save writes, if any.
func addFile(files *saved.Writer, name string, save func(mappedfile.FS) error) error {
	fsys := memfs.New()
	if err := fsys.MkdirAll(layout.Config, 0o750); err != nil {
		return err
	}
	if err := save(fsys); err != nil {
		return err
	}
	content, err := safefile.Read(fsys, name, layout.Limit(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return files.WriteFile(name, content)
}

// store uploads the state that was read last, if its digest or its author has changed, or the log has grown. Only a state
// shows that the last pack is missing.
func (c *stateCopy) store(ctx context.Context, at place, segmentSize int64, author saved.Author) error {
	c.deleted.Limit(c.logStart, at.offset)
	if c.deleted.Inferred() { // the evidence is in the queues
		if err := addFile(c.files, layout.DeletedTopics, c.deleted.Save); err != nil {
			return err
		}
	}
	state := c.files.State(c.logStart, at.offset, segmentSize)
	state.Writer = author
	if c.last != nil && c.last.Digest == state.Digest && c.last.LogEnd == state.LogEnd && c.last.Writer.Store == author.Store {
		return nil
	}
	wentBack := at.offset < c.lastName.To
	stillBack := c.rewound && at.offset == c.lastName.To
	c.rewound = !c.member && (wentBack || stillBack)
	state.Previous, state.Rewound = c.stored, c.rewound
	content := state.Encode()
	if _, err := saved.Decode(content); err != nil {
		return fmt.Errorf("a restore would refuse this state: %w", err)
	}
	name, object, err := c.opts.Keys.SealState(at.offset, at.sum, c.parts.time, content)
	if err != nil {
		return err
	}
	if err := c.parts.flush(ctx); err != nil {
		return err
	}
	c.last, c.lastName = nil, name // a failed request may have stored it
	c.parts.keep(state)
	if err = c.opts.Bucket.Put(ctx, name.String(), object); err == nil {
		c.last, c.stored = state, name.String()
	}
	return err
}
