package audit

import (
	"context"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Store is the ordinary part of a store. It ignores errors, which the other parts of a check report.
type Store struct {
	dir     *read.Dir
	fsys    mappedfile.FS
	clean   bool
	log     read.RecordReader
	units   unitfile.Reader
	raw     []byte
	record  commitlog.Record
	ends    func() *ends.Table
	catalog func() *removal.Catalog
	end     func(Name) int64 // also of a batch queue
}

// Open returns the ordinary part of a store. The caller closes the result.
func Open(ctx context.Context, d *read.Dir) *Store {
	s := &Store{dir: d, fsys: d.Mapped(), clean: d.Clean(), log: d.RecordReader()}
	s.ends = sync.OnceValue(d.Ends)
	s.end = func(n Name) int64 {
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

// Clean reports whether the store is stopped, and was stopped cleanly.
func (s *Store) Clean() bool { return s.clean && s.dir.Clean() }

// Floor returns the queue offset below which trims and deletions have removed the messages by now.
func (s *Store) Floor(n Name) int64 { return s.catalog().ArchivedFrom(n) }

// Close releases the files.
func (s *Store) Close() {
	s.log.Close()
	s.units.Close()
}

// Queue opens an ordinary queue as it is now. It is valid until the next call. What cannot be read of it counts as missing.
func (s *Store) Queue(n Name) (q Queue) {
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
func (s *Store) read(u consumequeue.Unit) bool {
	if !u.Valid() || u.IsFiller() {
		return false
	}
	s.raw = s.log.Bytes(s.raw, u.PhysicalOffset, u.Size)
	var err error
	if s.record, err = commitlog.Decode(s.raw); err != nil || s.record.PhysicalOffset != u.PhysicalOffset {
		return false
	}
	return s.record.Check() == nil && commitlog.VerifyPropertyCRC(s.raw[:s.record.Size]) == nil
}
