package convert

import (
	"context"
	"errors"
	"io"
	"os"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Compaction logs and tiered storage name messages by queue offset. So their files stay valid when records move.

// leaves5 reports whether the source is of 5.x and the result is not.
func (c *conversion) leaves5() bool { return !c.targetIs5() && c.deriver.Dialect.Name != c.rules.Name }

func (c *conversion) reportCompacted(context.Context) error {
	topics, _ := compacted.Topics(mappedfile.IOFS(c.source.FS)) // copying the files reports an error
	names := strings.Join(topics, ", ")
	switch {
	case len(topics) == 0:
	case c.leaves5():
		c.lostf("compacted topics (%s): rocketstore serves them whole, RocketMQ 4.9 only what the commit log has", names)
	case c.opts.DropUncommitted:
		c.notef("compacted topics (%s) keep the dropped messages that their compaction logs already have", names)
	}
	return nil
}

// copyTiered puts tiered storage into the result, wherever the source has it.
func (c *conversion) copyTiered(ctx context.Context) error {
	d, err := c.source.Tiered()
	defer func() { _ = d.Close() }() // only read
	if _, missing := errors.AsType[*tiered.NotFoundError](err); missing && c.source.TieredDir == "" {
		c.lostf("%v", err)
		return nil
	}
	if d == nil || d.Root() == "" {
		return err
	}
	files, err := d.AllFiles()
	c.tieredRoot = d.RootInCopy()
	for i := 0; i < len(files) && err == nil; i++ {
		var f mappedfile.File
		if f, err = d.FS().OpenFile(path.Join(d.Root(), files[i].Path), os.O_RDONLY, 0); err == nil {
			err = c.writeFile(path.Join(c.tieredRoot, files[i].Path), io.NewSectionReader(f, 0, files[i].Size))
			err = errors.Join(err, f.Close(), ctx.Err())
		}
	}
	if c.leaves5() {
		c.lostf("tiered storage: rocketstore serves it, RocketMQ 4.9 only what the commit log has")
	} else {
		c.notef("tiered storage is copied to %s; for RocketMQ, set tieredStoreFilePath to the result's folder %s", c.tieredRoot, path.Join(c.tieredRoot, "../.."))
	}
	return err
}
