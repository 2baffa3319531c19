package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/dledger"
	"github.com/rocketstore/rocketstore/internal/rocksdb"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// The kinds of findings about the rarer broker modes.
const (
	// BrokerMode means that a part of the store is in another form or place than usual, and was read from there.
	BrokerMode Kind = "broker mode"
	// Uncommitted means that DLedger entries follow the last one that is known to be committed.
	Uncommitted Kind = "uncommitted entries"
)

// The RocksDB databases in the root of a store, apart from the queues.
const (
	popStateDir     = "kvStore"
	messageStateDir = "rocksdbstore" // 5.5.0 always creates it
)

// Layout describes how a store differs from a plain one. Paths are relative to the store directory.
type Layout struct {
	// DLedger is the folder of the DLedger member, or "".
	DLedger string
	// Uncommitted counts the DLedger entries after the last one that is known to be committed. They start at the physical
	// offset CommittedEnd, which is 0 if no entry is known to be committed.
	Uncommitted, CommittedEnd int64
	// LogFolders are further folders with segments of the commit log, such as commitlog2.
	LogFolders []string
	// RocksDBQueues is true if the queues are read from RocksDB.
	RocksDBQueues bool
	// Databases lists the RocksDB databases.
	Databases []Recognised
}

// Layout returns the store's layout. After an error, the result holds what could be determined.
func (d *Dir) Layout() (Layout, error) {
	l := Layout{LogFolders: d.logFolders, RocksDBQueues: d.queuesInRocksDB()}
	for _, db := range []Recognised{
		{"queues in RocksDB", queueDir},
		{"topics in RocksDB", topicsDatabase},
		{"subscription groups in RocksDB", groupsDatabase},
		{"consumer offsets in RocksDB", offsetsDatabase},
		{"settings in RocksDB", settingsDatabase},
		{"POP state in RocksDB", popStateDir},
		{"timers and transactions in RocksDB", messageStateDir},
	} {
		if d.stored().hasDatabase(db.Path) {
			l.Databases = append(l.Databases, db)
		}
	}
	ledger, err := d.ledger()
	if ledger != nil {
		l.DLedger, l.CommittedEnd = ledger.dir, ledger.CommittedEnd
		l.Uncommitted = max(ledger.Last().Index-ledger.CommittedIndex, 0)
	}
	return l, err
}

// parts lists the unusual parts of the store.
func (l *Layout) parts() []Recognised {
	var parts []Recognised
	if l.DLedger != "" {
		parts = append(parts, Recognised{"DLedger log", l.DLedger})
	}
	for _, name := range l.LogFolders {
		parts = append(parts, Recognised{"a further folder of the commit log; to write, name all folders with --commitlog", name})
	}
	return append(parts, l.Databases...)
}

// FS returns the store's files. Queues and settings in RocksDB appear as the files that a plain store would have.
func (d *Dir) FS() fs.FS { return d.fsys }

// stored returns the directory with only the files that are really there.
func (d *Dir) stored() *Dir {
	if view, ok := d.fsys.(*plainView); ok {
		return d.withFS(view.FS)
	}
	return d
}

func (d *Dir) withFS(fsys fs.FS) *Dir {
	other := *d
	other.fsys = fsys
	return &other
}

// hasDatabase reports whether a folder holds a RocksDB database, without listing the folder.
func (d *Dir) hasDatabase(dir string) bool {
	return slices.ContainsFunc([]string{"CURRENT", "IDENTITY"}, func(name string) bool {
		info, err := fs.Stat(d.fsys, path.Join(dir, name))
		return err == nil && !info.IsDir()
	})
}

func (d *Dir) openDatabase(dir string) (*rocksdb.DB, error) {
	return rocksdb.Open(d.stored().mapped(), dir)
}

// knownInRoot reports whether a top-level name belongs to the store.
func (d *Dir) knownInRoot(name string) bool {
	_, known := rootNames()[name]
	return known || timerlog.IsTemporary(name) || strings.HasPrefix(name, dledger.FolderPrefix) || slices.Contains(d.logFolders, name) || d.holdsTiered(name)
}

// checkModes verifies the files that only the rarer modes have.
func (d *Dir) checkModes(ctx context.Context, report func(Finding)) error {
	layout, err := d.Layout()
	for _, part := range layout.parts() {
		if part.Path != messageStateDir {
			report(Finding{Kind: BrokerMode, Severity: Info, File: part.Path, Text: part.What})
		}
	}
	errs := []error{err, d.checkLedger(ctx, &layout, report), d.checkEpochs(report)}
	for _, part := range layout.Databases {
		db, err := d.openDatabase(part.Path)
		if err == nil && ctx.Err() == nil {
			_, err = db.Count()
		}
		if f, ok := corruption(err, BadFile); ok {
			report(f)
		} else {
			errs = append(errs, err)
		}
	}
	if layout.RocksDBQueues && !d.Clean() {
		report(Finding{
			Kind: BrokerMode, Severity: Info, File: queueDir,
			Text: "units that RocksDB had not flushed are derived from the log, as a starting broker does",
		})
	}
	return errors.Join(errs...)
}

func (d *Dir) checkLedger(ctx context.Context, layout *Layout, report func(Finding)) error {
	ledger, _ := d.ledger() // Layout has returned the error
	if ledger == nil {
		return nil
	}
	if layout.Uncommitted > 0 {
		report(Finding{
			Kind: Uncommitted, Severity: Info, File: ledger.dir, From: layout.CommittedEnd, To: ledger.Last().End(),
			Text: fmt.Sprintf("the DLedger log has %s after the saved committed index %d",
				countText(layout.Uncommitted, "entry", "entries"), ledger.CommittedIndex),
		})
	}
	severity := Error
	if !d.Clean() {
		severity = Warning // after a crash, DLedger rewrites the end of its index
	}
	return ledger.Verify(ctx, func(damage *mappedfile.CorruptError) {
		f, _ := corruption(damage, BadFile)
		if path.Dir(f.File) != ledger.data {
			f.Severity = severity
		}
		report(f)
	})
}
