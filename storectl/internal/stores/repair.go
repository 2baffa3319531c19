package stores

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
)

// Repair locks an unused store and calls f with it. If f finds nothing to repair, that is printed and is not an error.
func Repair(a *cli.App, dir string, o *rocketstore.Options, dry bool, f func(*repair.Repair) error) (err error) {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	checkStore := CheckUnused
	if dry {
		checkStore = CheckNoWriter
	}
	if err := checkStore(a, dir, o); err != nil {
		return err
	}
	fsys, r, err := Lock(dir, o, dry)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close(), fsys.(io.Closer).Close()) }()
	if err = f(r); errors.Is(err, repair.ErrNothing) {
		return reportNothing(a, dir, o, err)
	}
	return err
}

// reportNothing prints why a repair had nothing to do. It reports an incomplete log first, so that the store does not look sound.
func reportNothing(a *cli.App, dir string, o *rocketstore.Options, why error) error {
	return WithDir(a, &Reading{LogDirs: o.LogDirs}, dir, func(d *read.Dir) error {
		if f, missing := d.MissingLogOrFragment(a.Verb.Context()); missing {
			a.Finding(f)
			return nil
		}
		input.ReportIncomplete(a, d, 0)
		fmt.Fprintln(a.Err, "storectl:", a.ErrorText(why))
		return nil
	})
}

// Lock opens the files of a store for a repair, or for its dry run. The caller closes the repair, and then the files.
func Lock(dir string, o *rocketstore.Options, dry bool) (mappedfile.FS, *repair.Repair, error) {
	fsys, err := storedir.Place{Dir: dir, LogDirs: o.LogDirs, ReadOnlyLogDirs: o.ReadOnlyLogDirs}.OpenFS(o.ReadOnly)
	if err != nil {
		return nil, nil, err
	}
	open := repair.Open
	if dry {
		open = repair.OpenDry
	}
	r, err := open(fsys)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", dir, err), fsys.(io.Closer).Close())
	}
	return fsys, r, nil
}
