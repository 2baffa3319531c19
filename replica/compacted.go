package replica

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// adoptCompaction takes the master's sizes, which limit a message, unless the copy has compaction files.
func (c *Copy) adoptCompaction(o *rocketstore.Compaction, settings remoting.Fields) (err error) {
	fsys := c.Store.FS
	if fsys == nil {
		if fsys, err = mappedfile.OpenDir(c.Dir, &mappedfile.DirOptions{ReadOnly: true}); err == nil {
			defer func() { _ = fsys.(io.Closer).Close() }() // only read
		}
	}
	if err == nil {
		if dir, err := compactlog.Open(fsys, compactlog.Options{ReadOnly: true}); err != nil || len(dir.Queues()) > 0 {
			o.SegmentSize, o.QueueSegmentSize = 0, 0
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f := settings.Reader()
	log, units := f.OptInt64("compactionMappedFileSize", o.SegmentSize), f.OptInt64("compactionCqMappedFileSize", o.QueueSegmentSize)
	if _, err := compactlog.SizesFor(log, units); cmp.Or(err, f.Err()) == nil { // a master need not use its settings
		o.SegmentSize, o.QueueSegmentSize = log, units
	}
	return nil
}

// markPartial runs before an empty copy begins in the middle of a log. See fetchState.
func (l *link) markPartial(ctx context.Context) error {
	var table config.Topics
	if err := l.master.fetch(ctx, remoting.GetAllTopicConfig, &table, &table.Header); err != nil {
		return err
	}
	topics := compacted.In(&table)
	if len(topics) == 0 && !l.master.ours {
		return nil
	}
	return l.store.Compactor().MarkPartial(topics)
}

// addPolicies enters the new compacted topics of a snapshot before the log has caught up, so that retention can work meanwhile.
// A policy ends only with the whole snapshot, after the topic's deletion has arrived.
func (w *tableWriter) addPolicies(t *tables) error {
	service := w.store.Compactor()
	if fresh := slices.DeleteFunc(compacted.In(&t.topics), service.Has); len(fresh) > 0 {
		own := &config.Topics{Line: w.store.Dialect().Name}
		if _, err := config.Load(w.fsys, own); err != nil {
			own.Table = config.Map[string, *config.Topic]{} // the snapshot replaces it soon
		}
		service.EnterMissing(own)
		for name, topic := range t.topics.Table.All() {
			if _, listed := own.Table.Get(name); !listed || slices.Contains(fresh, name) {
				own.Table.Set(name, topic)
			}
		}
		if err := w.store.SaveTable(own); err != nil {
			return err
		}
	}
	return nil
}

// warnPartial logs once in a run that the copy may lack keys.
func (l *link) warnPartial() {
	if l.Logger == nil || l.tables.warned {
		return
	}
	l.tables.warned = true
	for _, n := range l.store.Compactor().Partial() {
		l.Logger.Warn(n.Text, "file", n.File)
	}
}
