package convert

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/timerlog"
)

// copyState handles everything in the source's root apart from log, queues, index and settings.
func (c *conversion) copyState(ctx context.Context) error {
	waiting, err := timers.ReadWaiting(ctx, c.source)
	if err != nil {
		c.lostf("the state of timers and POP consumers could not be read: %v", err)
		waiting = &timers.Waiting{}
	}
	c.reportWaiting(waiting)
	entries, err := fs.ReadDir(c.source.FS, ".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !c.shouldCopy(e.Name()) {
			continue
		}
		if err := c.copyTree(ctx, e.Name()); err != nil {
			return err
		}
	}
	inRocksDB := slices.ContainsFunc(c.layout.Databases, func(db read.Recognised) bool {
		return db.Path == recovery.QueueDir || db.Path == layout.QueueDatabase || path.Dir(db.Path) == layout.Config
	})
	if c.layout.DLedger != "" || len(c.layout.LogFolders) > 0 || inRocksDB {
		c.notef("start the broker without its settings for DLedger, RocksDB or several log directories")
	}
	return nil
}

func (c *conversion) reportWaiting(w *timers.Waiting) {
	report := c.notef
	if c.leaves5() { // the source's RocketMQ delivered them
		report = c.lostf
	}
	if w.Timers > 0 {
		report("messages that wait in the timer: %d; rocketstore and RocketMQ 5 deliver them, RocketMQ 4.9 never does", w.Timers)
	}
	if w.BehindKeys > 0 {
		report("messages that wait behind a key of a work queue: %d; RocketMQ 4.9 never delivers them, and 5.x does so without order", w.BehindKeys)
	}
	if len(w.Popped) > 0 {
		report("messages that POP consumers have not acknowledged: %d; RocketMQ 4.9 never delivers them again, but 5.x does", len(w.Popped))
	}
	if w.TimersInRocksDB && c.targetIs5() {
		c.notef("the timers have moved from rocksdbstore to the wheel: start the broker without timerRocksDBEnable")
	}
}

// shouldCopy reports whether a top-level name is copied as it is. It lists what is left out, where that matters.
func (c *conversion) shouldCopy(name string) bool {
	f := layout.Of(name)
	if f.Is(layout.Member) && f.Owner == layout.RocketMQ {
		c.notef("%s is left out: the result is for a broker without enableControllerMode", name)
		return false
	}
	if f.Is(layout.Transient) || f.Is(layout.Cache) {
		return false
	}
	switch name {
	case layout.CommitLog, layout.Queues, layout.Extensions, layout.Index, layout.Config, layout.Checkpoint, c.layout.DLedger,
		layout.QueueDatabase, layout.PopDatabase, layout.MessageDatabase, layout.Transactions:
		// Other steps write what these hold.
	case layout.Abort, layout.AbortBackup, layout.LostAndFound, layout.OwnLostAndFound:
	case timerlog.WheelFile, timerlog.Dir:
		return c.targetIs5() && !c.hasTimers()
	case compactlog.Root, tiered.IndexDir:
		return true
	case derive.BatchQueueDir:
		if c.targetIs5() && !c.report.Moved {
			return true
		}
		if c.holdsData(name) {
			c.lostf("%s: these files need 5.x and unchanged physical offsets", name)
		}
	default:
		if slices.Contains(c.layout.LogFolders, name) || strings.HasPrefix(c.tieredRoot, name+"/") {
			break
		}
		switch {
		case !f.Known():
			c.reportUnknown(name, "left out")
		case !c.holdsData(name):
			c.notef("%s is left out: it is not part of a plain store", name)
		default:
			c.lostf("%s is left out: it is not part of a plain store", name)
		}
	}
	return false
}

// holdsData reports whether a folder may have segments or a database at any depth.
func (c *conversion) holdsData(dir string) (found bool) {
	err := fs.WalkDir(c.source.FS, dir, func(name string, _ fs.DirEntry, err error) error {
		_, isSegment := mappedfile.ParseSegmentName(path.Base(name))
		found = found || isSegment || rocksdb.Marks(path.Base(name))
		return err
	})
	return found || err != nil
}

var errUnreadable = errors.New("cannot be read")

// copyTree copies a file, or the files under a folder.
func (c *conversion) copyTree(ctx context.Context, root string) error {
	return fs.WalkDir(c.source.FS, root, func(name string, e fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return fmt.Errorf("%s %w: %w", name, errUnreadable, err)
		case e.Type().IsRegular():
			return c.copyFile(name)
		case e.IsDir() && strings.HasPrefix(name, compactlog.Root+"/"): // an unfinished round needs its empty folders too
			return c.target.MkdirAll(name, dirMode)
		case !e.IsDir():
			c.lostf("%s is left out: it is not a regular file", name)
		}
		return nil
	})
}

// copyFile copies a file and leaves holes for zeros.
func (c *conversion) copyFile(name string) error {
	from, err := c.source.FS.Open(name)
	if err != nil {
		return fmt.Errorf("%s %w: %w", name, errUnreadable, err)
	}
	defer func() { _ = from.Close() }() // the file was only read
	return c.writeFile(name, from)
}

func (c *conversion) writeFile(name string, from io.Reader) error {
	to, err := create(c.target, name)
	if err != nil {
		return err
	}
	copied, err := sparse.Copy(to.file, from)
	if err == nil {
		err = to.file.Truncate(copied.Length)
	}
	return errors.Join(err, to.close())
}

func (c *conversion) hasTimers() bool {
	return c.queues[names.Queue{Topic: names.TimerTopic, ID: 0}] != nil
}

// writeTimers derives the timer files. The pass over the source carries its progress, also from RocksDB. If the result's log
// differs, a second pass fits the files to it.
func (c *conversion) writeTimers(ctx context.Context) error {
	if !c.hasTimers() {
		return nil
	}
	lost := func(f finding.Finding) { c.lostf("%s: %s", f.File, f.Text) }
	if _, err := timers.Rebuild(ctx, c.source, c.target, lost); err != nil {
		c.lostf("the timer's progress, so timed messages may arrive a second time: %v", err)
	} else if !c.report.Moved && !c.opts.DropUncommitted && c.added == 0 {
		return nil
	}
	result, err := read.Open(os.DirFS(c.dir))
	if err == nil {
		_, err = timers.Rebuild(ctx, result, c.target, lost)
	}
	return err
}
