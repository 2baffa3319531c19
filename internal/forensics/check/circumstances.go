package check

import (
	"context"
	"io/fs"
	"path"
	"sync"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// withCircumstances returns a function that adds the circumstances to each finding and calls yield.
func withCircumstances(ctx context.Context, d *read.Dir, yield func(finding.Finding, error) bool) func(finding.Finding, error) bool {
	store := finding.Circumstances{Killed: !d.Clean(), Member: d.Exists(layout.MemberIdentity)}
	if id, err := derive.IdentifyModes(d.Stored().Mapped()); err == nil { // the check reports what cannot be read
		store.DLedgerOrRocksDB, store.RocksDBConfig, store.BatchQueues = id.DLedger != "" || id.RocksDB, id.RocksDBConfig != "", id.BatchQueues
	}
	lastGood := sync.OnceValue(func() int64 { return d.LastGoodRecord(ctx) })
	segments := sync.OnceValue(func() []derive.Segment {
		segs, _ := d.LogSegments(finding.Ignore) // the check reports what cannot be read
		return segs
	})
	misnamed := sync.OnceValue(func() map[string]remedy.Remedy { return d.MisnamedSegments(segments()) })
	return func(f finding.Finding, err error) bool {
		if err == nil {
			c := store
			c.AtLogEnd = finding.IsLogDamage(f) && lastGood() <= f.From
			if (f.Kind == finding.ForeignFile || f.Kind == finding.WrongSize) && d.InLogFolder(f.File) {
				c.Segment = d.SegmentRemedy(f, segments())
			} else if f.Severity != finding.Info && d.InLogFolder(f.File) {
				c.Segment = misnamed()[f.File]
			}
			switch f.Kind {
			case finding.ForeignFile, finding.EmptySegment:
				info, err := fs.Lstat(d.FS, f.File)
				c.Movable = err == nil && info.Mode().IsRegular()
			case finding.BadFile:
				c.GoodBackup = path.Dir(f.File) == layout.Config && config.BackupReadable(d.Mapped(), f.File, ownfile.Tables()...)
			}
			f = c.AttachTo(f)
		}
		return yield(f, err)
	}
}
