package assembly

import (
	"errors"
	"io/fs"
	"iter"
	"math"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Kept returns the kept files. Change them only during retention's turn.
func (s *Store) Kept() *kept.Shelf { return s.kept }

// mayKeep reports whether all members of a group can read kept files, and whether a tool may write one.
func (s *Store) mayKeep() bool {
	wouldBeFirst := s.opts.NoFirstKeptFile && s.kept.List().IsEmpty()
	return !wouldBeFirst && s.CheckUpgraded() == nil
}

// openKept reads the list of the kept files, and reports those that are missing.
func (s *opener) openKept() (err error) {
	s.kept, err = kept.Open(s.fsys)
	if damage, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		return &recovery.RefusedError{
			Kind: kinds.Missing, File: layout.KeptList, Err: err,
			Text: damage.Err.Error() + "; nothing was changed: restore the store, or give up its oldest messages by moving commitlog/kept* away",
		}
	} else if err != nil {
		return err
	}
	if err := s.refuseKeptWithoutLog(); err != nil {
		return err
	}
	s.kept.Follows = s.Mode().OnlyReads()
	for _, err := range s.kept.Absent() {
		damage, ok := errors.AsType[*mappedfile.CorruptError](err)
		if !ok {
			return err
		}
		s.warnings = append(s.warnings, recovery.Warning{Kind: kinds.Missing, File: damage.File, Text: damage.Err.Error()})
	}
	s.kept.Doubt = s.doubtKept
	return nil
}

// refuseKeptWithoutLog keeps a new log from using the physical offsets of kept records. A copy or a member gets its log from others.
func (s *opener) refuseKeptWithoutLog() error {
	beginsAtZero := s.Mode() == Writer || s.Mode() == Tool && s.opts.Recovery.StartAnew
	if !beginsAtZero || s.kept.List().IsEmpty() {
		return nil
	}
	entries, err := s.fsys.ReadDir(layout.CommitLog)
	if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { _, ok := mappedfile.ParseSegmentName(e.Name()); return ok }) {
		return err
	}
	return &recovery.RefusedError{
		Kind: kinds.EmptyLog, File: layout.KeptList,
		Text: "the log is missing, but its oldest messages are in kept files; nothing was changed: bring the log back, " +
			"or save those messages with `storectl export`, and give them up by moving commitlog/kept* away",
	}
}

// unlistLog takes the records off the kept list that an interrupted pass has left in the log too. They would survive a cut at a
// physical offset.
func (s *Store) unlistLog(cut int64) error {
	if s.kept.List().Boundary <= cut {
		return nil
	}
	start, _ := s.log.Bounds()
	list, err := s.kept.Before(start)
	if err == nil {
		err = s.kept.Commit(list)
	}
	_, failure := s.kept.Tidy()
	return errors.Join(err, failure)
}

// resumeKeptQueues makes each queue continue after its kept messages, even if it has lost its own files.
//
// Files that end before those messages go, because readers would look there for the rest. A snapshot has such files if a pass
// runs after it has copied them.
func (s *opener) resumeKeptQueues() error {
	start := s.report.LogStart
	if s.report.LogEnd == 0 && !s.Mode().isMember() { // a late copy gets its kept files before its log
		start = s.kept.List().Boundary
	}
	list, err := s.kept.Before(start)
	if err != nil {
		return err
	}
	for name, k := range list.Queues {
		q, err := s.queues.Declare(name.Topic, name.ID)
		if err != nil { // a put fails in the same way
			continue
		}
		if first, end := q.Bounds(); first == end && end < k.End() && len(q.Segments()) > 0 {
			if err := s.restartQueue(q, k.End()); err != nil {
				return err
			}
		}
		ends.Raise(q, k.End())
	}
	return nil
}

// restartQueue drops the files of a queue without messages in the log, and makes it continue at a later queue offset.
func (s *opener) restartQueue(q *consumequeue.Queue, at int64) error {
	if _, err := q.MinFor(0); err != nil {
		return nil //nolint:nilerr // the files only look empty, and each read reports why
	}
	if s.Mode().OnlyReads() {
		return s.queues.InMemory(func() error { return q.Resume(at) })
	}
	if err := q.Retire(); err != nil {
		return err
	}
	return q.Resume(at)
}

// KeptAt reports whether a consumer reads a queue offset from the kept files. The queue may be nil.
func (s *Store) KeptAt(q *consumequeue.Queue, at int64) bool {
	if q == nil || at < 0 || at >= s.reader.FirstInLog(q) {
		return false
	}
	k, ok := s.reader.KeptOf(q)
	return s.lacksKept() || ok && max(k.First, s.removals.Floor(q)) <= at
}

// keptQueue is the [archive.Reader] of a queue's kept messages.
type keptQueue struct {
	store *Store
	queue *consumequeue.Queue
}

var chunks = sync.Pool{New: func() any { return new(kept.Chunk) }}

func (k keptQueue) Read(from, to int64, b *archive.Batch) (next int64, err error) {
	if k.store.lacksKept() {
		return from, errLacksKept
	}
	c := chunks.Get().(*kept.Chunk)
	defer chunks.Put(c)
	for next, to = from, min(to, k.store.reader.FirstInLog(k.queue)); next < to && b.Room() > 0; {
		if err := k.store.kept.Read(reader.NameOf(k.queue), kept.Span{From: next, To: to}, b.Room(), c); err != nil {
			return c.From, err
		}
		if now, _ := k.store.InLog(k.queue); next < now { // a pass has taken it meanwhile, and the next read says so
			return next, nil
		}
		next = c.From
		for i := 0; i < len(c.Rows) && b.Room() > 0; i, next = i+1, next+1 {
			if !b.Wants(c.Rows[i].TagsCode) {
				continue
			}
			raw, err := c.Record(i)
			if err == nil {
				err = b.Add(next, raw)
			}
			if err != nil {
				return next, err
			}
		}
	}
	return next, nil
}

// keptHits yields the physical offsets that the kept files have for a key, the newest first.
func (s *Store) keptHits(topic, key string) iter.Seq2[int64, error] {
	return func(yield func(int64, error) bool) {
		hash := kept.KeyHash([]byte(topic), []byte(key))
		for before := int64(math.MaxInt64); before > 0; {
			hits, next, err := s.kept.Hits(hash, before)
			if err != nil && !yield(-1, err) {
				return
			}
			for _, at := range hits {
				if !yield(at, nil) {
					return
				}
			}
			before = next
		}
	}
}

// hasKeptMessages reports whether consumers read some messages of a topic from the kept files.
func (s *Store) hasKeptMessages(topic string) bool {
	for q := range s.queues.Queues(topic) {
		if first, _ := s.InLog(q); s.KeptAt(q, first) && !s.compactor.Has(topic) {
			return true
		}
	}
	return false
}

// OldestKeptTime returns the store time of the oldest message that consumers read from the kept files, in ms.
func (s *Store) OldestKeptTime() (time int64, ok bool) {
	list, oldest := s.kept.List(), int64(math.MaxInt64)
	for name, k := range list.Queues {
		first, _ := s.InLog(s.queues.Lookup(name.Topic, name.ID))
		if run, ok := k.From(first); ok && list.FileOf(run).From < oldest {
			if u, err := s.kept.Unit(name, run.From); err == nil && !u.IsFiller() {
				oldest = min(oldest, u.PhysicalOffset)
			}
		}
	}
	h, err := s.reader.Peek(oldest)
	return h.StoreTimestamp, err == nil
}

// tidyKept deletes what a crash has left of a pass. The next pass tries again, so a failure does not stop the opening.
func (s *opener) tidyKept() {
	if s.Mode().OnlyReads() {
		return
	}
	if _, err := s.kept.Tidy(); err != nil {
		s.opts.Logger.Warn("unused kept files are not deleted", "err", err)
	}
}
