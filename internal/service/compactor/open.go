package compactor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// Open reads the policies and the files after recovery, and makes the copies agree with the commit log.
// foreign is set if the store has no marker.
func (s *Service) Open(unclean, foreign bool) (notices []compactlog.Notice, err error) {
	if !s.opts.ReadOnly {
		if err := completeInstall(s.opts.FS); err != nil {
			return nil, err
		}
	}
	if err := s.openDir(); err != nil {
		return nil, err
	}
	notices = append(s.Partial(), s.dir.Notices()...)
	for _, name := range s.dir.Queues() {
		_ = s.store.Encoder().Queues.Folders().Claim(name.Topic) // also for files that are not served; Declare reports a refusal
		log, err := s.dir.Open(name)
		if s.tolerates(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		s.queues[name] = s.newQueue(name, log)
	}
	if err := s.checkInventory(); err != nil || s.unreadable != nil {
		return notices, err
	}
	for _, name := range s.dir.Queues() {
		q := s.queues[name]
		notices = append(notices, q.log.Notices()...)
		text, err := q.open(unclean)
		if err = errors.Join(err, q.log.Rest()); err != nil {
			return nil, q.wrap(err)
		}
		s.use()
		if text != "" {
			notices = append(notices, compactlog.Notice{File: path.Join(compactlog.LogRoot, name.String()), Text: text})
		}
	}
	if err := s.dropStaleIndexes(); err != nil {
		return nil, err
	}
	s.dropDeletedPositions()
	lost, err := s.checkBeginnings(foreign)
	return append(notices, lost...), err
}

// dropStaleIndexes removes the index of each queue whose files a cut has taken. Later it might pass for that of the new files.
func (s *Service) dropStaleIndexes() error {
	if s.opts.ReadOnly {
		return nil
	}
	for topic := range s.store.Encoder().Compacted.All() {
		for of := range s.store.Reader().Queues(topic) {
			if name := (compactlog.Name{Topic: topic, QueueID: of.ID()}); !slices.Contains(s.dir.Queues(), name) {
				if err := s.queueOf(of).truncateIndexes(0); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// dropDeletedPositions completes the deletions that have removed the files of a queue, but not its position.
func (s *Service) dropDeletedPositions() {
	if s.opts.ReadOnly || s.store.LastDeletion() == 0 {
		return
	}
	for of := range s.store.Encoder().Queues.All() {
		name := compactlog.Name{Topic: of.Topic(), QueueID: of.ID()}
		if s.opts.Removals.DeletedAt(name.Topic) > 0 && !s.Has(name.Topic) && s.dir.Covered(name) > 0 {
			_ = s.queueOf(of).dropPosition(math.MaxInt64) // a full disk must still open
		}
	}
}

// open returns the text of a warning, or "".
func (q *queue) open(unclean bool) (string, error) {
	q.listed.Store(!unclean)
	if err := q.loadIndexes(); err != nil {
		return "", err
	}
	if !q.Has(q.name.Topic) && q.opts.Member == nil { // the files of a member may be ahead of its policy
		q.orphan = q.source() == nil
		q.unchecked.Store(true)
		if q.copied() <= q.floor() {
			return "", nil
		}
		return "not served, because the topic is deleted or no longer has " + compactlog.PolicyAttribute +
			"; restore config/topics.json, or delete the topic to remove the files", nil
	}
	lostQueue := q.source() == nil && q.opts.Member == nil // a member renews its floors when its group restores the queues
	if _, err := q.store.Encoder().Queues.Declare(q.name.Topic, q.name.QueueID); err != nil {
		return "", err
	}
	if lostQueue { // the removals in the log have not found it
		if err := q.opts.Removals.RenewFloors(); err != nil {
			return "", err
		}
	}
	end := q.floor()
	looksDeleted := q.copied() > end && q.endsWithDeletion() && q.opts.Member == nil
	if looksDeleted && !q.awaitsUnits(end, q.opts.Removals.DeletedAt(q.name.Topic)) {
		return q.startAgain(end) // the deletion was interrupted
	}
	return q.reconcile(unclean)
}

// takeOver prepares left-over files for a topic that is compacted again. The caller holds both turns.
func (q *queue) takeOver() (err error) {
	text := ""
	if _, end := q.logged(); q.orphan || q.copied() > end { // they belong to an earlier topic of that name
		text, err = q.startAgain(0)
	} else {
		text, err = q.reconcile(true)
	}
	q.unchecked.Store(err != nil)
	if text != "" {
		q.opts.Logger.Warn(text, "queue", q.name)
	}
	return err
}

// Ends yields the compacted queues, each with the queue offset after its last copy, or after its trim if that is later.
// A new message below either would be hidden.
func (s *Service) Ends() iter.Seq2[*consumequeue.Queue, int64] {
	return func(yield func(*consumequeue.Queue, int64) bool) {
		for _, q := range s.compacted() {
			if q.source() != nil && !yield(q.source(), max(q.copied(), q.floor())) {
				return
			}
		}
	}
}

// reconcile drops the copies from the first one that is missing or wrong. A power cut tears copies. RocketMQ leaves gaps, and keeps
// the copies of a queue that starts again at 0.
func (q *queue) reconcile(unclean bool) (string, error) {
	first, end := q.logged()
	c := comparison{queue: q, good: max(first, q.floor()), dense: q.log.Covered(), end: end, unclean: unclean}
	files := q.log.Files()
	for i := 1; i < len(files); i++ {
		if !files[i-1].Full && files[i].Start > files[i-1].Start+q.dir.Sizes().Log { // a round that has not saved its position
			c.dense = max(c.dense, files[i].First)
		}
	}
	for i, f := range files {
		gapped := f.End > c.dense && f.End-f.First > int64(f.Records)
		mayBeTorn := unclean && i >= len(files)-2
		if mayBeTorn || gapped || len(q.log.Notices()) > 0 {
			c.compare(f.End, 0)
		} else {
			c.sample(f.End)
		}
	}
	if c.err != nil || !c.differs {
		return "", c.err
	}
	return q.startAgain(c.good)
}

// A copy differs from its original only in the bytes of its position, and in its seal.
const positionFrom, positionTo = 28, 36

// isExactCopy reports whether a sound copy has all other bytes of its original.
func isExactCopy(e, original *compactlog.Entry) bool {
	afterPosition := func(e *compactlog.Entry) []byte { return e.Raw[positionTo : len(e.Raw)-e.Record.SealBytes()] }
	return bytes.Equal(e.Raw[:positionFrom], original.Raw[:positionFrom]) && bytes.Equal(afterPosition(e), afterPosition(original))
}

// comparison walks along the copies and the commit log.
type comparison struct {
	*queue
	good    int64 // the copies below this queue offset are right
	dense   int64 // from here on no round has made gaps
	end     int64 // of the consume queue
	unclean bool
	matched bool // some copy has its original
	differs bool
	err     error
}

func (c *comparison) goesOn() bool { return c.err == nil && !c.differs }

// compare checks the copies up to a queue offset, or only the next one.
func (c *comparison) compare(to int64, ahead int) {
	if !c.goesOn() {
		return
	}
	err := c.log.Scan(c.good, to, ahead, func(e *compactlog.Entry) bool {
		c.check(e)
		if c.goesOn() {
			c.good = e.QueueOffset + 1
		}
		return c.goesOn() && ahead == 0
	})
	c.err = cmp.Or(c.err, err)
}

// sample checks only the next copy and the last one before a queue offset. If the last differs, those between count as wrong too.
func (c *comparison) sample(to int64) {
	c.compare(to, 1)
	if !c.goesOn() {
		return
	}
	sampled := c.good
	c.good = max(c.good, to-1)
	c.compare(to, 1)
	if c.differs {
		c.good = sampled
	}
}

func (c *comparison) check(e *compactlog.Entry) {
	for at := max(c.good, c.dense); at < min(e.QueueOffset, c.end) && c.goesOn(); at++ {
		c.test(at, func(original *compactlog.Entry) bool { return compactlog.Key(&original.Record) != nil })
	}
	if e.QueueOffset >= c.end {
		tornTail := e.Err != nil && c.unclean && c.matched
		c.differs = c.differs || tornTail
		c.test(c.end-1, func(last *compactlog.Entry) bool {
			looksRestarted := !c.matched && c.good < c.end && last.StoreTime > e.StoreTime
			return looksRestarted && !c.awaitsUnits(c.end, 0)
		})
		return
	}
	c.test(e.QueueOffset, func(original *compactlog.Entry) bool {
		c.matched = true
		if e.Err == nil && isExactCopy(e, original) {
			return false
		}
		if !isCopy(e, original) {
			return true
		}
		if c.opts.ReadOnly {
			return e.Err == nil // else a read goes to the commit log
		}
		return c.replaceCopy(e.QueueOffset, original.Raw) != nil
	})
}

// replaceCopy overwrites a torn copy with its original. The index may have a wrong key for it, so the index is cut first:
// once the copy is sound, nothing shows that any more.
func (q *queue) replaceCopy(at int64, original []byte) error {
	if err := q.forgetFrom(context.Background(), at); err != nil {
		return err
	}
	return q.log.Mend(original)
}

// isCopy reports whether two records are the same message, although one may be torn.
func isCopy(e, original *compactlog.Entry) bool {
	bodyMayMatch := e.Err != nil || e.Record.BodyCRC == original.Record.BodyCRC
	return e.Size == original.Size && e.StoreTime == original.StoreTime && bodyMayMatch
}

// test asks whether the message at a queue offset shows a difference, if the commit log has it sound.
func (c *comparison) test(at int64, differs visitor) {
	if c.goesOn() && at >= 0 {
		c.err = c.readLogged(at, func(e *compactlog.Entry) bool {
			c.differs = e.Err == nil && differs(e)
			return true
		})
	}
}

// startAgain drops the copies from a queue offset on, and returns the text of a warning.
func (q *queue) startAgain(at int64) (string, error) {
	kept, err := q.cutSaving(at)
	return fmt.Sprintf("differs from the commit log, which counts from queue offset %d on%s", at, kept), err
}

// cutSaving cuts the log at a queue offset, after saving the records that the commit log cannot bring back. The text says where.
func (q *queue) cutSaving(at int64) (text string, err error) {
	if !q.opts.ReadOnly {
		name := path.Join(derive.KeepDir(q.opts.FS), fmt.Sprintf("compacted.%s.%d.%d.%d", q.name.Topic, q.name.QueueID, at, q.store.Now()))
		n, err := q.saveUnlogged(at, name)
		if err != nil {
			return "", err
		}
		if n > 0 {
			text = fmt.Sprintf("; %d other records are kept in %s", n, name)
		}
	}
	return text, q.cut(at)
}

func (q *queue) saveUnlogged(from int64, name string) (n int, _ error) {
	return archive.Save(q.opts.FS, name, q.log, from, func(e *compactlog.Entry) bool {
		keep := true
		_ = q.readLogged(e.QueueOffset, func(original *compactlog.Entry) bool { // after a failure it is kept
			keep = original.Err != nil || !isCopy(e, original)
			return false
		})
		return keep
	})
}
