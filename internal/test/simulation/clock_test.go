package simulation

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
)

// clockState is what the simulation knows about the store's clock, besides its skew.
type clockState struct {
	wrong     int64     // the part of the skew that a correction will take back, ms
	wrongFrom int64     // the first time that the wrong clock has shown, ms
	jumped    int64     // sum of the forward jumps, ms
	moved     time.Time // of the last jump
	seen      []sighting
	ahead     []period // that a wrong clock has shown before their time
	witness   int64    // physical offset of a record that is old by a clock that has not gone back since; usually 0
	blotted   *record  // damage has made its time unreadable, until a peer repairs it; usually nil
}

// sighting says that the log ended at a physical offset, at a time of world.forward.
type sighting struct {
	end  int64
	when time.Time
}

// period is a range of store times in ms, with both ends.
type period struct{ from, to int64 }

// forward returns the time of a clock that has made only the forward jumps.
func (w *world) forward() time.Time { return time.UnixMilli(time.Now().UnixMilli() + w.clock.jumped) }

// moveClock makes the clock jump by some ms. It never shows a time before 1970.
func (w *world) moveClock(by int64) {
	by = max(by, 1-w.now())
	w.passDeadlines()
	w.skew.Add(by)
	w.clock.jumped, w.clock.moved = w.clock.jumped+max(0, by), time.Now()
	w.say("the clock shows %v", time.UnixMilli(w.now()).UTC())
}

func (w *world) jumpClock() {
	w.moveClock(pick[int64](w, -1, 1) * pick(w, 50*time.Millisecond, 20*time.Second, 2*time.Hour, 30*day).Milliseconds())
}

// setClockWrong makes the clock wrong until correctClock, also across restarts.
func (w *world) setClockWrong() {
	w.correctClock()
	w.clock.wrong = pick(w, 5000-w.now(), -300*day.Milliseconds(), 300*day.Milliseconds())
	w.moveClock(w.clock.wrong)
	w.clock.wrongFrom = w.now()
}

func (w *world) correctClock() {
	if w.clock.wrong > 0 {
		w.clock.ahead = append(w.clock.ahead, period{w.clock.wrongFrom, w.now()})
	}
	if w.clock.wrong != 0 {
		w.moveClock(-w.clock.wrong)
		w.clock.wrong = 0
	}
}

// bootWithWrongClock starts the machine with a wrong clock.
func (w *world) bootWithWrongClock() {
	w.stop(pick(w, alive, killed, powerCut))
	w.setClockWrong()
	w.open()
}

// writeWrongTimes leaves a run of wrong times in the log, and lets retention meet it.
func (w *world) writeWrongTimes() {
	if w.oneIn(2) { // the run follows young messages in the oldest segment
		w.outliveWrongTimes()
		w.put(w.drawMessage(plain))
	}
	w.setClockWrong()
	pick(w, w.putBurst, w.flood, w.flood, w.commitBatch)()
	w.settle()
	w.correctClock()
	if w.oneIn(2) {
		w.putBurst()
	}
	w.expireWith(rocketstore.ExpireOptions{OlderThan: time.Minute})
}

// outliveWrongTimes checks that retention passes all wrong times once the clock is right.
func (w *world) outliveWrongTimes() {
	w.correctClock()
	m := w.drawMessageTo(plain, queues[0])
	m.waited = w.waits(m)
	res, err := w.store.Put(w.ctx, m.Message)
	w.answered(m, res, err)
	if err != nil {
		return
	}
	w.sync()
	w.moveClock((15 * time.Minute).Milliseconds())
	w.sleep(2 * time.Second)
	w.clock.witness = res.PhysicalOffset
	w.expireWith(rocketstore.ExpireOptions{OlderThan: time.Minute})
	w.clock.witness = 0
}

// believed reports whether the store must take a record's time as it is.
func believed(r *record, now int64) bool {
	neverSet := time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	return r.StoreTimestamp <= now+time.Minute.Milliseconds() && (r.StoreTimestamp >= neverSet || now < neverSet)
}

// isOlderThanItShows reports whether a clock that was ahead has stamped a record.
func (w *world) isOlderThanItShows(r *record) bool {
	return slices.ContainsFunc(w.clock.ahead, func(p period) bool { return p.from <= r.StoreTimestamp && r.StoreTimestamp <= p.to })
}

// recordLogEnd remembers that the records after the present end of the log are younger than now.
func (w *world) recordLogEnd() {
	end := w.model.end
	for at := range w.model.acks { // they may still be in the write buffer
		end = max(end, at+1)
	}
	w.clock.seen = append(w.clock.seen, sighting{end, w.forward()})
}

// standIn returns the record with whose time a blotted record may count: the next believed one. For others it returns nil.
func (w *world) standIn(r *record, now int64) *record {
	if r != w.clock.blotted {
		return nil
	}
	i := slices.IndexFunc(w.model.log, func(later *record) bool { return later.PhysicalOffset > r.PhysicalOffset && believed(later, now) })
	if i < 0 {
		return nil
	}
	return w.model.log[i]
}

// mayBeOld reports whether a record may have reached an age, at a time of the store's clock. A record with a wrong time must
// really be that old, where a jump forward counts as time that has passed.
func (w *world) mayBeOld(r *record, age time.Duration, now int64) bool {
	if next := w.standIn(r, now); next != nil && w.mayBeOld(next, age, now) {
		return true
	}
	if believed(r, now) {
		return now-r.StoreTimestamp >= age.Milliseconds()
	}
	i := slices.IndexFunc(w.clock.seen, func(s sighting) bool { return s.end > r.PhysicalOffset })
	if i < 0 {
		i = len(w.clock.seen)
	}
	return i == 0 || w.forward().Sub(w.clock.seen[i-1].when) >= age
}

// isOld reports whether the store must know that a record has reached an age.
func (w *world) isOld(r *record, age time.Duration, now int64) bool {
	young := func(r *record) bool { return believed(r, now) && now-r.StoreTimestamp < age.Milliseconds() }
	if believed(r, now) {
		return !young(r)
	}
	return r.PhysicalOffset < w.clock.witness && !slices.ContainsFunc(w.model.log, func(later *record) bool {
		return later.PhysicalOffset > r.PhysicalOffset && later.PhysicalOffset <= w.clock.witness && young(later)
	})
}

// leastAge returns the age at which the rules or a call take any message, or 0.
func (w *world) leastAge() (age time.Duration) {
	for _, rule := range []time.Duration{w.opts.Retention.MaxAge, w.expiring.OlderThan} {
		if rule > 0 && (age == 0 || rule < age) {
			age = rule
		}
	}
	return age
}

// checkExpiredByAge checks that a call has left no old segment, of those that were full at a time and a physical offset.
func (w *world) checkExpiredByAge(o rocketstore.ExpireOptions, done rocketstore.Expired, had holdings, end, now int64) {
	next := w.model.start + w.shape.SegmentSize
	if o.OlderThan == 0 || o.Files > 0 || done.Kept != (rocketstore.Owed{}) || done.KeptFor != "" || next >= end || !w.unharmed() || w.model.skipped {
		return
	}
	if done.LogStart < w.model.start { // the store's own rules have gone on since
		return
	}
	if live := w.model.live(); len(live) == 0 || live[0].PhysicalOffset >= next { // without a record it is as old as the next one
		return
	}
	keeps := func(r *record) bool {
		staysForever := w.opts.Retention.Topic != nil && string(r.Topic) == rareTopic
		return had.serves(r) && r.PhysicalOffset < next && (staysForever || !w.isOld(r, o.OlderThan, now) || !w.isOld(cmp.Or(w.standIn(r, now), r), o.OlderThan, now))
	}
	if !slices.ContainsFunc(w.model.log, keeps) {
		fail("Expire has left the old segment at %d", w.model.start)
	}
}

// checkQuietStore checks that a call has left no message, if all records before a physical offset had MaxAge at a time.
func (w *world) checkQuietStore(o rocketstore.ExpireOptions, done rocketstore.Expired, end, now int64) {
	rules := &w.opts.Retention
	isHeld := o.Files > 0 || done.Kept != (rocketstore.Owed{}) || done.KeptFor != ""
	if rules.MaxAge == 0 || isHeld || w.opts.HoldDelayed || !w.unharmed() || w.model.skipped {
		return
	}
	isYoung := func(r *record) bool { return r.PhysicalOffset < end && (!believed(r, now) || !w.isOld(r, logAge, now)) }
	if slices.ContainsFunc(w.model.log, isYoung) {
		return
	}
	for _, r := range w.model.readable() {
		topic := string(r.Topic)
		isNeeded := topic == jobTopic || topic == keyedTopic || strings.HasPrefix(topic, "%") || len(w.store.ConsumerGroups(topic)) > 0
		if isMessage(r) && !isNeeded && r.PhysicalOffset < end {
			fail("MaxAge has left #%d at the age of %d ms", r.Flag, now-r.StoreTimestamp)
		}
	}
	w.say("the quiet store has no old message")
}
