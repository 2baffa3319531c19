package stores

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// Reading holds the flags that the read-only verbs share: the log's directories and the expected file sizes.
type Reading struct {
	LogDirs []string
	Sizes   read.Sizes
}

// AddTo adds the flags to a verb.
func (r *Reading) AddTo(cmd *cobra.Command) {
	flags.AddLogDirs(cmd, &r.LogDirs)
	AddUnpackLimit(cmd)
	f := cmd.Flags()
	f.Int64Var(&r.Sizes.CommitLog, "segment-size", 0, "fail unless the commit log files have this many bytes")
	f.Int64Var(&r.Sizes.Queue, "queue-segment-size", 0, "fail unless the consume queue files have this many bytes")
	f.Int32Var(&r.Sizes.IndexSlots, "index-slots", 0, "fail unless the index files have this many slots")
	f.Int32Var(&r.Sizes.IndexEntries, "index-entries", 0, "fail unless the index files have room for this many entries")
}

// PrintReadTime prints when a store was read, if a broker may be running on it. Later changes are not in the output.
func PrintReadTime(a *cli.App, d *read.Dir, at time.Time) {
	switch {
	case d.Clean(), buckets.IsURL(a.Verb.Flags().Arg(0)):
	case a.JSON:
		a.RemarkJSON(map[string]map[string]int64{"looked": {"at": at.UnixMilli()}}) // ms
	default:
		fmt.Fprintf(a.Err, "looked at %s: not stopped cleanly, or running\n", cli.Clock(at.UnixMilli()))
	}
}

// Read is [WithDir] that first reports a missing commit log. The verb still runs, and shows what is left.
func Read(a *cli.App, r *Reading, name string, f func(*read.Dir) error) error {
	return WithDir(a, r, name, func(d *read.Dir) error {
		reportMissingLog(a, d, name)
		return f(d)
	})
}

// ReadAll is [Read] for a verb that describes the whole store. It also warns of the parts that are not read.
func ReadAll(a *cli.App, r *Reading, name string, f func(*read.Dir) error) error {
	return Read(a, r, name, func(d *read.Dir) error {
		WarnOfUnread(a, d, "", nil)
		return f(d)
	})
}

// ReadDerived is [Read] for a verb that can work on the result of a rebuild, which has no log.
func ReadDerived(a *cli.App, r *Reading, name string, f func(*read.Dir) error) error {
	return WithDir(a, r, name, func(d *read.Dir) error {
		if !IsRebuilt(d) {
			reportMissingLog(a, d, name)
		}
		return f(d)
	})
}

// WithDir opens a store directory, or an archive of one, and calls f with it.
func WithDir(a *cli.App, r *Reading, name string, f func(*read.Dir) error) error {
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	if err := CheckTiered(a); err != nil {
		return err
	}
	store := ForAdvice(a, name, r.LogDirs)
	store.Archive, store.Reading = info.Mode().IsRegular(), true
	logs, err := r.Logs(name)
	if c, ok := errors.AsType[*mappedfile.CorruptError](err); ok { // print it now, because a verb may read several stores
		err = &mappedfile.CorruptError{File: c.File, Offset: c.Offset, Err: errors.New(store.ErrorText(c.Err))}
	} else if c, ok := errors.AsType[*remedy.ContradictionError](err); ok {
		err = &remedy.ContradictionError{Option: c.Option, File: c.File, Offset: c.Offset, Err: errors.New(store.ErrorText(c.Err))}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	use := func(fsys fs.FS) error {
		d, err := read.Open(storefs.WithLogDirs(fsys, logs))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := d.Require(r.Sizes); err != nil {
			return err
		}
		d.Store, d.TieredDir = store, a.Tiered
		d.InUse = func() bool {
			if store.Archive {
				return false
			}
			running, sure := repair.IsRunning(name)
			return running || !sure && d.Exists(layout.Marker)
		}
		resolveRetriesIn(a, d)
		return f(d)
	}
	if store.Archive {
		return withArchive(a, name, use)
	}
	return use(mappedfile.ReadFS(name, recovery.QueueDir))
}

// CheckTiered refuses a value of --tiered that does not exist.
func CheckTiered(a *cli.App) error {
	if _, err := os.Stat(a.Tiered); a.Tiered != "" && err != nil {
		return fmt.Errorf("--tiered: %w: mount its disk or correct the path", err)
	}
	return nil
}

// Logs returns the commit log directories outside the store.
func (r *Reading) Logs(name string) ([]string, error) {
	for _, dir := range r.LogDirs {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf(`--commitlog: the directory %s is not there: mount its disk or correct the path; write a path with a comma as '"a,b"'`, dir)
		}
	}
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() { // an archive
		return r.LogDirs, nil
	}
	return logdirs.List(name, r.LogDirs, nil)
}

// Catalog reads the trims, deleted topics and values of a store, and reports what it cannot read.
func Catalog(ctx context.Context, a *cli.App, d *read.Dir) *removal.Catalog {
	c, err := removal.ReadCatalog(ctx, d, a.Finding)
	if err != nil && ctx.Err() == nil {
		a.Trouble(fmt.Errorf("removed messages may look as if they were still served: %w", err))
	}
	return c
}

// resolveRetriesIn lets --where use the tables of a store to find the real topic of a POP retry.
func resolveRetriesIn(a *cli.App, d *read.Dir) {
	if s := flags.Running(a); s != nil {
		s.Bind(d, a.Finding)
	}
}

// Target returns the path of the new directory that --to names, or an error if that lies inside the store at dir.
func (r *Reading) Target(dir, to string) (string, error) {
	logs, _ := r.Logs(dir) // reading the store reports the error
	resolved := newdir.Resolve(to)
	if err := newdir.CheckOutside(resolved, append(logs, dir, filepath.Join(dir, layout.CommitLog))...); err != nil {
		return "", fmt.Errorf("--to %w", err)
	}
	if slices.Contains(strings.Split(filepath.ToSlash(to), "/"), "..") { // later steps would clean it without regard to links
		return resolved, nil
	}
	return to, nil
}
