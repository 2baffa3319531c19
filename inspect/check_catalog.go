package inspect

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// checkCatalogRecord reports a record of the catalog that cannot be decoded.
func (c *checker) checkCatalogRecord(r *LogRecord) {
	if !catalog.Is(&r.Record) {
		return
	}
	if _, err := catalog.Decode(&r.Record); err != nil {
		c.out.report(badCatalogRecord(r, err))
	}
}

func badCatalogRecord(r *LogRecord, err error) Finding {
	f := Finding{Kind: BadCatalogRecord, Severity: Warning, Text: fmt.Sprintf("the record at %d: %v", r.PhysicalOffset, err)}
	f.File, f.Offset = r.place()
	return f
}

// checkCatalog checks the catalog's base file, and sets the floors of the queues. An opening replaces a damaged cache by itself.
func (c *checker) checkCatalog(ctx context.Context, queues map[queueKey]queueSpan) error {
	if c.dir.exists(catalog.BaseFile) {
		_, err := catalog.Read(c.dir.mapped(), catalog.BaseFile)
		if f, damaged := corruption(err, BadCatalogFile); damaged {
			c.out.report(f)
		} else if err != nil {
			return err
		}
	}
	if _, used := queues[queueKey{systopic.Catalog, 0}]; !used {
		return nil
	}
	removals, err := c.dir.Catalog(ctx, func(Finding) {})
	for key, span := range queues {
		span.floor = removals.Floors(key.topic)[key.id]
		queues[key] = span
	}
	return err
}
