package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/beyond"
	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Catalog holds the trims, deleted topics and values of a store at the time of reading. The records and units of removed messages
// stay on disk, and [Dir.Log], [Dir.Find] and [Dir.Queues] yield them. A Catalog is not safe for concurrent use.
type Catalog struct {
	*catalog.Table

	dir      *Dir
	logStart int64
	idle     map[string]map[int32]int64 // the next offsets of queues without units
	floors   map[string]map[int32]int64
	archived map[beyond.Name]archiveFloor
}

// Catalog reads the catalog as an opening would. It reports the damage that it meets. Even after an error, the result holds
// what could be read.
func (d *Dir) Catalog(ctx context.Context, report func(Finding)) (*Catalog, error) {
	c := &Catalog{Table: catalog.NewTable(), dir: d, floors: map[string]map[int32]int64{}}
	note := d.note()
	used := note.FormatVersion >= catalog.FormatVersion ||
		slices.ContainsFunc([]string{path.Join(queueDir, systopic.Catalog), catalog.BaseFile, catalog.CacheFile}, d.stored().exists)
	unqueued := int64(math.MaxInt64) // physical offset from which records may lack their units
	switch {
	case !d.stored().exists(queueDir):
		unqueued = 0
	case d.Clean() || !d.exists(config.MarkerFile):
	case note.Clean == nil:
		unqueued = 0
	case note.Clean.LogEnd < 0:
		unqueued = note.Clean.Dispatched
	}
	if !used && unqueued == math.MaxInt64 {
		return c, nil
	}
	r := &catalogReader{Catalog: c, log: recordReader{dir: d}, batches: d.BatchFinder(), report: report}
	defer r.log.close()
	defer r.batches.Close()
	err := r.loadFiles()
	if used && !r.followQueue(ctx) {
		unqueued = 0
	}
	if unqueued < math.MaxInt64 {
		err = cmp.Or(err, d.eachServed(ctx, max(unqueued, c.Last.At), r.apply))
	}
	return c, cmp.Or(ctx.Err(), err)
}

// catalogReader fills a Catalog.
type catalogReader struct {
	*Catalog
	log     recordReader
	batches *BatchFinder
	report  func(Finding)
}

func (c *catalogReader) loadFiles() error {
	segs, err := c.dir.segmentsIn(commitLogDir, func(Finding) {})
	if err != nil {
		return err
	}
	if len(segs) > 0 {
		c.logStart = segs[0].Start
	}
	idle, _, _ := config.LoadIdleQueues[mappedfile.File](c.dir.mapped()) // a check reports a damaged file
	c.idle = idle.ByTopic()
	table, _, err := catalog.Load(c.dir.mapped(), c.logStart, func(physical int64) (catalog.Record, error) {
		r, err := c.log.at(physical)
		if r == nil {
			return catalog.Record{}, cmp.Or(err, catalog.ErrInvalid)
		}
		return catalog.Decode(r)
	})
	if f, damaged := corruption(err, BadCatalogFile); damaged {
		c.report(f)
		return nil
	}
	if err == nil {
		c.Table = table
	}
	return err
}

// followQueue applies the queued records after Last. It returns false if the queue does not lead to all of them.
func (c *catalogReader) followQueue(ctx context.Context) bool {
	units := unitFile{dir: c.dir}
	defer units.close()
	first, end, err := c.dir.queueBounds(systopic.Catalog, 0)
	if err == nil {
		units.segs, err = c.dir.queueSegments(queueDir, systopic.Catalog, 0)
	}
	if err != nil || first == end || end < c.Last.Next || first > c.Last.Next {
		return false
	}
	if c.Last.At >= c.logStart {
		first = c.Last.Next
	}
	for at := first; at < end && ctx.Err() == nil; at++ {
		u, ok, _ := units.unit(at)
		if !ok || !u.Valid() {
			return false
		}
		if u.IsFiller() || u.PhysicalOffset < c.logStart {
			continue
		}
		r, ok, _ := c.log.read(u.PhysicalOffset, func(Finding) {})
		if ok && r.Damaged != "" {
			c.report(badCatalogRecord(&r, errors.New("its bytes do not match its CRC")))
		}
		if !ok || r.Damaged != "" || !catalog.Is(&r.Record) || r.QueueOffset != at {
			return false
		}
		if batch, err := c.batches.Of(&r); err != nil || batch.State == BatchUnfinished {
			return err == nil
		}
		c.apply(&r)
	}
	return true
}

func (c *catalogReader) apply(r *LogRecord) {
	if !catalog.Is(&r.Record) {
		return
	}
	if decoded, err := catalog.Decode(&r.Record); err != nil {
		c.report(badCatalogRecord(r, err))
	} else {
		c.Apply(decoded)
	}
}

// Floors returns, by queue id, the queue offset below which a topic's messages are removed or expired. It is empty in a store
// that has never used the catalog. It leaves out unreadable queues, which [Dir.Check] reports. Do not change the result.
func (c *Catalog) Floors(topic string) map[int32]int64 {
	floors, known := c.floors[topic]
	if known || c.Last.Next == 0 || topic == "" || systopic.OfStore(topic) {
		return floors
	}
	floors = map[int32]int64{}
	maps.Copy(floors, c.idle[topic])
	queues, _, _ := c.dir.queueTree(queueDir, QueueFilter{Topic: topic}, func(Finding) {})
	for _, q := range queues {
		if floor, err := c.floorOf(q); err != nil {
			delete(floors, q.QueueID)
		} else {
			floors[q.QueueID] = floor
		}
	}
	c.floors[topic] = floors
	return floors
}

func (c *Catalog) floorOf(q QueueFiles) (int64, error) {
	first, end, err := c.dir.queueBounds(q.Topic, q.QueueID)
	if err != nil || first == end {
		return c.idle[q.Topic][q.QueueID], err
	}
	units := unitFile{dir: c.dir, segs: q.Segments}
	defer units.close()
	minFor := func(physical int64) (int64, error) { return units.search(first, end, physical) }
	expired, err := minFor(c.logStart)
	if err != nil {
		return 0, err
	}
	floor, err := c.Floor(q.Topic, q.QueueID, minFor)
	return max(floor, expired), err
}

// RemovalOf returns the entry that has removed a record, if there is one. The record may come from an archive.
func (c *Catalog) RemovalOf(r *commitlog.Record) (catalog.Entry, bool) {
	if r.PhysicalOffset >= 0 || c.Last.Next == 0 {
		return c.Table.RemovalOf(r)
	}
	floor, known := c.archived[beyond.Name{Topic: string(r.Topic), QueueID: r.QueueID}] // in this form, the lookup allocates nothing
	if !known {
		floor = c.archiveFloor(beyond.Name{Topic: string(r.Topic), QueueID: r.QueueID})
	}
	return floor.by, r.QueueOffset < floor.before
}

// DescribeRemoval describes the result of [Catalog.RemovalOf], or returns "".
func (c *Catalog) DescribeRemoval(r *commitlog.Record) string {
	if e, ok := c.RemovalOf(r); ok {
		return fmt.Sprintf("removed by the record at %d: %v", e.At, e)
	}
	return ""
}

// archiveFloor is the queue offset before which a removal hides archived messages.
type archiveFloor struct {
	before int64
	by     catalog.Entry
}

// archiveFloor counts only the removals that are still in the log. The store has applied older ones to the archives.
func (c *Catalog) archiveFloor(q beyond.Name) (floor archiveFloor) {
	for _, e := range c.RemovalsOf(q.Topic, q.QueueID) {
		if e.At < c.logStart || !e.IsRemoval() {
			continue
		}
		before := c.offsetAt(q, e.At)
		if e.Kind == catalog.Trim {
			before = min(before, e.Before)
		}
		if before > floor.before {
			floor = archiveFloor{before, e}
		}
	}
	if c.archived == nil {
		c.archived = map[beyond.Name]archiveFloor{}
	}
	c.archived[q] = floor
	return floor
}

// offsetAt returns the offset that a queue had reached at a physical offset in the log. If that is unknown, it returns the highest.
func (c *Catalog) offsetAt(q beyond.Name, physical int64) int64 {
	log := logProbe{records: recordReader{dir: c.dir}}
	defer log.close()
	if at, known := log.OffsetAt(q, physical); known || at > 0 {
		return at
	}
	if at, known := c.idle[q.Topic][q.QueueID]; known {
		return at
	}
	return math.MaxInt64
}

// search returns the queue offset after the last message in [first, end) that lies before a physical offset, or else first.
func (u *unitFile) search(first, end, physical int64) (int64, error) {
	for first < end {
		middle := first + (end-first)/2
		at, before := middle, false
		for ; at < end; at++ {
			unit, ok, err := u.unit(at)
			if err != nil {
				return 0, err
			}
			if !ok || unit.Valid() && !unit.IsFiller() {
				before = ok && unit.PhysicalOffset < physical
				break
			}
		}
		if before {
			first = at + 1
		} else {
			end = middle
		}
	}
	return first, nil
}
