package simulation

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The model does not know when a pass runs, or what it chooses to copy. It reads the list, and wants a reason for each record that
// consumers or the store have lost.

// shelf is what a list of kept files names. It does not change.
type shelf struct {
	list *kept.List
	rows map[rowKey]row
	at   map[int64]bool // the physical offsets of the rows
}

// rowKey names a record in one of its queues. A queue offset would not, because a dropped queue gives it again.
type rowKey struct {
	queue
	physical int64
}

type row struct {
	offset int64 // in its queue
	bytes  []byte
	served bool // to consumers
}

// readShelf reads all records that a list names.
func readShelf(fsys mappedfile.FS, list *kept.List) shelf {
	s, files := shelf{list, map[rowKey]row{}, map[int64]bool{}}, kept.NewShelf(fsys, list)
	defer files.Close()
	var c kept.Chunk
	for _, name := range list.SortedQueues() {
		q := list.Queues[name]
		for at := q.Runs[0].From; at < q.End(); at = c.From + int64(len(c.Rows)) {
			if err := files.Read(name, kept.Span{From: at, To: q.End()}, math.MaxInt, &c); err != nil {
				fail("a kept file cannot be read: %v", err)
			}
			for i, stored := range c.Rows {
				raw, err := c.Record(i)
				if err != nil {
					fail("a kept record cannot be read: %v", err)
				}
				offset := c.From + int64(i)
				s.rows[rowKey{queue{name.Topic, name.ID}, stored.PhysicalOffset}] = row{offset, bytes.Clone(raw), offset >= q.First}
				s.at[stored.PhysicalOffset] = true
			}
		}
	}
	return s
}

// holdings says which records a store has: those of the log, and before it those that the list names.
type holdings struct {
	start int64 // of the log
	kept  shelf
}

// has reports whether a record, or its claim in a light queue, still exists.
func (h holdings) has(r *record) bool {
	if r.PhysicalOffset >= h.start {
		return true
	}
	_, named := h.kept.rows[rowKey{queueOf(r), r.PhysicalOffset}]
	return named
}

// serves is has without the records that stay only for a service.
func (h holdings) serves(r *record) bool {
	return r.PhysicalOffset >= h.start || h.kept.rows[rowKey{queueOf(r), r.PhysicalOffset}].served
}

// stored returns the kept records and those of the log.
func (m *model) stored() []*record {
	if len(m.kept.rows) == 0 {
		return m.live()
	}
	return slices.DeleteFunc(slices.Clone(m.log), func(r *record) bool { return r.PhysicalOffset < m.start && !m.kept.at[r.PhysicalOffset] })
}

// keptRecords returns the records before the log that their own queues still have.
func (m *model) keptRecords() []*record {
	return slices.DeleteFunc(slices.Clone(m.stored()), func(r *record) bool { return r.PhysicalOffset >= m.start || !m.has(r) })
}

// licence is what retention may take at the moment at which it deletes a segment or replaces the list.
type licence struct {
	anyAge bool          // a limit is exceeded, or the model cannot tell the age
	age    time.Duration // of the messages that are due, or 0
	topics bool          // TopicAge applies
	ruled  bool          // Topic does
	now    int64         // the store's clock, ms

	forced bool
	copies bool // even force must keep what is pending
}

// deletion is a moment at which retention gives something up.
type deletion struct {
	when   time.Time
	shown  int64 // the store's clock, ms
	forced bool
	bytes  int64 // of the segments and the kept files
}

// deletionNow may be called from the store's goroutines, with the disk's mutex.
func (w *world) deletionNow() deletion {
	return deletion{time.Now(), w.now(), w.model.forcing.Load(), logBytes(w.disk.power)}
}

// logBytes returns the length of the segments and the kept files.
func logBytes(fsys mappedfile.FS) (n int64) {
	entries, _ := fsys.ReadDir(layout.CommitLog) // a new store has no such folder
	for _, e := range entries {
		if !strings.HasPrefix(layout.CommitLog+"/"+e.Name(), layout.KeptList) {
			n += must(e.Info()).Size()
		}
	}
	return n
}

// licenceFor applies the rules and the call that is under way.
func (w *world) licenceFor(d deletion) licence {
	rules, call := &w.opts.Retention, &w.expiring
	exceeds := func(limit int64) bool { return limit > 0 && d.bytes > limit }
	goesOn := w.overLimit && d.when.Sub(w.deleting) <= longestPause // a pass plans before its first step
	w.overLimit = goesOn || exceeds(rules.MaxBytes) || exceeds(call.MaxBytes) || w.refusesAtMaxBytes() ||
		rules.MaxDisk > 0 || rules.DiskRatio > 0 || rules.ForceRatio > 0
	w.deleting = d.when
	l := licence{age: w.leastAge(), topics: rules.TopicAge != nil, ruled: rules.Topic != nil, now: d.shown, forced: d.forced}
	const longestRun = 2 * time.Second // a run reads the clock only at its start
	hasJumped := time.Since(w.clock.moved) < longestRun && (rules.MaxAge > 0 || l.topics)
	mayFinishCall := w.model.deletes && !w.unharmed() // after a fault, the store may finish the deletion of an earlier call
	l.anyAge = w.overLimit || hasJumped || mayFinishCall
	l.copies = !rules.NoKeptFiles && w.unharmed() && w.disk.space().inLife == plenty
	return l
}

// mayTake reports whether consumers may lose a message.
func (m *model) mayTake(l licence, r *record) bool {
	if l.ruled && m.topicRulesTake(r) {
		return true
	}
	if l.ruled && string(r.Topic) == rareTopic {
		l.age = 0
	}
	ownAge := topicAge(string(r.Topic))
	return l.anyAge || l.age > 0 && m.mayBeOld(r, l.age, l.now) || l.topics && ownAge > 0 && m.mayBeOld(r, ownAge, l.now)
}

// licencesFor returns those under which a record may have gone, since the store had some holdings.
func (m *model) licencesFor(r *record, was holdings) []licence {
	if r.PhysicalOffset < was.start {
		return m.commits
	}
	return append(slices.Clone(m.commits), m.segmentAt(r.PhysicalOffset).licence)
}

// hold checks what the store has lost, now that it has other holdings.
func (m *model) hold(now holdings) {
	was := m.holdings
	if now.start == was.start && now.kept.list == was.kept.list {
		return
	}
	if now.start > was.start && !m.deletes && len(m.removals) == 0 {
		fail("the log before %d was deleted without a rule", now.start)
	}
	m.holdings = now
	m.checkShelf(was)
	m.keyed.expire(func(r *record) bool { return was.serves(r) && !now.serves(r) })
	for _, r := range m.log[:len(m.log)-len(m.live())] {
		m.judgeMessage(r, was)
		for _, claim := range claimsOf(r) {
			m.judgeMessage(claim, was)
		}
		m.judgePending(r, was)
	}
	m.checkFinished(0)
}

// checkShelf checks that the list names only records that the store has had until now, unchanged, and leaves consumers no gap.
func (m *model) checkShelf(was holdings) {
	found, last := 0, map[queue]*record{}
	for _, r := range withClaims(m.log) {
		row, named := m.kept.rows[rowKey{queueOf(r), r.PhysicalOffset}]
		isOld, isShown := r.PhysicalOffset < m.start, !m.hides(r) && !m.drops.has(r)
		switch {
		case !named:
		case row.offset != r.QueueOffset || !isClaim(r) && !bytes.Equal(row.bytes, r.AppendTo(nil)):
			fail("the kept #%d at %d has changed: it has the offset %d in %v", r.Flag, r.PhysicalOffset, row.offset, queueOf(r))
		case isOld && (!was.has(r) || row.served && !was.serves(r) && isShown):
			fail("#%d at %d in %.20s was gone, and is back", r.Flag, r.PhysicalOffset, r.Topic)
		default:
			found++
		}
		if !isOld || !isMessage(r) || !isShown || m.isCopied(r) {
			continue
		}
		if earlier := last[queueOf(r)]; earlier != nil && !m.serves(r) {
			fail("consumers get the kept #%d of %v, but not the later #%d", earlier.Flag, queueOf(r), r.Flag)
		} else if m.serves(r) {
			last[queueOf(r)] = r
		}
	}
	isKnown := func(r *record) bool { return m.kept.at[r.PhysicalOffset] }
	if found != len(m.kept.rows) && !slices.ContainsFunc(m.lost, isKnown) {
		fail("the list names %d records, of which the log has had %d", len(m.kept.rows), found)
	}
}

// isCopied reports whether a compaction log may have a record. checkServed demands the live ones.
func (m *model) isCopied(r *record) bool {
	return string(r.Topic) == keyedTopic && (m.keyed.on || m.keyed.unsure)
}

// judgeMessage fails if consumers have lost a message that is neither removed, nor aged, nor over a limit.
func (m *model) judgeMessage(r *record, was holdings) {
	if !was.serves(r) || m.serves(r) || !isMessage(r) || m.hides(r) || m.drops.has(r) || m.isCopied(r) {
		return
	}
	if all := m.licencesFor(r, was); !slices.ContainsFunc(all, func(l licence) bool { return m.mayTake(l, r) }) {
		fail("the live #%d at %d in %.20s was deleted without a reason: it shows %d, and the rules were %+v", r.Flag, r.PhysicalOffset, r.Topic, r.StoreTimestamp, all)
	}
}

// judgePending excuses what force has taken because it could not copy it. checkFinished and the workers demand all the rest.
func (m *model) judgePending(r *record, was holdings) {
	isGone, isUnserved := was.has(r) && !m.has(r), was.serves(r) && !m.serves(r)
	if !isGone && !isUnserved {
		return
	}
	all := m.licencesFor(r, was)
	forced := slices.ContainsFunc(all, func(l licence) bool { return l.forced })
	uncopied := isGone && slices.ContainsFunc(all, func(l licence) bool { return l.forced && !l.copies })
	if isUnserved && !forced {
		m.checkProtected(r)
	}
	m.dropJobs(r, forced, uncopied)
	isPinned := m.shape.Transactions == rocketstore.StateTable && r.SysFlag.Transaction() != 0
	if s := m.sent[r.Flag]; s != nil && waits(r) && (uncopied || forced && isPinned) {
		s.excused = s.excused || s.kind != timed || m.timerOf(s).end == nil
	}
	if b := m.batchOf(r); uncopied && b != nil && b.last() == r {
		b.excused = true
	}
}
