package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"iter"

	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/internal/forensics"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ErrNoStore means that a directory contains none of a store's files.
var ErrNoStore = read.ErrNoStore

// Dir is a read-only view of a store directory. It keeps no file open between calls, so it needs no closing. Its methods may be
// called from many goroutines.
type Dir forensics.Handle

// Options name the parts of a store that lie outside its directory. The zero value, and nil, work.
type Options struct {
	// LogDirs are the directories of the commit log, as for storectl's --commitlog. Default: those that the store has recorded.
	LogDirs []string
	// TieredDir is the broker's tieredStoreFilePath, as for storectl's --tiered.
	TieredDir string
}

// OpenDir returns the store at a path. It fails with [ErrNoStore] or a read error.
func OpenDir(path string, o *Options) (*Dir, error) {
	o = cmp.Or(o, &Options{})
	logs, err := logdirs.List(path, o.LogDirs, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	d, err := Open(storefs.WithLogDirs(mappedfile.ReadFS(path, layout.Queues), logs))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	d.opened().Store = remedy.Store{Dir: path, LogDirs: o.LogDirs, Reading: true}
	d.opened().TieredDir = o.TieredDir
	return d, nil
}

// Open is [OpenDir] for any file system whose root is a whole store, such as a zip archive.
func Open(fsys fs.FS) (*Dir, error) {
	d, err := read.Open(fsys)
	if err != nil {
		return nil, err
	}
	return (*Dir)(forensics.NewHandle(d)), nil
}

func (d *Dir) opened() *read.Dir { return (*forensics.Handle)(d).Dir() }

// Clean reports whether the store was stopped cleanly. If not, a broker is running on it or was killed.
func (d *Dir) Clean() bool { return d.opened().Clean() }

// reporter receives the findings of the readers.
type reporter = func(finding.Finding)

// list yields the items of a reader in their public form. It first reports a missing log, so that an empty list cannot pass for
// an empty store.
func list[In, Out any](ctx context.Context, d *Dir, report func(Finding), items func(reporter) iter.Seq2[In, error], convert func(In) Out) iter.Seq2[Out, error] {
	return func(yield func(Out, error) bool) {
		tell := finding.Ignore
		if report != nil {
			tell = func(f finding.Finding) { report(d.findingOf(f)) }
		}
		if f, missing := d.opened().MissingLogOrFragment(ctx); missing {
			tell(f)
		}
		for item, err := range items(tell) {
			if !yield(convert(item), err) {
				return
			}
		}
	}
}

// reportUnread reports the parts of compacted topics and tiered storage that cannot be read. "" means any topic, and nil any queue.
func (d *Dir) reportUnread(topic string, queue *int32, report reporter) {
	set := d.opened().Archives()
	defer set.Close()
	for _, p := range set.Unread {
		if p.Holds(topic, queue) {
			report(finding.Finding{Kind: finding.NotRead, Severity: finding.Warning, File: p.File, Text: p.Text})
		}
	}
}
