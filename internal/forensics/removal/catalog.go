// Package removal works out which messages were trimmed or belong to a deleted topic. It reads the catalog as an opening
// would.
package removal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
)

// Catalog holds the trims, deleted topics and values of a store at the time of reading. The records and units of removed messages
// stay on disk, and [read.Dir.Log], find.InLog and [read.Dir.Queues] yield them. A Catalog is not safe for concurrent use.
type Catalog struct {
	*catalog.Table

	// LogStart is the physical offset at which the log began.
	LogStart int64

	dir      *read.Dir
	source   *read.Source       // its files are closed between calls
	ends     derive.NextOffsets // the saved ends, by topic
	floors   map[string]map[int32]int64
	archived map[archived.Name]catalog.ArchiveFloor
	archives *archived.Set // closed; nil until it is needed
}

// ReadCatalog reads the catalog as an opening would. It reports the damage that it meets. Even after an error, the result holds
// what could be read.
func ReadCatalog(ctx context.Context, d *read.Dir, report func(finding.Finding)) (*Catalog, error) {
	c := &Catalog{Table: catalog.NewTable(), dir: d, source: d.Source(), floors: map[string]map[int32]int64{}}
	defer c.source.Close()
	marker := d.Marker()
	used := marker.HasCatalog ||
		slices.ContainsFunc([]string{path.Join(derive.QueueDir, names.CatalogTopic), catalog.BaseFile, catalog.CacheFile}, d.Stored().Exists)
	list, _ := d.Kept() // a read of the kept records reports a failure
	mayImplyTrims := !list.IsEmpty()
	if !used && !mayImplyTrims && !mayHideCatalog(d, marker) {
		return c, nil
	}
	r := &catalogReader{Catalog: c, report: report}
	// Each step runs even after an error, so that the result holds what can be read.
	err := cmp.Or(r.loadFiles(), c.source.Prepare(ctx))
	needsScan := d.HasPushdown()
	if !needsScan {
		complete := r.followQueue(ctx)
		needsScan = used && !complete
	}
	if needsScan {
		d = d.Narrow(&pushdown.Query{Topic: pushdown.Named(names.CatalogTopic)})
		records := d.Log(ctx, read.LogRange{From: max(0, c.Last.At)}, finding.Ignore)
		err = cmp.Or(err, d.EachServed(ctx, records, func(record *read.LogRecord) error {
			if end := c.source.ScanEnd; end == 0 || record.PhysicalOffset < end {
				r.apply(record)
			}
			return nil
		}))
	}
	return c, cmp.Or(ctx.Err(), err)
}

// mayHideCatalog reports whether the log may have records of the catalog although no file shows that.
func mayHideCatalog(d *read.Dir, marker *ownfile.Marker) bool {
	if d.HasPushdown() && d.Exists(layout.Marker) {
		return false // the marker of a backup would show them
	}
	markedAsStopped := marker.Clean != nil && marker.Clean.LogEnd >= 0
	wasRunning := !d.Clean() && d.Exists(layout.Marker) && !markedAsStopped
	return wasRunning || !d.Stored().Exists(derive.QueueDir)
}

// catalogReader fills a Catalog.
type catalogReader struct {
	*Catalog
	report func(finding.Finding)
}

func (c *catalogReader) loadFiles() error {
	segs, err := c.dir.LogSegments(finding.Ignore)
	if err != nil {
		return err
	}
	c.LogStart = storefs.StartOf(segs)
	c.ends = derive.NextOffsets{}
	for k, next := range c.dir.Ends().All() {
		c.ends.Raise(k.Topic, k.ID, next)
	}
	table, _, err := catalog.Load(c.dir.Mapped(), c.LogStart, func(physical int64) (catalog.Record, error) {
		r, err := c.source.Log.At(physical)
		if r == nil {
			return catalog.Record{}, cmp.Or(err, catalog.ErrInvalid)
		}
		return catalog.Decode(r)
	})
	if err == nil {
		c.Table = table
	}
	return finding.ReportDamage(err, finding.BadCatalogFile, c.report)
}

// followQueue applies the queued records after Last. It returns false if the queue does not lead to all of them.
func (c *catalogReader) followQueue(ctx context.Context) bool {
	first, end := c.source.Bounds(names.CatalogTopic, 0)
	if end == 0 || end < c.Last.Next || first > c.Last.Next {
		return false
	}
	if c.Last.At >= c.LogStart {
		first = c.Last.Next
	}
	for at := first; at < end && ctx.Err() == nil; at++ {
		r, err := c.source.Record(names.CatalogTopic, 0, at)
		if errors.Is(err, commitlog.ErrCRC) {
			c.report(BadRecord(c.source.LastRead(), errors.New("its bytes do not match its CRC")))
		}
		if err != nil || r != nil && r.QueueOffset != at {
			return false
		}
		if r != nil {
			c.apply(c.source.LastRead())
		}
	}
	return true
}

func (c *catalogReader) apply(r *read.LogRecord) {
	if !catalog.Is(&r.Record) {
		return
	}
	if decoded, err := catalog.Decode(&r.Record); err != nil {
		c.report(BadRecord(r, err))
	} else {
		c.Apply(decoded)
	}
}

// Floors returns, by queue id, the queue offset below which a topic's messages are removed or expired. It is empty in a store
// that has never used the catalog. It leaves out unreadable queues, which a check reports. Do not change the result.
func (c *Catalog) Floors(topic string) map[int32]int64 {
	floors, known := c.floors[topic]
	if known || c.Last.Next == 0 || topic == "" || names.OfStore(topic) {
		return floors
	}
	floors = map[int32]int64{}
	maps.Copy(floors, c.ends[topic])
	ids, _ := c.dir.QueueIDs(topic)
	for _, id := range append(ids, c.source.ScannedIDs(topic)...) {
		if floor, err := c.floorOf(topic, id); err != nil {
			delete(floors, id)
		} else {
			floors[id] = floor
		}
	}
	c.floors[topic] = floors
	return floors
}

func (c *Catalog) floorOf(topic string, id int32) (int64, error) {
	queue := c.source.Queue(topic, id)
	defer c.source.Log.Close()
	defer queue.Close()
	expired, err := queue.MinFor(0)
	floor, failure := c.Floor(topic, id, queue.MinFor)
	return max(floor, expired), cmp.Or(err, failure)
}

// RemovalOf returns the entry that has removed a record, if there is one. The record may come from an archive.
func (c *Catalog) RemovalOf(r *commitlog.Record) (catalog.Entry, bool) {
	if r.PhysicalOffset >= 0 || c.Last.Next == 0 {
		if e, removed := c.Table.RemovalOf(r); removed {
			return e, true
		}
		return c.ImpliedTrim(r)
	}
	floor, known := c.archived[archived.Name{Topic: string(r.Topic), QueueID: r.QueueID}] // in this form, the lookup allocates nothing
	if !known {
		floor = c.archiveFloor(archived.Name{Topic: string(r.Topic), QueueID: r.QueueID})
	}
	return floor.By, r.QueueOffset < floor.Before
}

// ImpliedTrim returns a trim that lies right after a kept record, if only its other queues still have it. A record and its light
// queues share one copy, and the catalog forgets a removal once the list of the kept files shows its effect.
func (c *Catalog) ImpliedTrim(r *commitlog.Record) (_ catalog.Entry, ok bool) {
	if r.PhysicalOffset < 0 || r.PhysicalOffset >= c.LogStart || !r.SysFlag.Queued() {
		return catalog.Entry{}, false
	}
	topic := string(r.Topic)
	runs := c.dir.KeptOf(topic, r.QueueID).Runs
	if len(runs) > 0 && runs[0].From <= r.QueueOffset || c.isCompacted(topic) {
		return catalog.Entry{}, false
	}
	return catalog.Entry{Kind: catalog.Trim, Name: topic, QueueID: r.QueueID, Before: r.QueueOffset + 1, At: r.PhysicalOffset + 1}, true
}

func (c *Catalog) isCompacted(topic string) bool {
	if c.archives == nil {
		c.archives = c.dir.Archives()
		c.archives.Close()
	}
	return c.archives.IsCompacted(topic)
}

// DescribeRemoval describes the result of [Catalog.RemovalOf], or returns "".
func (c *Catalog) DescribeRemoval(r *commitlog.Record) string {
	if _, ok := c.ImpliedTrim(r); ok {
		return "removed from this queue; another queue keeps the record"
	}
	if e, ok := c.RemovalOf(r); ok {
		return fmt.Sprintf("removed by the record at %d: %v", e.At, e)
	}
	return ""
}

// ArchivedFrom returns the queue offset below which removals hide the archived messages of a queue.
func (c *Catalog) ArchivedFrom(q archived.Name) int64 { return c.archiveFloor(q).Before }

func (c *Catalog) archiveFloor(q archived.Name) (floor catalog.ArchiveFloor) {
	if c.RemovalsOf(q.Topic, q.QueueID) != [2]catalog.Entry{} {
		queue := c.source.Queue(q.Topic, q.QueueID)
		defer c.source.Log.Close()
		defer queue.Close()
		var err error
		if floor, err = c.ArchiveFloor(queue, c.LogStart); err != nil { // a check reports it
			floor, _ = c.ArchiveFloor(lostQueue{queue}, c.LogStart)
		}
	}
	if c.archived == nil {
		c.archived = map[archived.Name]catalog.ArchiveFloor{}
	}
	c.archived[q] = floor
	return floor
}

// lostQueue stands for a queue that cannot be read. It has no message after any removal, so none is shown by mistake.
type lostQueue struct{ read.Queue }

func (lostQueue) Bounds() (first, end int64)  { return 0, 0 }
func (lostQueue) MinFor(int64) (int64, error) { return 0, nil }

// BadRecord returns the finding for a record of the catalog that cannot be used.
func BadRecord(r *read.LogRecord, err error) finding.Finding {
	return r.Finding(finding.BadCatalogRecord, finding.Warning, "the record at %d: %v", r.PhysicalOffset, err)
}
