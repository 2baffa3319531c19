package convert

import (
	"context"
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// moveOffsets gives the consumer offsets to the file that a broker with enableLmq reads, if the source had such a broker.
func (c *conversion) moveOffsets(context.Context) error {
	offsets := config.ConsumerOffsets{Line: c.rules.Name, Prefer: config.LMQOffsetsFile}
	if c.source.OffsetsFile() != config.LMQOffsetsFile || !c.load(&offsets) {
		return nil
	}
	c.notef("the offsets of all groups are in %s: a real broker needs enableLmq=true to find them", offsets.File())
	if err := config.Save(c.target, &offsets); err != nil || offsets.Ignored() != "" {
		return err
	}
	for _, name := range []string{layout.ConsumerOffsets, layout.ConsumerOffsets + layout.Backup} {
		if err := c.target.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return c.target.SyncDir(layout.Config)
}
