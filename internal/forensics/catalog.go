package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
)

// Catalog holds the trims, deleted topics and values of a store at the time of reading. The records and units of removed messages
// stay on disk, and [Dir.Log], [Dir.Find] and [Dir.Queues] yield them. A Catalog is not safe for concurrent use.
type Catalog struct {
	// Table is read by [Dir.Catalog]. Its methods Removals(), Value(key) and Values(prefix) list the entries.
	*catalog.Table

	removals removal.Catalog
}

// Catalog reads the catalog as an opening would. It reports the damage that it meets. Even after an error, the result holds
// what could be read.
func (d *Dir) Catalog(ctx context.Context, report func(finding.Finding)) (*Catalog, error) {
	c, err := removal.ReadCatalog(ctx, d.configured(), report)
	return &Catalog{Table: c.Table, removals: *c}, err
}

// Floors returns, by queue id, the queue offset below which a topic's messages are removed or expired. It is empty in a store
// that has never used the catalog. It leaves out unreadable queues, which [Dir.Check] reports. Do not change the result.
func (c *Catalog) Floors(topic string) map[int32]int64 { return c.current().Floors(topic) }

// RemovalOf returns the entry that has removed a record, if there is one. The record may come from an archive.
func (c *Catalog) RemovalOf(r *commitlog.Record) (catalog.Entry, bool) {
	return c.current().RemovalOf(r)
}

// DescribeRemoval describes the result of [Catalog.RemovalOf], or returns "".
func (c *Catalog) DescribeRemoval(r *commitlog.Record) string { return c.current().DescribeRemoval(r) }

// current returns the removals by the field Table, which the caller may have set.
func (c *Catalog) current() *removal.Catalog {
	c.removals.Table = c.Table
	return &c.removals
}

// DeletedByRocketMQ returns a test for the records that no queue serves, because RocketMQ has deleted their topic. Such a
// deletion is not in the [Catalog], and the records stay readable by id and key. The test is not safe for concurrent use.
func (d *Dir) DeletedByRocketMQ(report func(finding.Finding)) func(context.Context, *commitlog.Record) bool {
	return d.configured().Deleted(report).Has
}
