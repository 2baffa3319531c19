package check

import (
	"context"
	"errors"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/audit"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// checkArchives checks compaction logs and tiered storage, and widens the spans of their queues.
func (c *checker) checkArchives(ctx context.Context, spans map[names.Queue]queueSpan) error {
	store := AuditStore(ctx, c.dir)
	defer store.Close()
	report := func(f finding.Finding) {
		if !c.queues.inMergedLog(f.File) {
			c.out.report(f)
		}
	}
	compacted, err := audit.Compaction(ctx, store, report)
	uploaded, tieredErr := audit.Tiered(ctx, store, tiered.Options{Dir: c.dir.TieredDir}, report)
	c.stats.Compacted, c.stats.Tiered = compacted.Records, uploaded.Records
	for _, res := range []audit.Result{compacted, uploaded} {
		for n, archived := range res.Spans {
			key := names.Queue{Topic: n.Topic, ID: n.QueueID}
			if spans != nil {
				s := spans[key]
				s.first, s.end = min(s.first, archived.First), max(s.end, archived.End)
				spans[key] = s
			}
		}
	}
	for n, copied := range compacted.Spans {
		key := names.Queue{Topic: n.Topic, ID: n.QueueID}
		if s, ok := spans[key]; ok {
			s.copiedTo = copied.End
			spans[key] = s
		}
	}
	return errors.Join(err, tieredErr)
}

// auditedStore implements audit.Store. It ignores errors, which the other parts of a check report.
type auditedStore struct {
	dir     *read.Dir
	clean   bool
	log     read.RecordReader
	units   unitfile.Reader
	raw     []byte
	record  commitlog.Record
	ends    func() *ends.Table
	catalog func() *removal.Catalog
	end     func(audit.Name) int64 // also of a batch queue
}

// AuditStore returns the store as package audit reads it. The caller closes the result.
func AuditStore(ctx context.Context, d *read.Dir) audit.Store {
	s := &auditedStore{dir: d, clean: d.Clean(), log: d.RecordReader()}
	s.ends = sync.OnceValue(d.Ends)
	s.end = func(n audit.Name) int64 {
		end, _ := d.QueueEnd(ctx, n.Topic, n.QueueID)
		return end
	}
	var removals *removal.Catalog
	s.catalog = func() *removal.Catalog {
		if removals == nil || !s.Clean() {
			removals, _ = removal.ReadCatalog(ctx, d, finding.Ignore)
		}
		return removals
	}
	return s
}

func (s *auditedStore) FS() mappedfile.FS { return s.dir.Mapped() }

func (s *auditedStore) Clean() bool { return s.clean && s.dir.Clean() }

func (s *auditedStore) Floor(n audit.Name) int64 { return s.catalog().ArchivedFrom(n) }

func (s *auditedStore) Close() {
	s.log.Close()
	s.units.Close()
}

func (s *auditedStore) QueueIDs(topic string) []int32 {
	ids, _ := s.dir.QueueIDs(topic)
	return ids
}

func (s *auditedStore) Queue(n audit.Name) (q audit.Queue) {
	s.Close()
	s.log.Refresh()
	s.units, q.First, q.End, _ = s.dir.OpenQueue(n.Topic, n.QueueID)
	if q.First == q.End {
		q.End = max(s.end(n), s.ends().Next(n.Topic, n.QueueID))
		q.First = q.End
	} else if first, err := s.units.Search(q.First, q.End, s.log.Start()); err == nil {
		q.First = first
	}
	q.At = func(at int64) *commitlog.Record {
		u, ok, _ := s.units.Unit(at)
		if !ok || !s.read(u) {
			return nil
		}
		if r := &s.record; r.QueueOffset == at && r.QueueID == n.QueueID && string(r.Topic) == n.Topic {
			return r
		}
		return nil
	}
	return q
}

// read sets record, and reports whether it is sound. A scanner would read ahead, and so read the whole log for each queue.
func (s *auditedStore) read(u consumequeue.Unit) bool {
	if !u.Valid() || u.IsFiller() {
		return false
	}
	s.raw = s.log.Bytes(s.raw, u.PhysicalOffset, u.Size)
	var err error
	if s.record, err = commitlog.Decode(s.raw); err != nil || s.record.PhysicalOffset != u.PhysicalOffset {
		return false
	}
	stored, computed, signed := commitlog.PropertyCRC(s.raw[:s.record.Size])
	return s.record.CheckBody() == nil && (!signed || stored == computed)
}
