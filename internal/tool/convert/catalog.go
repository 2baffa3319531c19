package convert

import (
	"cmp"
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
)

// compareCatalogs lists the values and removals that have another effect in the result.
func (c *conversion) compareCatalogs(ctx context.Context) error {
	source, err := removal.ReadCatalog(ctx, c.source, finding.Ignore)
	if err != nil || source.Last.Next == 0 {
		return err
	}
	result, err := removal.ReadCatalog(ctx, c.result, finding.Ignore)
	if err != nil {
		return err
	}
	for _, key := range source.ChangedValues(result.Table) {
		c.lostf(`the last change of the value "%s"`, key)
	}
	if len(source.Removals()) == 0 {
		return nil
	}
	c.notef("RocketMQ ignores trims and deleted topics, and serves their messages while the log has them; export and import leave them out")
	if !c.report.Moved {
		return nil
	}
	next, stop := iter.Pull2(c.result.Log(ctx, read.LogRange{}, finding.Ignore))
	defer stop()
	for old, err := range c.source.Log(ctx, read.LogRange{}, finding.Ignore) {
		if err == nil && !c.keeps(&old) {
			continue
		}
		now, failed, _ := next()
		if err = cmp.Or(err, failed); err != nil {
			return err
		}
		removal, was := source.Table.RemovalOf(&old.Record)
		switch deletion, is := result.RemovalOf(&now.Record); {
		case was && !is:
			c.lostf("%v: its messages are served again", removal)
		case is && !was: // a timer that was written again names its first record by the old physical offset
			c.lostf("the timer at %d now counts as older than the deletion of %s; export and import keep it", old.PhysicalOffset, deletion.Name)
		}
	}
	return nil
}
