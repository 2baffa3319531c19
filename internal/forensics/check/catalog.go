package check

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// checkCatalog checks the catalog's base file, and sets the floors of the queues. An opening replaces a damaged cache by itself.
func (c *checker) checkCatalog(ctx context.Context, queues map[names.Queue]queueSpan) error {
	if c.dir.Exists(catalog.BaseFile) {
		_, err := catalog.Read(c.dir.Mapped(), catalog.BaseFile)
		if err := finding.ReportDamage(err, finding.BadCatalogFile, c.out.report); err != nil {
			return err
		}
	}
	if _, used := queues[names.Queue{Topic: names.CatalogTopic, ID: 0}]; !used {
		return nil
	}
	removals, err := removal.ReadCatalog(ctx, c.dir, finding.Ignore)
	for key, span := range queues {
		span.floor = removals.Floors(key.Topic)[key.ID]
		queues[key] = span
	}
	return err
}
