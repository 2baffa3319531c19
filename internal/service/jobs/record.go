package jobs

import (
	"cmp"
	"math"

	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// This file is the part of an edit that tells the log about open jobs, by marks or by check points.

// Record stores an attempt of a job, or that it waits. The job gets the attempt's values once the edit is stored.
func (e *Edit) Record(j *board.Job, a board.AttemptRecord) {
	switch {
	case j.Condition == board.Replaced:
		e.followReplaced(j, a)
		return
	case e.Group.StaysInPlace(j):
		e.recordByMark(j, a)
	default:
		e.recordByPoint(j, a)
	}
	e.bytes += len(a.LastError)
}

// followReplaced is Record for a job that the log has as finished. It ends instead of waiting for another attempt.
func (e *Edit) followReplaced(j *board.Job, a board.AttemptRecord) {
	e.Claim(j, func() {
		if a.Waits != board.NoWait {
			e.Group.Finish(j)
			return
		}
		e.Group.SetLogged(j, board.Pointed)
		e.Group.Follow(j, a)
	})
}

// RecordAgain stores the present attempt of a job whose marks a restart has ended.
func (e *Edit) RecordAgain(j *board.Job) {
	a := j.Until(j.Deadline)
	a.LastError = j.LastError
	e.Record(j, a)
}

func (e *Edit) recordByMark(j *board.Job, a board.AttemptRecord) {
	e.addAcksOfKey(j)
	e.Marks = j.AppendHeld(e.Marks, a)
	e.records = true
	e.Claim(j, func() {
		e.Group.SetLogged(j, board.Held)
		e.Group.Follow(j, a)
	})
}

func (e *Edit) recordByPoint(j *board.Job, a board.AttemptRecord) {
	e.addAcksOfKey(j)
	a = e.dateIfInLine(j, a)
	points := e.addPoint(j, a)
	e.ackPoints(j)
	e.Claim(j, func() {
		j.Points = points
		e.Group.SetLogged(j, board.Pointed)
		e.Group.Follow(j, a)
	})
}

// dateIfInLine gives all jobs of an edit that only wait behind their keys the same times, so that they share check points.
// Those are due at once, so RocketMQ delivers them without delay.
func (e *Edit) dateIfInLine(j *board.Job, a board.AttemptRecord) board.AttemptRecord {
	if j.InLine() {
		e.now = cmp.Or(e.now, e.Group.Store.Now())
		j.Since, j.Deadline, a.Deadline = e.now, e.now, e.now
	}
	return a
}

// countAttempt stores a job's attempts. After a crash the job returns at once, unless it has a check point.
func (e *Edit) countAttempt(j *board.Job) {
	if j.HasPoint() {
		e.Record(j, j.Until(j.Deadline))
		return
	}
	e.addAcksOfKey(j)
	e.Marks = j.AppendHeld(e.Marks, j.Until(0))
	e.Claim(j, func() { e.Group.SetLogged(j, board.Counted) })
}

// addPoint enters a job into the edit's last check point if it fits there, or else into a new one. It returns the job's new list
// of points.
func (e *Edit) addPoint(j *board.Job, a board.AttemptRecord) []*pops.Point {
	gq, offset := j.Queue, j.Offset
	point := e.checkPointOf(j, a)
	if e.lastPoint > 0 {
		r := &e.revives[e.lastPoint-1]
		distance := offset - r.Record.StartOffset
		fits := len(r.Offsets) < revive.MaxOffsets && distance > 0 && distance <= math.MaxInt32
		if fits && isSameAttempt(&r.Record, &point) {
			r.Offsets = append(r.Offsets, offset)
			return r.Alone()
		}
	}
	point.StartOffset, point.Offsets = offset, []int64{offset}
	n := e.Group.namesFor(j)
	point.Broker = n.Broker
	// Queue 0 is the only revive queue that every broker reads.
	p := pops.NewPoint(&point, names.Queue{Topic: n.ReviveTopic}, e.Group.newest.Load())
	e.Group.newest.Store(p)
	gq.MaxPop = max(gq.MaxPop, p.Time)
	e.records = true
	e.addRevive(p, point)
	e.lastPoint = len(e.revives)
	return p.Alone()
}

// checkPointOf returns the check point for an attempt, without offsets. Its time differs from that of the job's earlier check points,
// or their acknowledgements would end it too.
func (e *Edit) checkPointOf(j *board.Job, a board.AttemptRecord) revive.Record {
	r := revive.Record{
		Topic: j.Queue.Topic, Group: e.Group.Name, QueueID: j.Queue.ID, Time: max(j.Since, j.Queue.MinPop, e.issued),
		CheckPoint: true, Tries: a.Tries, Failed: a.Waits != board.NoWait, Suspended: a.IsPostponed(),
		Keyed: e.Group.HasOwnKey(j), LastError: cmp.Or(a.LastError, j.LastError),
	}
	for _, old := range j.Points {
		r.Time = max(r.Time, old.Time+1)
	}
	r.Invisible = a.Deadline - r.Time
	inReceipt := cmp.Or(e.issued, max(0, j.Issued), j.Since)
	if mayHaveReceipt := a.Waits == board.NoWait && board.Leased.Has(j.State); mayHaveReceipt && inReceipt != r.Time {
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

func (e *Edit) ackPoints(j *board.Job) {
	for _, p := range j.Points {
		if e.lastAck == 0 || e.revives[e.lastAck-1].Point != p {
			e.addRevive(p, revive.Record{})
			e.lastAck = len(e.revives)
		}
		r := &e.revives[e.lastAck-1]
		r.Offsets = append(r.Offsets, j.Offset)
	}
}

func (e *Edit) addRevive(p *pops.Point, r revive.Record) {
	r.Pop, r.Invisible, r.Broker = p.Pop(), p.Invisible, p.Broker
	e.revives = append(e.revives, reviveRecord{Point: p, Record: r})
}

// namesFor returns the names for a new check point.
func (g *Group) namesFor(j *board.Job) listing.PointNames {
	switch {
	case g.queue != nil:
		return g.queue.names
	case j.HasPoint():
		return listing.PointNames{ReviveTopic: j.Points[0].Place.Topic, Broker: j.Points[0].Broker}
	}
	return g.Tables.ChooseNames("", "", g.newest.Load())
}

// addTimer adds a revive record. Even one that is due goes through the timer, so that no acknowledgement overtakes its
// check point.
func (e *Edit) addTimer(r *revive.Record, to names.Queue) error {
	encoder, pairs := e.Group.Store.Encoder(), pops.TimerProperties(r, to)
	properties, err := encoder.WithProperties("", pairs[:]...)
	if err != nil {
		return err
	}
	m := message.Message{Topic: names.TimerTopic, BornTimestamp: e.Group.Store.Now(), BornHost: encoder.Host, Body: r.AppendTo(nil), Properties: properties}
	return e.draft.Add(&m)
}
