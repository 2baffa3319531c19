package inspect

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/audit"
	"github.com/rocketstore/rocketstore/internal/tiered"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// checkArchives checks compaction logs and tiered storage, and widens the spans of their queues.
func (c *checker) checkArchives(ctx context.Context, spans map[queueKey]queueSpan) error {
	store := c.dir.audited(ctx)
	defer store.Close()
	report := func(f audit.Finding) {
		c.out.report(Finding{Kind: Kind(f.Kind), Severity: Severity(f.Severity), File: f.File, Offset: f.Offset, Text: f.Text})
	}
	compacted, err := audit.Compaction(ctx, store, report)
	uploaded, tieredErr := audit.Tiered(ctx, store, tiered.Options{Dir: c.dir.TieredDir}, report)
	c.stats.Compacted, c.stats.Tiered = compacted.Records, uploaded.Records
	for _, res := range []audit.Result{compacted, uploaded} {
		for n, archived := range res.Spans {
			if key := (queueKey{n.Topic, n.QueueID}); spans != nil {
				s := spans[key]
				s.first, s.end = min(s.first, archived.First), max(s.end, archived.End)
				spans[key] = s
			}
		}
	}
	return errors.Join(err, tieredErr)
}

// holdsTiered reports whether a top-level folder has the store's tiered storage.
func (d *Dir) holdsTiered(name string) bool {
	if !d.exists(tiered.MetadataFile) {
		return false
	}
	t, _ := tiered.Open(d.mapped(), tiered.Options{}) // it needs no closing, and the check reports an error
	return t != nil && strings.HasPrefix(t.Root(), name+"/")
}

// auditHook gives package repair the audit.Store of a Dir.
type auditHook = audit.Hook

// auditedStore implements audit.Store. It ignores errors, which the other parts of a check report.
type auditedStore struct {
	dir     *Dir
	clean   bool
	log     recordReader
	units   unitFile
	raw     []byte
	record  commitlog.Record
	idle    func() config.IdleQueues
	catalog func() *Catalog
	end     func(audit.Name) int64 // also of a batch queue
}

func (d *Dir) audited(ctx context.Context) audit.Store {
	s := &auditedStore{dir: d, clean: d.Clean(), log: recordReader{dir: d}}
	s.idle = sync.OnceValue(func() config.IdleQueues {
		idle, _, _ := config.LoadIdleQueues[mappedfile.File](d.mapped())
		return idle
	})
	s.end = func(n audit.Name) int64 {
		end, _ := d.queueEnd(ctx, n.Topic, n.QueueID)
		return end
	}
	var removals *Catalog
	s.catalog = func() *Catalog {
		if removals == nil || !s.Clean() {
			removals, _ = d.Catalog(ctx, func(Finding) {})
		}
		return removals
	}
	return s
}

func (s *auditedStore) FS() mappedfile.FS        { return s.dir.mapped() }
func (s *auditedStore) Clean() bool              { return s.clean && s.dir.Clean() }
func (s *auditedStore) Floor(n audit.Name) int64 { return s.catalog().archiveFloor(n).before }

func (s *auditedStore) Close() {
	s.log.close()
	s.units.close()
}

func (s *auditedStore) QueueIDs(topic string) (ids []int32) {
	queues, _, _ := s.dir.queueTree(queueDir, QueueFilter{Topic: topic}, func(Finding) {})
	for _, q := range queues {
		ids = append(ids, q.QueueID)
	}
	return ids
}

func (s *auditedStore) Queue(n audit.Name) (q audit.Queue) {
	s.Close()
	s.units = unitFile{dir: s.dir}
	s.log.segs, _ = s.dir.segmentsIn(commitLogDir, func(Finding) {})
	q.First, q.End, _ = s.dir.queueBounds(n.Topic, n.QueueID)
	s.units.segs, _ = s.dir.queueSegments(queueDir, n.Topic, n.QueueID)
	if q.First == q.End {
		q.End = max(s.end(n), s.idle()[config.IdleKey(n.Topic, n.QueueID)])
		q.First = q.End
	} else if first, err := s.units.search(q.First, q.End, s.log.start()); err == nil {
		q.First = first
	}
	q.At = func(at int64) *commitlog.Record {
		u, ok, _ := s.units.unit(at)
		if r := &s.record; ok && s.read(u) && r.QueueOffset == at && r.QueueID == n.QueueID && string(r.Topic) == n.Topic {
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
	l, _ := s.log.logAt(u.PhysicalOffset)
	if l == nil || u.End() > l.seg.End() {
		return false
	}
	s.raw = slices.Grow(s.raw[:0], int(u.Size))[:u.Size]
	n, _ := l.f.ReadAt(s.raw, u.PhysicalOffset-l.seg.Start)
	var err error
	if s.record, err = commitlog.Decode(s.raw[:n]); err != nil || s.record.PhysicalOffset != u.PhysicalOffset {
		return false
	}
	stored, computed, signed := commitlog.PropertyCRC(s.raw[:s.record.Size])
	return s.record.CheckBody() == nil && (!signed || stored == computed)
}
