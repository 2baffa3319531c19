package simulation

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	popstate "github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
)

// trimAny trims a queue anywhere, or tries that past its end.
func (w *world) trimAny() {
	q := w.drawQueue()
	end := w.model.nextOffset(q)
	if w.oneIn(10) {
		err := w.store.Trim(w.ctx, q.topic, q.id, end+mostRecords)
		if _, refused := errors.AsType[*rocketstore.OffsetError](err); !refused && w.ok("Trim", err) {
			fail("Trim accepts an offset past the end of %v", q)
		}
		return
	}
	w.trim(q, pick(w, end, max(0, end-1), w.rng.Int64N(end+1)))
}

func (w *world) trim(q queue, before int64) {
	w.hasTrimmed = true
	e := entry{Kind: catalog.Trim, Name: q.topic, QueueID: q.id, Before: before}
	w.removeMessages(e, func() error { return w.store.Trim(w.ctx, q.topic, q.id, before) })
}

// deleteAny deletes a topic. Sometimes a delivery is due at that very moment.
func (w *world) deleteAny() {
	topic := w.drawQueue().topic
	if w.oneIn(4) {
		m := w.drawMessage(pick(w, delayed, timed))
		m.waited = w.waits(m)
		res, err := w.store.Put(w.ctx, m.Message)
		w.answered(m, res, err)
		topic = m.Topic
		time.Sleep(min(time.Second, (time.Duration(m.due-w.now()) * time.Millisecond).Abs()))
	}
	w.deleteTopic(topic)
}

func (w *world) deleteTopic(topic string) {
	if topic == keyedTopic && w.usesKeys {
		w.deleteKeyedTopic(func() bool { return w.deleteMessages(topic) })
	} else {
		w.deleteMessages(topic)
	}
}

func (w *world) deleteMessages(topic string) bool {
	return w.removeMessages(entry{Kind: catalog.DeleteTopic, Name: topic}, func() error {
		err := w.store.DeleteTopic(w.ctx, topic)
		if groups := w.store.ConsumerGroups(topic); err == nil && (slices.Contains(groups, consumerGroup) || slices.Contains(groups, batchGroup)) {
			fail("the deleted topic %s has the groups %v", topic, groups)
		}
		return err
	})
}

// removeMessages runs a removal. After a success the log must hold it durably, for all earlier puts.
func (w *world) removeMessages(e entry, call func() error) (done bool) {
	m := w.model
	w.say("%v", e)
	m.asked = append(m.asked, e)
	e.At = m.written() - 1
	err := call()
	w.catchUp()
	if !w.ok("a removal", err) {
		return false
	}
	w.observe()
	m.asked = m.asked[:len(m.asked)-1]
	for _, r := range withClaims(m.stored()) {
		if !removes(e, r) || !m.serves(r) {
			continue
		}
		i := slices.IndexFunc(m.removals, func(stored entry) bool { return removes(stored, r) })
		if i < 0 {
			fail("the log does not remove #%d at %d after: %v", r.Flag, r.PhysicalOffset, e)
		}
		m.syncedRecord(m.removals[i].At)
	}
	m.keyed = m.keyed.without(func(u update) bool { return removes(e, u.record) && !m.hides(u.record) }) // they must be gone already
	w.settle()
	if w.oneIn(3) {
		w.readWhole(w.store, m)
	}
	return true
}

// removeAll removes every message. The store must then delete the old segments by itself, unless something is pending.
func (w *world) removeAll() {
	w.flood()
	w.sync()
	m := w.model
	start, end := m.start, m.end
	holdsIDs := w.holdsIDs()
	for _, q := range distinctQueues {
		if w.oneIn(2) {
			w.trim(q, m.nextOffset(q))
		} else {
			w.deleteTopic(q.topic)
		}
	}
	if w.oneIn(3) {
		w.arm(pick(w, alive, killed, powerCut))
	}
	w.sleep(3 * time.Second)
	if n := len(m.removals); n == 0 || m.removals[n-1].At < end || w.opts.Retention.FilesPerRound > 0 || !w.unharmed() {
		return
	}
	if w.opts.Backup != nil { // it may keep the segment
		return
	}
	next := m.start + w.shape.SegmentSize
	// Pending work that has ended meanwhile counts too, because the store looks again only in its next round.
	keeps := func(r *record) bool {
		return r.PhysicalOffset >= start && r.PhysicalOffset < next &&
			(isMessage(r) && !m.hides(r) || m.livesInLight(r) || waits(r) || isJobRecord(r) || holdsIDs && batchlog.IsTrailer(r))
	}
	if next < end && !slices.ContainsFunc(m.log, keeps) {
		fail("the log still starts at %d, although that segment has nothing live", m.start)
	}
}

// isMessage reports whether only a rule or a removal may take a record. The model of jobs judges retry copies.
func isMessage(r *record) bool {
	return r.SysFlag.Queued() && !names.OfStore(string(r.Topic)) && !strings.HasPrefix(string(r.Topic), names.RetryPrefix)
}

// growOld makes the rules for topics and for consumption meet old messages, of which a group has read some.
func (w *world) growOld() {
	if r := &w.opts.Retention; r.KeepUnconsumed || r.TopicAge != nil || r.Topic != nil {
		w.flood()
		w.consume()
		w.sleep(pick(w, time.Second, topicAge(jobTopic)))
		w.expireWith(rocketstore.ExpireOptions{OlderThan: time.Second})
	}
}

// limitsSize reports whether a rule or a call may delete messages of any age.
func (w *world) limitsSize() bool {
	r := &w.opts.Retention
	return r.MaxBytes > 0 || r.MaxDisk > 0 || r.DiskRatio > 0 || r.ForceRatio > 0 || w.expiring.MaxBytes > 0 || w.expiring.Force
}

// overridesGroups reports whether a rule or a call may delete what KeepUnconsumed keeps.
func (w *world) overridesGroups() bool {
	if r := &w.opts.Retention; r.RefuseWhenFull {
		return r.ForceRatio > 0 || w.expiring.Force
	}
	return w.limitsSize()
}

// keepLetters runs f, which ends no dead letter. Without an age and without force, retention must keep those of work queues.
func (w *world) keepLetters(f func()) {
	rules, m := &w.opts.Retention, w.model
	keeps := w.leastAge() == 0 && rules.TopicAge == nil && rules.ForceRatio == 0 && !w.expiring.Force && !w.inDeletion()
	before := map[*crew][]*record{}
	for _, c := range m.crews {
		if keeps && (rules.RefuseWhenFull || c.protected || c.MayExpire && c.remembers) && c.asked == nil && !m.skipped {
			before[c] = slices.DeleteFunc(m.lettersOf(c), func(r *record) bool { return message.Lookup(r.Properties, message.PropertyRetryTopic) == nil })
		}
	}
	f()
	for c, letters := range before {
		for _, r := range letters {
			if !slices.ContainsFunc(m.lettersOf(c), func(now *record) bool { return now.Flag == r.Flag }) {
				fail("retention has taken the dead letter #%d of %s at %d", r.Flag, c.name, r.PhysicalOffset)
			}
		}
	}
}

// countMissed runs f, which moves no offset. Each unread message that retention takes meanwhile must count as missed.
func (w *world) countMissed(f func()) {
	parts, m := (*assembly.Store)(w.store), w.model
	table := parts.Groups().Missed
	unread, before := map[popstate.Key][]*record{}, map[popstate.Key]int64{}
	for _, r := range m.readable() {
		k := popstate.Key{Topic: string(r.Topic), Name: batchGroup}
		offsets := (*assembly.Store)(w.store).GroupOffsets(k.Topic, k.Name)
		if isMessage(r) && k.Topic != keyedTopic && !m.drops.has(r) && len(offsets) > 0 && offsets[r.QueueID] <= r.QueueOffset {
			unread[k], before[k] = append(unread[k], r), table.Of(k)
		}
	}
	start, _ := w.store.Bounds()
	for k := range unread { // the model may have yet to see what is counted already
		unread[k] = slices.DeleteFunc(unread[k], func(r *record) bool {
			q := parts.Reader().Queue(k.Topic, r.QueueID)
			first, _ := parts.InLog(q)
			return r.PhysicalOffset < start && start > m.start || r.QueueOffset < first
		})
	}
	wasDeleting := w.inDeletion() || len(m.asked) > 0
	f()
	for k, list := range unread {
		gone := slices.DeleteFunc(list, func(r *record) bool { return m.serves(r) && !m.hides(r) })
		if n := table.Of(k) - before[k]; n < int64(len(gone)) && w.unharmed() && !wasDeleting && !m.skipped {
			fail("retention has taken %v from %v, but %d count as missed", numbers(gone), k, n)
		}
	}
}

// inDeletion reports whether retention may be pausing between two segments.
func (w *world) inDeletion() bool { return time.Since(w.deleting) <= longestPause }

// longestPause is the longest time between two segments of a pass.
const longestPause = 100 * time.Millisecond

// keepUnconsumed runs f, which moves no offset. It checks that KeepUnconsumed holds meanwhile.
func (w *world) keepUnconsumed(f func()) {
	var unread []*record
	// A run that is under way has read the offsets before its first deletion.
	if w.opts.Retention.KeepUnconsumed && !w.overridesGroups() && len(w.model.asked) == 0 && !w.inDeletion() {
		unread = slices.DeleteFunc(w.model.readable(), func(r *record) bool {
			hasLimit := w.opts.Retention.Topic != nil && string(r.Topic) == rareTopic && !w.opts.Retention.RefuseWhenFull
			return hasLimit || !isMessage(r) || w.model.compacts(queueOf(r)) || !slices.ContainsFunc([]string{consumerGroup, batchGroup}, func(group string) bool {
				offsets := (*assembly.Store)(w.store).GroupOffsets(string(r.Topic), group)
				return len(offsets) > 0 && offsets[r.QueueID] <= r.QueueOffset
			})
		})
	}
	w.keepLetters(func() { w.countMissed(f) })
	for _, r := range unread {
		copied := w.model.compacts(queue{topic: string(r.Topic)}) // the model of compaction checks what is served
		if !w.model.serves(r) && !copied || w.model.hides(r) {
			fail("retention has taken the unconsumed #%d at %d", r.Flag, r.PhysicalOffset)
		}
	}
}

// checkTrimmedByAge checks that TopicAge has taken the messages before a physical offset that were too old at a time.
func (w *world) checkTrimmedByAge(before, now int64) {
	w.checkRareLimit()
	rules := &w.opts.Retention
	if rules.TopicAge == nil || !w.unharmed() {
		return
	}
	hasJobs := slices.ContainsFunc(w.model.crews, func(c *crew) bool { return c.jobs != nil && (!c.MayExpire || !c.remembers) })
	afterYoung := map[queue]bool{}
	for _, r := range w.model.log[:len(w.model.log)-len(w.model.live())] { // the call may have deleted them after its trims
		afterYoung[queueOf(r)] = afterYoung[queueOf(r)] || !w.isOld(r, topicAge(string(r.Topic)), now) && !w.model.hides(r) && !w.model.serves(r)
	}
	for _, r := range w.model.readable() {
		topic := string(r.Topic)
		age := topicAge(topic)
		afterYoung[queueOf(r)] = afterYoung[queueOf(r)] || !w.isOld(r, age, now)
		kept := !isMessage(r) || age == 0 || hasJobs && topic == jobTopic || rules.KeepUnconsumed && len(w.store.ConsumerGroups(topic)) > 0
		if !kept && r.PhysicalOffset < before && !afterYoung[queueOf(r)] {
			fail("TopicAge has left #%d at the age of %d ms", r.Flag, now-r.StoreTimestamp)
		}
	}
}

var valueKeys = []string{"a", "a/1", "a/2", "b", "\x00\xff"}

// drawValues returns changes of values. They may need several records.
func (w *world) drawValues(n int) (list []entry) {
	for range n {
		e := entry{Kind: catalog.DeleteValue, Name: pick(w, valueKeys...)}
		if !w.oneIn(4) {
			e.Kind, e.Value = catalog.SetValue, pick(w, "", strconv.Itoa(int(w.rng.Uint32())), w.drawText(900, func(s string) string { return s }))
		}
		list = append(list, e)
	}
	return list
}

// setValues commits values alone or with messages, and reads them at once.
func (w *world) setValues() {
	b := &batch{}
	if w.oneIn(2) {
		b = w.drawBatch()
	}
	b.values = w.drawValues(pick(w, 1, 1, 2, 6))
	results, err := w.commit(w.store, b)
	e := b.values[len(b.values)-1]
	if got, ok, failed := w.store.Value(w.ctx, e.Name); err == nil && w.ok("Value", failed) && w.healthy() && !isValue(e, got, ok) {
		fail("right after the commit of %q it has %d bytes, found %t", e, len(got), ok)
	}
	w.answeredBatch(b, results, err)
	if err == nil {
		w.checkMarker(b)
	}
}

// expireValues makes retention meet values, and sometimes a fault too.
func (w *world) expireValues() {
	w.setValues()
	w.flood()
	if w.oneIn(2) {
		w.arm(pick(w, alive, killed, powerCut))
	} else if w.oneIn(3) { // between the base file and the segment
		f := fault{ops: []crashfs.Op{crashfs.OpRemove}, folder: "commitlog", skip: w.rng.IntN(2), err: syscall.EIO, death: pick(w, alive, killed, powerCut)}
		w.disk.locked(func() { w.disk.fault = &f })
	}
	w.expire()
}

func isValue(e entry, got []byte, found bool) bool {
	return e.Kind == unknownValue || found == (e.Kind == catalog.SetValue) && string(got) == e.Value
}

// values checks that a store has the values of exactly the batches that ever stayed in its log.
func (r reading) values() {
	prefix, want := pick(r.world, "", "", "a/"), r.model.lastValues()
	all, err := r.store.Values(r.ctx, prefix)
	if h := r.disk.state(); !r.ok("Values", err) || h.unsynced || h.death != alive { // a batch may wait behind a failed sync
		return
	}
	for _, key := range valueKeys {
		if !strings.HasPrefix(key, prefix) {
			delete(want, key)
		}
		if got, ok := all[key]; !isValue(want[key], got, ok) {
			fail("the value %q has %d bytes, found %t; want %q at %d", key, len(got), ok, want[key], want[key].At)
		}
	}
}
