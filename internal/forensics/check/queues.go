package check

import (
	"fmt"
	"maps"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// queueChecker compares the consume queues with the log. It looks up the unit of each record, and afterwards examines
// the units that matched no record.
type queueChecker struct {
	deletions     *derive.Deletions // nil until a record lacks its unit
	deletedTopics map[string]bool   // that are reported

	dir       *read.Dir
	out       *reporter
	log       *checkedLog
	loss      *tally
	deriver   *derive.Deriver
	tolerance delayTolerance

	byTopic  map[string]map[int32]*checkedQueue
	absent   map[string]map[int32]*absence // queues that have records but no files
	unread   map[string]bool               // topics whose folders cannot be listed
	awaited  map[string]bool               // see recordDestination
	merged   map[string]bool               // by folders.Fold; see inMergedLog
	notRead  bool                          // no queue can be read
	anyBatch bool                          // the store has a batch queue
	unitEnd  int64                         // end of the last record that a unit points to
	pool     unitfile.Pool
	cache    [1 << 15]*checkedQueue // see find

	current *read.LogRecord
	derived derive.Derived               // from the current record
	each    func(derive.Placement) error // compareClaim, bound once
}

// checkedQueue holds the state of one queue during the comparison.
type checkedQueue struct {
	read.QueueFiles
	units      unitfile.Reader
	ext        unitfile.Reader
	first, end int64             // bounds of the units on disk
	filled     int64             // index of the first unit that is not a filler
	firstUnit  consumequeue.Unit // the unit at filled
	lastRecord int64             // physical offset in the last unit
	found      runs              // units that matched a record or were reported
	batch      *follower[read.QueueUnit]
	logEnd     int64     // next queue offset according to the log
	claimedEnd int64     // queue offset after the last unit that is a foreign claim
	logged     bool      // the log has records of this queue
	recordEnd  int64     // physical end of the queue's last record
	late       *absence  // records past the last unit
	blank      *absence  // records whose unit is a filler
	before     *absence  // records before the first file
	deleted    *absence  // records of a deleted topic of the same name
	delays     delayRule // used only in the delay topic
}

// absence is a run of records that lack their queue units, redo units or index entries. It is part of the saved state.
type absence struct {
	// File and Offset are the position of the first record, or where its redo unit or index entry should be.
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	// From and To are queue offsets for the units of a queue, and physical offsets otherwise.
	From    int64 `json:"from"`
	To      int64 `json:"to"`
	Records int64 `json:"records"`
	Keys    int64 `json:"keys,omitempty"` // only for the index
	Last    int64 `json:"last,omitempty"` // physical offset of the last record; only from add
	// Topics counts the records by topic; only for the index.
	Topics map[string]int64 `json:"topics,omitempty"`
}

func (a *absence) clone() *absence {
	if a == nil {
		return nil
	}
	c := *a
	c.Topics = maps.Clone(a.Topics)
	return &c
}

func (a *absence) countTopic(topic []byte) {
	if a.Topics == nil {
		a.Topics = map[string]int64{}
	}
	if len(a.Topics) < finding.MaxKept || a.Topics[string(topic)] > 0 {
		a.Topics[string(topic)]++
	}
}

func (a *absence) add(r *read.LogRecord, queueOffset int64) *absence {
	if a == nil {
		a = &absence{From: queueOffset, To: queueOffset + 1}
		a.File, a.Offset = read.PlaceOf(r)
	}
	a.From, a.To = min(a.From, queueOffset), max(a.To, queueOffset+1)
	a.Records++
	a.Last = r.PhysicalOffset
	return a
}

func newQueueChecker(d *read.Dir, out *reporter, log *checkedLog, loss *tally, deriver *derive.Deriver, tolerance delayTolerance) *queueChecker {
	q := &queueChecker{
		dir: d, out: out, log: log, loss: loss, deriver: deriver, tolerance: tolerance,
		byTopic: make(map[string]map[int32]*checkedQueue), absent: make(map[string]map[int32]*absence),
		awaited: map[string]bool{}, merged: map[string]bool{},
	}
	q.each, q.deletedTopics = q.compareClaim, map[string]bool{}
	return q
}

// record compares the units of a record and returns the keys that belong in the index.
func (c *queueChecker) record(r *read.LogRecord) (unique, keys []byte, err error) {
	c.current = r
	c.recordDestination(r)
	x := &c.derived
	c.deriver.Derive(&r.Record, x)
	switch {
	case c.notRead:
	case r.SysFlag.Has(message.FlagInnerBatch) || c.anyBatch && c.inBatchQueue(r):
		if r.SysFlag.Queued() {
			err = c.compareBatch(c.byTopic[string(r.Topic)][r.QueueID], r)
		}
	case x.Queued:
		if q := c.find(r.Topic, r.QueueID); q == nil || !q.matchNext(r, x.Unit) {
			err = c.compareUnit(r, x.Own(&r.Record))
		}
		if err == nil {
			err = x.Light(&r.Record, c.each)
		}
	}
	return x.Unique, x.Keys, err
}

// inBatchQueue reports whether a record belongs to a batch queue.
func (c *queueChecker) inBatchQueue(r *read.LogRecord) bool {
	q := c.byTopic[string(r.Topic)][r.QueueID]
	return q != nil && q.batch != nil
}

// find returns a queue, or nil if it has no files. The cache in front of the maps pays off in BenchmarkCheck.
func (c *queueChecker) find(topic []byte, id int32) *checkedQueue {
	slot := &c.cache[(xxhash.Sum64(topic)+uint64(id))%uint64(len(c.cache))]
	if q := *slot; q != nil && q.QueueID == id && q.Topic == string(topic) {
		return q
	}
	q := c.byTopic[string(topic)][id]
	*slot = q
	return q
}

// matchNext is the fast path of compareUnit. It succeeds if the record's unit is correct, is already in the window, and
// directly follows the last matched unit.
func (q *checkedQueue) matchNext(r *read.LogRecord, want consumequeue.Unit) bool {
	n := len(q.found.list)
	if n == 0 || q.found.list[n-1].to != r.QueueOffset || r.QueueOffset < q.claimedEnd {
		return false
	}
	b := q.units.Buffered(unitfile.Pos(r.QueueOffset), consumequeue.UnitSize)
	if b == nil {
		return false
	}
	if u, err := consumequeue.Decode(b); err != nil || u != want {
		return false
	}
	q.found.list[n-1].to++
	q.logged, q.logEnd, q.recordEnd = true, max(q.logEnd, r.QueueOffset+1), r.PhysicalOffset+int64(r.Size)
	return true
}

// compareUnit compares the unit on disk with the one derived from the record.
func (c *queueChecker) compareUnit(r *read.LogRecord, p derive.Placement) error {
	q := c.find(p.Topic, p.QueueID)
	if c.leavesOut(r, p, q) {
		return nil
	}
	if q == nil {
		c.addAbsent(r, p)
		return nil
	}
	if deleted, err := c.ofDeletedTopic(r, q); deleted || err != nil {
		return err
	}
	i := p.QueueOffset
	if i < 0 {
		return nil
	}
	logged, logEnd, recordEnd := q.logged, q.logEnd, q.recordEnd
	q.logged, q.logEnd, q.recordEnd = true, max(q.logEnd, i+1), r.PhysicalOffset+int64(r.Size)
	c.suspectJump(p, logEnd, recordEnd)
	u, ok, err := q.units.Unit(i)
	unwritten := !ok || u == consumequeue.Unit{}
	if err == nil && unwritten && i >= q.end { // a running store may have written it since
		q.units.Invalidate()
		u, ok, err = q.units.Unit(i)
	}
	if err != nil {
		return err
	}
	if hidden, err := c.reportHidden(r, q, i, u); hidden || err != nil {
		return err
	}
	switch {
	case len(q.Segments) > 0 && unitfile.Pos(i) < q.Segments[0].Start:
		q.before = q.before.add(r, i)
		c.countNotQueued(q, i)
	case !ok || u == consumequeue.Unit{}:
		switch {
		case i < q.end: // scan has reported the missing unit
			c.countNotQueued(q, i)
		case logged && !c.deriver.Believes(p, logEnd, recordEnd):
			q.logEnd = logEnd
			c.countNotQueued(q, i)
			c.out.report(wrongField(r, "queue offset in "+read.QueueName(q.QueueFiles), fmt.Sprintf("about %d", logEnd), i))
		default:
			q.late = q.late.add(r, i)
			c.loss.of(q.name()).lagging.add(i)
		}
	case q.found.has(i):
		c.reportDuplicate(r, q, i)
	case u.IsFiller():
		q.found.add(i)
		q.blank = q.blank.add(r, i)
		c.countNotQueued(q, i)
	case u.PhysicalOffset == p.Unit.PhysicalOffset && u.Size == p.Unit.Size:
		q.found.add(i)
		return c.compareTagsCode(r, q, p, u)
	default:
		return c.reportMismatch(r, q, p, u)
	}
	return nil
}

// reportMismatch reports a unit that does not point to the record with its queue offset.
func (c *queueChecker) reportMismatch(r *read.LogRecord, q *checkedQueue, p derive.Placement, u consumequeue.Unit) error {
	owned, err := c.belongs(q, p.QueueOffset, u)
	if err != nil {
		return err
	}
	if owned {
		c.reportDuplicate(r, q, p.QueueOffset)
		return nil
	}
	c.countNotQueued(q, p.QueueOffset)
	if !u.Valid() {
		return nil // scan has reported the unit
	}
	q.found.add(p.QueueOffset)
	c.out.report(c.atUnit(q, p.QueueOffset, finding.Finding{
		Kind: finding.WrongUnit, Severity: finding.Error, Expected: unitText(p.Unit), Found: unitText(u),
		Text: fmt.Sprintf("unit %d of %s does not match its record at %d", p.QueueOffset, read.QueueName(q.QueueFiles), r.PhysicalOffset),
	}))
	return nil
}

// belongs reports whether a unit is correct for the record that it points to.
func (c *queueChecker) belongs(q *checkedQueue, index int64, u consumequeue.Unit) (bool, error) {
	rec, err := c.log.recordAt(u.PhysicalOffset)
	if rec == nil || err != nil {
		return false, err
	}
	return c.deriver.HasUnit(rec, q.Topic, q.QueueID, index, u), nil
}

func (c *queueChecker) reportDuplicate(r *read.LogRecord, q *checkedQueue, index int64) {
	c.countNotQueued(q, index)
	f := r.Finding(finding.OffsetTwice, finding.Warning, "the record claims queue offset %d of %s, which another record has", index, q.name())
	f.From, f.To = index, index+1
	c.out.report(f)
}

// addAbsent counts a record whose queue has no files.
func (c *queueChecker) addAbsent(r *read.LogRecord, p derive.Placement) {
	if c.unread[string(p.Topic)] {
		return
	}
	if err := consumequeue.CheckName(string(p.Topic), p.QueueID); err != nil {
		c.out.report(badHeader(r, "a topic and a queue id", fmt.Sprintf("%.80q/%d", p.Topic, p.QueueID), "the message is in no queue: "+err.Error()))
		return
	}
	ids := c.absent[string(p.Topic)]
	if ids == nil {
		ids = make(map[int32]*absence)
		c.absent[string(p.Topic)] = ids
	}
	hasRoom := len(c.absent) <= finding.MaxKept && len(ids) <= finding.MaxKept
	if a := ids[p.QueueID]; a != nil || hasRoom {
		c.countAbsent(p, a)
		ids[p.QueueID] = a.add(r, p.QueueOffset)
	} else {
		c.loss.overflow = true
	}
}

// loggedEnd returns a queue's next offset according to the log scanned so far, and whether it had any record.
func (c *queueChecker) loggedEnd(topic string, id int32) (int64, bool) {
	if q := c.byTopic[topic][id]; q != nil {
		return q.logEnd, q.logged
	}
	return 0, false
}

// atUnit sets a finding's file and offset to those of a unit.
func (c *queueChecker) atUnit(q *checkedQueue, index int64, f finding.Finding) finding.Finding {
	f.File, f.Offset = q.Dir, unitfile.Pos(index)
	if n, ok := storefs.SegmentOf(q.Segments, f.Offset); ok {
		f.File, f.Offset = q.Segments[n].File, f.Offset-q.Segments[n].Start
	}
	return f
}

func (c *queueChecker) close() {
	for _, ids := range c.byTopic {
		for _, q := range ids {
			q.units.Close()
			q.ext.Close()
			if q.batch != nil {
				q.batch.stop()
			}
		}
	}
}
