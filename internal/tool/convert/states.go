package convert

import (
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// writeStates derives the state table of 3.1 and its redo log from the result's log, because both hold physical offsets.
func (c *conversion) writeStates(ctx context.Context) error {
	if !c.source.HasStateTable() {
		return nil
	}
	result, err := read.Open(os.DirFS(c.dir))
	if err != nil {
		return err
	}
	const scratch = "rebuilt" // a rebuild needs an empty directory
	if err := c.target.MkdirAll(scratch, dirMode); err != nil {
		return err
	}
	err = newdir.In(filepath.Join(c.dir, scratch), func(to mappedfile.FS) error {
		o := rebuild.Options{States: true, Redo: true, Sizes: c.sizes, Dialect: c.rules.Name}
		if _, err := rebuild.Run(ctx, result, to, o, finding.Ignore); err != nil { // compare checks the table
			return err
		}
		return derive.MakeStateDirs(to, dirMode)
	})
	if err == nil {
		err = c.target.Rename(path.Join(scratch, layout.Transactions), layout.Transactions)
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(c.dir, scratch)))
}
