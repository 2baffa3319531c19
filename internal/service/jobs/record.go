package jobs

import (
	"cmp"
	"math"

	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// This file is the part of an edit that tells the log about open jobs, by marks or by check points.

// record stores an attempt of a job, or that it waits. The job gets the attempt's values once the edit is stored.
func (e *edit) record(j *job, a attemptRecord) {
	if e.g.staysInPlace(j) {
		e.recordByMark(j, a)
	} else {
		e.recordByPoint(j, a)
	}
	e.bytes += len(a.lastError)
}

func (e *edit) recordByMark(j *job, a attemptRecord) {
	e.addAcksOfKey(j)
	e.marks = j.appendHeld(e.marks, a)
	e.records = true
	e.claim(j, func() {
		e.g.setLogged(j, held)
		e.g.follow(j, a)
	})
}

func (e *edit) recordByPoint(j *job, a attemptRecord) {
	e.addAcksOfKey(j)
	a = e.dateIfInLine(j, a)
	points := e.addPoint(j, j.gq, j.offset, a)
	e.ackPoints(j)
	e.claim(j, func() {
		j.points = points
		e.g.setLogged(j, pointed)
		e.g.follow(j, a)
	})
}

// dateIfInLine gives all jobs of an edit that only wait behind their keys the same times, so that they share check points.
// Those are due at once, so RocketMQ delivers them without delay.
func (e *edit) dateIfInLine(j *job, a attemptRecord) attemptRecord {
	if j.inLine() {
		e.now = cmp.Or(e.now, e.g.store.Now())
		j.since, j.deadline, a.deadline = e.now, e.now, e.now
	}
	return a
}

// follow makes a job agree with a stored attempt.
func (g *group) follow(j *job, a attemptRecord) {
	j.tries = a.tries
	g.setLastError(j, a.lastError)
	if j.hasHandler() { // most handlers are done before this
		g.keepRenewed(j)
	}
	switch {
	case j.state == waiting && !g.needsCopy(j):
	case !leased.has(j.state):
		g.schedule(j, due, a.deadline)
	case a.waits != noWait:
		g.schedule(j, delayed, a.deadline)
	case j.state == refused:
		g.schedule(j, refused, a.deadline)
	default:
		g.schedule(j, running, a.deadline)
	}
}

// countAttempt stores a job's attempts. After a crash the job returns at once, unless it has a check point.
func (e *edit) countAttempt(j *job) {
	if j.hasPoint() {
		e.record(j, j.until(j.deadline))
		return
	}
	e.addAcksOfKey(j)
	e.marks = j.appendHeld(e.marks, j.until(0))
	e.claim(j, func() { e.g.setLogged(j, counted) })
}

// addPoint enters a job's record, which lies at a queue offset, into the edit's last check point if it fits there, or else into a
// new one. It returns the job's new list of points.
func (e *edit) addPoint(j *job, gq *groupQueue, offset int64, a attemptRecord) []*pops.Point {
	point := e.checkPointOf(j, gq, a)
	if e.lastPoint > 0 {
		r := &e.revives[e.lastPoint-1]
		distance := offset - r.Record.StartOffset
		fits := len(r.Offsets) < revive.MaxOffsets && distance > 0 && distance <= math.MaxInt32
		if fits && isSameAttempt(&r.Record, &point) {
			r.Offsets = append(r.Offsets, offset)
			return r.alone
		}
	}
	point.StartOffset, point.Offsets = offset, []int64{offset}
	n := e.g.namesFor(j)
	// Queue 0 is the only revive queue that every broker reads.
	p := &pops.Point{Pop: point.Pop, Invisible: point.Invisible, Broker: n.broker, Place: names.Queue{Topic: n.reviveTopic}, Keyed: point.Keyed}
	e.g.newest.Store(p)
	gq.maxPop = max(gq.maxPop, p.Time)
	e.records = true
	e.addRevive(p, point)
	e.lastPoint = len(e.revives)
	r := &e.revives[e.lastPoint-1]
	r.alone = []*pops.Point{p}
	return r.alone
}

// checkPointOf returns the check point for an attempt, without offsets. Its time differs from that of the job's earlier check points,
// or their acknowledgements would end it too.
func (e *edit) checkPointOf(j *job, gq *groupQueue, a attemptRecord) revive.Record {
	r := revive.Record{
		Topic: gq.topic, Group: e.g.Name, QueueID: gq.ID, Time: max(j.since, gq.minPop, e.issued),
		CheckPoint: true, Tries: a.tries, Failed: a.waits != noWait, Suspended: a.isPostponed(),
		Keyed: e.g.hasOwnKey(j), LastError: cmp.Or(a.lastError, e.g.lastErrors[j]),
	}
	for _, old := range j.points {
		r.Time = max(r.Time, old.Time+1)
	}
	r.Invisible = a.deadline - r.Time
	inReceipt := cmp.Or(e.issued, max(0, j.issued), j.since)
	if mayHaveReceipt := a.waits == noWait && leased.has(j.state); mayHaveReceipt && inReceipt != r.Time {
		r.Since = inReceipt
	}
	return r
}

// isSameAttempt reports whether two check points differ only in their offsets.
func isSameAttempt(a, b *revive.Record) bool {
	samePop := a.Topic == b.Topic && a.QueueID == b.QueueID && a.Time == b.Time
	sameTimes := a.Invisible == b.Invisible && a.Since == b.Since
	sameOutcome := a.Tries == b.Tries && a.Failed == b.Failed && a.Suspended == b.Suspended && a.LastError == b.LastError
	return samePop && sameTimes && sameOutcome && a.Keyed == b.Keyed
}

func (e *edit) ackPoints(j *job) {
	for _, p := range j.points {
		if e.lastAck == 0 || e.revives[e.lastAck-1].Point != p {
			e.addRevive(p, revive.Record{})
			e.lastAck = len(e.revives)
		}
		r := &e.revives[e.lastAck-1]
		r.Offsets = append(r.Offsets, j.offset)
	}
}

func (e *edit) addRevive(p *pops.Point, r revive.Record) {
	r.Pop, r.Invisible, r.Broker = p.Pop, p.Invisible, p.Broker
	e.revives = append(e.revives, reviveRecord{Point: p, Record: r})
}

// namesFor returns the names for a new check point.
func (g *group) namesFor(j *job) pointNames {
	switch {
	case g.queue != nil:
		return g.queue.names
	case j.hasPoint():
		return pointNames{j.points[0].Place.Topic, j.points[0].Broker}
	}
	return g.chooseNames(Config{})
}

// hasOwnKey reports whether a job follows an order that RocketMQ's check points do not have. In a closed group, its check point or
// a mark with a deadline shows that. Any group counts attempts by marks.
func (g *group) hasOwnKey(j *job) bool {
	switch {
	case g.queue == nil:
		return j.hasKeyedPoint() || j.hasMark() && j.isRecorded()
	case g.order == Unordered:
		return false
	}
	isInOwnLine := j.line != nil && g.order.isOwn() // after an opening, a job gets its line only at the first round
	return isInOwnLine || j.hasKeyedPoint()
}

func (j *job) hasKeyedPoint() bool { return len(j.points) > 0 && j.points[0].Keyed }

// addTimer adds a revive record. Even one that is due goes through the timer, so that no acknowledgement overtakes its
// check point.
func (e *edit) addTimer(r *revive.Record, to names.Queue) error {
	encoder, pairs := e.g.store.Encoder(), pops.TimerProperties(r, to)
	properties, err := encoder.WithProperties("", pairs[:]...)
	if err != nil {
		return err
	}
	m := message.Message{Topic: names.TimerTopic, BornTimestamp: e.g.store.Now(), BornHost: encoder.Host, Body: r.AppendTo(nil), Properties: properties}
	return e.draft.Add(&m)
}
