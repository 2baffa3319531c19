package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Dir is the offsite.Store for a directory that is stopped, or that another process writes. It changes nothing there.
type Dir struct {
	Files     fs.FS
	Path      string // may be empty
	TieredDir string

	dir    *read.Dir // of the current round, as view is
	view   *snapshot.View
	shown  ownfile.Marker // see identify
	rested time.Time      // until then, shown will do
	first  *int64         // the first result of End; only before it can zeros lie between records
}

// OpenDir finds the log of a store, in logDirs or else where its marker says.
func OpenDir(path string, logDirs []string, tieredDir string) (*Dir, error) {
	logs, err := logdirs.List(path, logDirs, nil)
	if err != nil {
		return nil, err
	}
	d := &Dir{Files: storefs.WithLogDirs(mappedfile.ReadFS(path, layout.Queues), logs), Path: path, TieredDir: tieredDir}
	if _, err := read.Open(d.Files); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return d, nil
}

// Cuts implements offsite.Store. Only the bytes show that another process has cut the log.
func (d *Dir) Cuts() int { return 0 }

// Leads implements offsite.Store.
func (d *Dir) Leads() bool { return true }

// Home implements offsite.Store.
func (d *Dir) Home() offsite.Home {
	recorded, _ := offsite.Recorded(mappedfile.IOFS(d.Files)) // only a warning depends on it
	return offsite.Home{Dir: d.Path, Recorded: recorded}
}

// Identity implements offsite.Store.
func (d *Dir) Identity() (offsite.Identity, error) {
	return offsite.LoadIdentity(mappedfile.IOFS(d.Files))
}

// SaveIdentity implements offsite.Store. The uploader remembers the change only for its run.
func (d *Dir) SaveIdentity(offsite.Identity) error { return nil }

// Look implements offsite.Store.
func (d *Dir) Look(ctx context.Context) (_ *snapshot.View, _ ownfile.Marker, err error) {
	if d.dir, err = read.Open(d.Files); err == nil {
		d.dir.TieredDir = d.TieredDir
		d.view, err = backup.View(d.dir)
	}
	if err == nil {
		err = d.checkSupported(ctx)
	}
	if err != nil {
		return nil, ownfile.Marker{}, err
	}
	marker, err := derive.LoadMarker(d.view.FS())
	if began := time.Now(); err == nil && !began.Before(d.rested) {
		if err = d.identify(*marker); err == nil && time.Since(began) > time.Second {
			d.rested = began.Add(20 * time.Since(began))
		}
	}
	if err != nil {
		return nil, ownfile.Marker{}, err
	}
	d.shown.FormatVersion, d.shown.HasCatalog, d.shown.Clean = marker.FormatVersion, marker.HasCatalog, marker.Clean
	return d.view, d.shown, nil
}

func (d *Dir) checkSupported(ctx context.Context) error {
	id, err := derive.IdentifyModes(d.view.FS())
	if err != nil {
		return err
	}
	instead := remedy.Run("snapshot", "--to", "NEW")
	switch importing, _ := safefile.Exists(d.view.FS(), layout.Import); {
	case id.DLedger != "":
		return remedy.Errorf("%s: %w: a backup cannot hold a DLedger log; use %v", id.DLedger, errors.ErrUnsupported, instead)
	case id.BatchQueues:
		return remedy.Errorf("%s: %w: a restore cannot rebuild batch queues; use %v", layout.BatchQueues, errors.ErrUnsupported, instead)
	case importing:
		return derive.ErrImportUnfinished
	}
	if segments, err := d.view.Log(); err != nil || len(segments) > 0 {
		return err
	}
	if f, missing := d.dir.MissingLog(ctx); missing {
		return fmt.Errorf("%s: %w: %s", layout.CommitLog, fs.ErrNotExist, f.Text)
	}
	return nil
}

// identify completes a marker with what only the derived files show: the dialect, the file sizes and the delay levels.
func (d *Dir) identify(marker ownfile.Marker) error {
	id, err := derive.Identify(d.view.FS())
	if err != nil {
		return err
	}
	deriver, release, err := d.dir.Deriver("", finding.Ignore)
	if err != nil {
		return err
	}
	defer release()
	if stateTable, _ := derive.ShownEngine(id, &marker); stateTable {
		marker.TransactionEngine = derive.StateTableEngine
	}
	marker.Dialect, marker.Since55, marker.DelayLevels = deriver.Dialect.Name, deriver.Dialect.IndexesTags, deriver.Levels.String()
	marker.SegmentSize = cmp.Or(id.CommitLog.Or(marker.SegmentSize), derive.DefaultLogSize)
	d.shown = derive.Sized(id, marker)
	return nil
}
