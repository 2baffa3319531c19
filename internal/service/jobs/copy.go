package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// errForeign reports a retry copy of another group. For this group the message does not exist.
var errForeign = fmt.Errorf("the copy belongs to another group: %w", mappedfile.ErrOutOfRange)

// errNotQueued reports a copy that is in the log, but not in its queue yet. A dispatch limit or a full disk holds it back.
var errNotQueued = errors.New("the message of a job has not reached its queue yet")

// unitAt returns the unit of a message. If there is none and none will come, the error matches mappedfile.ErrOutOfRange.
func (s *shared) unitAt(q *consumequeue.Queue, at int64) (consumequeue.Unit, error) {
	if q == nil {
		return consumequeue.Unit{}, mappedfile.ErrOutOfRange
	}
	if _, end := q.Bounds(); ends.Of(q, end) <= at && at < q.NextOffset() {
		return consumequeue.Unit{}, errNotQueued
	}
	u, err := s.Store.Reader().Unit(q, at)
	if err == nil && u.IsFiller() {
		err = mappedfile.ErrOutOfRange
	}
	return u, err
}

// readUnit copies a message out of the log, as its worker sees it. It does not need mu.
func (g *Group) readUnit(from pops.From, q *consumequeue.Queue, at int64, u *consumequeue.Unit, to *Stored) error {
	r, v, err := g.Store.Reader().RecordOf(q, at, u)
	if err != nil {
		return err
	}
	defer v.Release()
	m := to.setHeader(&r, g.Topic, q.ID())
	m.Body, m.Properties = append([]byte(nil), r.Body...), message.Properties(r.Properties)
	if to.topic = q.Topic(); to.topic != string(r.Topic) { // a light queue
		to.topic = string(r.Topic)
	}
	if from == pops.FromTopic {
		to.Origin = backlog.Original{QueueID: q.ID(), Offset: at, StoreTime: r.StoreTimestamp, Timed: timedID(m)}
		to.Rank = board.RankOf(at)
		if g.readsLetters() {
			to.LastError = pops.LastErrorOf(&r)
		}
		return nil
	}
	to.Origin = backlog.OriginalOf(&r)
	to.takeHistory(at)
	if u.PhysicalOffset < g.Removals.DeletedAt(g.Topic) {
		return errRemoved
	}
	if !origin.IsFor(g.Name, q.Topic(), m.Properties) {
		return errForeign
	}
	if _, ok := m.Properties.Get(reserved.Owner); ok {
		to.topic = g.Topic
		m.QueueID, m.Properties = max(0, to.Origin.QueueID), m.Properties.Delete(reserved.Owner)
		m.Properties = m.Properties.Delete(reserved.InOrder)
	}
	return nil
}

// timedID returns the id that a message of the topic states, or zero.
func timedID(m *message.Message) jobid.ID { return jobid.ParseTimed(m.Property(reserved.JobID)) }

// takeHistory removes the properties that tell of a job's past from the copy at a queue offset. The caller has set s.Origin.
func (s *Stored) takeHistory(at int64) {
	p := &s.Message.Properties
	s.LastError, _ = p.Get(reserved.LastError)
	_, s.Died = p.Get(reserved.Died)
	*p = p.Delete(reserved.Original).Delete(reserved.JobOriginal).Delete(reserved.StandIn).Delete(reserved.LastError).Delete(reserved.Died)
	s.takeRank(at)
}

// takeRank finds the rank of the retry copy at a queue offset, and removes its property. A copy that does not name its original is
// older than all messages of the topic.
func (s *Stored) takeRank(at int64) {
	s.Rank = board.RankOf(s.Origin.Offset)
	if s.Origin.Offset < 0 {
		s.Rank = board.RankAt(-1, at)
	}
	text, named := s.Message.Properties.Get(reserved.Rank)
	if !named {
		return
	}
	s.Message.Properties = s.Message.Properties.Delete(reserved.Rank)
	if r, ok := board.ParseRank(text); ok {
		s.Rank = r
	}
}

// ReadAt reads the message at a queue offset of one of the group's queues. It does not need mu.
func (g *Group) ReadAt(k pops.QueueKey, at int64, to *Stored) error {
	q := g.Store.Reader().Queue(g.TopicOf(k.From), k.ID)
	u, err := g.unitAt(q, at)
	if err != nil {
		return err
	}
	return g.readUnit(k.From, q, at, &u, to)
}

// readJob reads the message of a job.
func (g *Group) readJob(j *board.Job, to *Stored) error {
	if j.Condition == board.Removed || g.isRemoved(j) {
		return errRemoved
	}
	if j.Physical < 0 {
		return mappedfile.ErrOutOfRange
	}
	q := g.Store.Reader().Queue(j.Queue.Topic, j.Queue.ID)
	u, err := g.unitAt(q, j.Offset)
	if err != nil {
		return err
	}
	if err = g.readUnit(j.Queue.From, q, j.Offset, &u, to); err == nil {
		learn(j, &u, &to.Message)
		to.LastError = cmp.Or(j.LastError, to.LastError)
	}
	return err
}

// learn takes over what a job's record says about it.
func learn(j *board.Job, u *consumequeue.Unit, m *message.Message) {
	j.Physical, j.Size = u.PhysicalOffset, u.Size
	if j.Queue.From != pops.FromTopic {
		j.Earlier = max(0, m.ReconsumeTimes)
	}
}

// ErrSkipped reports a damaged message, which is logged too. The next Receive continues after it.
var ErrSkipped = errors.New("skips the job")

// reportLoss reports a message that the group passes over because it is damaged or deleted.
func (g *Group) reportLoss(gq *board.Queue, at int64, err error) {
	if errors.Is(err, errForeign) || errors.Is(err, errRemoved) {
		return
	}
	g.Logger.Error("a job is skipped, because its message is damaged or deleted", "topic", gq.Topic, "group", g.Name, "queue", gq.ID, "offset", at, "err", err)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		g.damage = fmt.Errorf("group %s %w at topic %s, queue %d, offset %d: %w", g.Name, ErrSkipped, gq.Topic, gq.ID, at, err)
		g.queue.wake()
	}
}

// AddCopy adds a copy of a job's message to queue 0 of a topic, with further properties.
func (e *Edit) AddCopy(of *Stored, m message.Message, topic string, attempts int, more ...string) (err error) {
	encoder := e.Group.Store.Encoder()
	m.Topic, m.QueueID, m.ReconsumeTimes, m.StoreHost = topic, 0, int32(attempts), message.Host{}
	m.Properties = reserved.ForRetry(m.Properties).Delete(message.PropertyMultiDispatch).Delete(message.PropertyCRC32)
	m.Properties = m.Properties.Delete(reserved.JobID).Delete(reserved.JobOriginal)
	if m.Properties, err = encoder.WithProperties(m.Properties, more...); err != nil {
		return err
	}
	if err := cmp.Or(encoder.CheckRoomForCRC(&m), encoder.CheckCopy(&m, 0)); err != nil {
		return err
	}
	size := commitlog.MinRecordSize + len(topic) + len(m.Body) + len(m.Properties)
	if err := e.draft.Add(encoder.WithoutTransaction(&m)); err != nil {
		return err
	}
	e.bytes += size
	e.copies = slices.AppendSeq(e.copies, of.Origin.IDs)
	switch topic {
	case e.Group.DeadLetters():
		e.dead = true
	case e.Group.TopicOf(pops.FromRetry):
		e.Retries = true
		e.addName(jobid.NameIn(e.Group.Name, m.Properties))
	}
	return nil
}

// AddRetryCopy adds a copy of a message for the group's retry topic.
func (e *Edit) AddRetryCopy(j *board.Job, read *Stored, attempts int) error {
	m := &read.Message
	more := read.withOriginal(reserved.Owner, e.Group.Name+" "+strconv.Itoa(int(m.QueueID)))
	if !read.Rank.IsOfMessage() {
		more = append(more, reserved.Rank, read.Rank.String())
	}
	if m.Property(reserved.FirstPop) == "" {
		more = append(more, reserved.FirstPop, strconv.FormatInt(min(j.Since, e.Group.Store.Now()), 10))
	}
	return e.addCopyWithError(read, e.Group.TopicOf(pops.FromRetry), attempts, more)
}

// addCopyWithError is AddCopy with the job's last error, if the copy has room for that.
func (e *Edit) addCopyWithError(read *Stored, topic string, attempts int, more []string) error {
	var reason []string
	if read.LastError != "" {
		reason = append(reason, reserved.LastError, read.LastError)
	}
	if read.blamesDeath {
		reason = append(reason, reserved.Died, "true")
	}
	if reason != nil {
		err := e.AddCopy(read, read.Message, topic, attempts, append(more, reason...)...)
		if !errors.Is(err, commitlog.ErrMessageIllegal) {
			return err
		}
	}
	return e.AddCopy(read, read.Message, topic, attempts, more...)
}

// withOriginal adds the property that names the original, or else its stand-in.
func (s *Stored) withOriginal(namesAndValues ...string) []string {
	if s.Origin.Offset < 0 {
		return append(namesAndValues, reserved.StandIn, strconv.FormatInt(s.Origin.StandIn, 10))
	}
	if s.Origin.Timed.IsTimed() {
		namesAndValues = append(namesAndValues, reserved.JobOriginal, s.Origin.Timed.String())
	}
	return append(namesAndValues, reserved.Original, s.Origin.String())
}

// addDeadLetter leaves out as many of the store's properties as it must. The put has left room for the rest.
func (e *Edit) addDeadLetter(read *Stored, attempts int) error {
	g := e.Group
	topic, more := g.DeadLetters(), read.withOriginal(message.PropertyRetryTopic, g.Topic)
	if g.queue != nil && g.queue.LetterTopic() != topic { // other groups may share it, and its readers may have names of their own
		topic, more = g.queue.LetterTopic(), append(more, reserved.Owner, g.Name)
		read.Message.Properties = reserved.WithoutJob(read.Message.Properties)
	}
	if e.addCopyWithError(read, topic, attempts, more) == nil {
		return nil
	}
	m := read.Message
	m.Properties = m.Properties.Delete(reserved.Original).Delete(reserved.FirstPop).Delete(message.PropertyRetryTopic)
	if e.AddCopy(read, m, topic, attempts, message.PropertyRetryTopic, g.Topic) == nil {
		return nil
	}
	return e.AddCopy(read, m, topic, attempts)
}

// move finishes a job and adds its copy for the retry topic. A rejected or exhausted job goes to the dead letters instead.
// lastError is that of a failure that the log has yet to learn, or "". After an error the job is still open.
func (e *Edit) move(j *board.Job, reject bool, lastError string) error {
	if j.Condition == board.Replaced && !reject {
		e.finish(j)
		return nil
	}
	var read Stored
	g := e.Group
	err := g.readJob(j, &read)
	read.LastError = cmp.Or(lastError, read.LastError)
	read.blamesDeath = g.died[g.placeOf(j)] && !reject && lastError == ""
	switch {
	case isLostCopy(j.Queue, err):
		e.loseCopy(j)
		return nil
	case reader.IsGone(err):
		e.finish(j)
		e.Then(func() { g.reportLoss(j.Queue, j.Offset, err) })
		return nil
	case err != nil:
	case !reject && !g.Exhausted(j):
		defer func(use reserve.Use) { e.use = use }(e.use) // a retry finishes nothing, and the job can come again in place
		err = e.AddRetryCopy(j, &read, j.Attempt())
	default:
		if err = e.addDeadLetter(&read, j.Attempt()); err == nil {
			e.tally.dead++
		}
	}
	if err == nil {
		e.finish(j)
	}
	return err
}

// chooseCopies decides whether the next retries are copies. A full store has no room for those, and they would make a job that may
// expire young again.
func (g *Group) chooseCopies() { g.SparesCopies = g.Store.Room().IsTight() || g.MayExpire(g.Key) }

// expire lets the jobs whose time is over come again, as many as fit into one edit.
func (g *Group) expire(ctx context.Context, now int64) error {
	g.chooseCopies()
	e, room := g.NewEdit(), g.Store.Room().Left()
	for j := g.FirstDue(now); j != nil && !e.full(); j = g.FirstDue(now) {
		if int64(e.bytes) > room { // one edit may be much of a small limit
			g.SparesCopies = true
		}
		g.countTimeout(j)
		switch {
		case j.State == board.Cancelled:
			g.Finish(j)
		case j.HasHandler():
			g.Prolong(j, now+j.Taker.Invisible)
		case j.Condition == board.Replaced:
			g.Finish(j)
		case g.NeedsCopy(j) && !g.awaitsLetter(j) || g.Exhausted(j):
			e.moveDue(j, now)
		default:
			g.Wait(j)
			j.EndReceipt(-1)
		}
	}
	err := e.Commit(ctx)
	for _, j := range e.jobs {
		if j.State == board.Moving {
			g.Keep(j, now)
		}
	}
	return err
}

// awaitsLetter reports whether a job of a closed work queue has used its attempts. It waits in place, and becomes a dead letter when
// the queue opens. As a retry copy, it would wait for a receiver.
func (g *Group) awaitsLetter(j *board.Job) bool {
	if g.queue != nil || !j.IsReadable() || g.Tables.ExpiryOf(g.Key) == listing.NoWorkQueue {
		return false
	}
	if j.Queue.From != pops.FromTopic && g.readJob(j, new(Stored)) != nil { // only a copy's record has the earlier attempts
		return false
	}
	most, err := g.Tables.ChooseAttempts(listing.Wish{Key: g.Key})
	return err == nil && j.Attempt() >= most
}

// moveDue moves a job whose time is over, or keeps it.
func (e *Edit) moveDue(j *board.Job, now int64) {
	g := e.Group
	g.BeginMove(j)
	err := e.move(j, false, "")
	if err == nil {
		return
	}
	if g.Exhausted(j) && errors.Is(err, commitlog.ErrMessageIllegal) {
		j.Condition = board.Oversized
		g.Logger.Error("a job is too large for a dead letter, so it comes again", "topic", g.Topic, "group", g.Name, "err", err)
	}
	g.Keep(j, now)
}
