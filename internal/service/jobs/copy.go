package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/ends"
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
func unitAt(q *consumequeue.Queue, at int64) (consumequeue.Unit, error) {
	if q == nil {
		return consumequeue.Unit{}, mappedfile.ErrOutOfRange
	}
	if _, end := q.Bounds(); ends.Of(q, end) <= at && at < q.NextOffset() {
		return consumequeue.Unit{}, errNotQueued
	}
	u, err := q.Get(at)
	if err == nil && u.IsFiller() {
		err = mappedfile.ErrOutOfRange
	}
	return u, err
}

// readUnit copies a message out of the log, as its worker sees it. It does not need mu.
func (g *group) readUnit(from pops.From, q *consumequeue.Queue, at int64, u *consumequeue.Unit, to *Stored) error {
	r, v, err := g.store.Reader().RecordOf(q, at, u)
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
		to.original = backlog.Original{QueueID: q.ID(), Offset: at, StoreTime: r.StoreTimestamp}
		to.rank = rank{at, lastTie}
		if g.readsLetters() {
			to.lastError = pops.LastErrorOf(&r)
		}
		return nil
	}
	to.original = backlog.OriginalOf(&r)
	to.takeHistory(at)
	if u.PhysicalOffset < g.Removals.DeletedAt(g.Topic) {
		return errRemoved
	}
	if !origin.IsFor(g.Name, q.Topic(), m.Properties) {
		return errForeign
	}
	if _, ok := m.Properties.Get(reserved.Owner); ok {
		to.topic = g.Topic
		m.QueueID, m.Properties = max(0, to.original.QueueID), m.Properties.Delete(reserved.Owner)
		m.Properties = m.Properties.Delete(reserved.InOrder)
	}
	return nil
}

// takeHistory removes the properties that tell of a job's past from the copy at a queue offset. The caller has set s.original.
func (s *Stored) takeHistory(at int64) {
	p := &s.Message.Properties
	s.lastError, _ = p.Get(reserved.LastError)
	*p = p.Delete(reserved.Original).Delete(reserved.StandIn).Delete(reserved.LastError)
	s.takeRank(at)
}

// takeRank finds the rank of the retry copy at a queue offset, and removes its property. A copy that does not name its original is
// older than all messages of the topic.
func (s *Stored) takeRank(at int64) {
	s.rank = rank{s.original.Offset, lastTie}
	if s.original.Offset < 0 {
		s.rank = rankAt(-1, at)
	}
	text, named := s.Message.Properties.Get(reserved.Rank)
	if !named {
		return
	}
	s.Message.Properties = s.Message.Properties.Delete(reserved.Rank)
	if r, ok := parseRank(text); ok {
		s.rank = r
	}
}

// readAt reads the message at a queue offset of one of the group's queues. It does not need mu.
func (g *group) readAt(k pops.QueueKey, at int64, to *Stored) error {
	q := g.store.Reader().Queue(g.TopicOf(k.From), k.ID)
	u, err := unitAt(q, at)
	if err != nil {
		return err
	}
	return g.readUnit(k.From, q, at, &u, to)
}

// readJob reads the message of a job.
func (g *group) readJob(j *job, to *Stored) error {
	if j.condition == removed || g.isRemoved(j) {
		return errRemoved
	}
	if j.physical < 0 {
		return mappedfile.ErrOutOfRange
	}
	q := g.store.Reader().Queue(j.gq.topic, j.gq.ID)
	u, err := unitAt(q, j.offset)
	if err != nil {
		return err
	}
	if err = g.readUnit(j.gq.From, q, j.offset, &u, to); err == nil {
		j.learn(&u, &to.Message)
		to.lastError = cmp.Or(g.lastErrors[j], to.lastError)
	}
	return err
}

// learn takes over what a job's record says about it.
func (j *job) learn(u *consumequeue.Unit, m *message.Message) {
	j.physical, j.size = u.PhysicalOffset, u.Size
	if j.gq.From != pops.FromTopic {
		j.earlier = max(0, m.ReconsumeTimes)
	}
}

// ErrSkipped reports a damaged message, which is logged too. The next Receive continues after it.
var ErrSkipped = errors.New("skips the job")

// reportLoss reports a message that the group passes over because it is damaged or deleted.
func (g *group) reportLoss(gq *groupQueue, at int64, err error) {
	if errors.Is(err, errForeign) || errors.Is(err, errRemoved) {
		return
	}
	g.logger.Error("a job is skipped, because its message is damaged or deleted", "topic", gq.topic, "group", g.Name, "queue", gq.ID, "offset", at, "err", err)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		g.damage = fmt.Errorf("group %s %w at topic %s, queue %d, offset %d: %w", g.Name, ErrSkipped, gq.topic, gq.ID, at, err)
		g.queue.wake()
	}
}

// addCopy adds a copy of a job's message, with further properties.
func (e *edit) addCopy(of *Stored, m message.Message, topic string, id int32, attempts int, more ...string) (err error) {
	encoder := e.g.store.Encoder()
	m.Topic, m.QueueID, m.ReconsumeTimes, m.StoreHost = topic, id, int32(attempts), message.Host{}
	m.Properties = reserved.ForRetry(m.Properties).Delete(message.PropertyMultiDispatch).Delete(message.PropertyCRC32)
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
	e.copies = append(e.copies, of.original.ID())
	if topic == e.g.DeadLetters() {
		e.dead = true
	} else if !e.retries {
		e.retries = topic != e.g.Pulled().Topic
	}
	return nil
}

func (e *edit) addRetryCopy(j *job, read *Stored, id int32, attempts int) error {
	m := &read.Message
	more := read.withOriginal(reserved.Owner, e.g.Name+" "+strconv.Itoa(int(m.QueueID)))
	if followsFromOriginal := read.rank.tie == lastTie; !followsFromOriginal {
		more = append(more, reserved.Rank, read.rank.String())
	}
	if m.Property(reserved.FirstPop) == "" {
		more = append(more, reserved.FirstPop, strconv.FormatInt(min(j.since, e.g.store.Now()), 10))
	}
	return e.addCopyWithError(read, e.g.TopicOf(pops.FromRetry), id, attempts, more)
}

// addCopyWithError is addCopy with the job's last error, if the copy has room for that.
func (e *edit) addCopyWithError(read *Stored, topic string, id int32, attempts int, more []string) error {
	if read.lastError != "" {
		err := e.addCopy(read, read.Message, topic, id, attempts, append(more, reserved.LastError, read.lastError)...)
		if !errors.Is(err, commitlog.ErrMessageIllegal) {
			return err
		}
	}
	return e.addCopy(read, read.Message, topic, id, attempts, more...)
}

// withOriginal adds the property that names the original, or else its stand-in.
func (s *Stored) withOriginal(namesAndValues ...string) []string {
	if s.original.Offset < 0 {
		return append(namesAndValues, reserved.StandIn, strconv.FormatInt(s.original.StandIn, 10))
	}
	return append(namesAndValues, reserved.Original, s.original.String())
}

// addDeadLetter leaves out as many of the store's properties as it must. The put has left room for the rest.
func (e *edit) addDeadLetter(read *Stored, attempts int) error {
	g, m := e.g, read.Message
	if e.addCopyWithError(read, g.DeadLetters(), 0, attempts, read.withOriginal(message.PropertyRetryTopic, g.Topic)) == nil {
		return nil
	}
	m.Properties = m.Properties.Delete(reserved.Original).Delete(reserved.FirstPop).Delete(message.PropertyRetryTopic)
	if e.addCopy(read, m, g.DeadLetters(), 0, attempts, message.PropertyRetryTopic, g.Topic) == nil {
		return nil
	}
	return e.addCopy(read, m, g.DeadLetters(), 0, attempts)
}

// move finishes a job and adds its copy for the retry topic. A rejected or exhausted job goes to the dead letters instead.
// lastError is that of a failure that the log has yet to learn, or "". After an error the job is still open.
func (e *edit) move(j *job, reject bool, lastError string) error {
	var read Stored
	g := e.g
	err := g.readJob(j, &read)
	read.lastError = cmp.Or(lastError, read.lastError)
	switch {
	case isLostCopy(j.gq, err):
		e.loseCopy(j)
		return nil
	case reader.IsGone(err):
		e.finish(j)
		e.then(func() { g.reportLoss(j.gq, j.offset, err) })
		return nil
	case err != nil:
	case !reject && !g.exhausted(j):
		defer func(use reserve.Use) { e.use = use }(e.use) // a retry finishes nothing, and the job can come again in place
		err = e.addRetryCopy(j, &read, 0, j.attempt())
	default:
		err = e.addDeadLetter(&read, j.attempt())
	}
	if err == nil {
		e.finish(j)
	}
	return err
}

func (g *group) exhausted(j *job) bool {
	return g.queue != nil && j.attempt() > 0 && j.attempt() >= g.queue.MaxAttempts()
}

// needsDeadLetter reports whether a job has used up its attempts, and is not known to be too large for a dead letter.
func (g *group) needsDeadLetter(j *job) bool { return g.exhausted(j) && j.condition != oversized }

// retryPause is the time after which a failed move is tried again, in ms.
const retryPause = 1000

// expire lets the jobs whose time is over come again, as many as fit into one edit.
func (g *group) expire(ctx context.Context, now int64) error {
	e := g.newEdit()
	for j := g.firstDue(now); j != nil && !e.full(); j = g.firstDue(now) {
		switch {
		case j.state == cancelled:
			g.finish(j)
		case j.hasHandler():
			g.prolong(j, now+j.taker.invisible)
		case g.needsCopy(j) || g.exhausted(j):
			e.moveDue(j, now)
		default:
			g.wait(j)
			j.endReceipt(-1)
		}
	}
	err := e.commit(ctx)
	for _, j := range e.jobs {
		if j.state == moving {
			g.keep(j, now)
		}
	}
	return err
}

// moveDue moves a job whose time is over, or keeps it.
func (e *edit) moveDue(j *job, now int64) {
	g := e.g
	g.beginMove(j)
	err := e.move(j, false, "")
	if err == nil {
		return
	}
	if g.exhausted(j) && errors.Is(err, commitlog.ErrMessageIllegal) {
		j.condition = oversized
		g.logger.Error("a job is too large for a dead letter, so it comes again", "topic", g.Topic, "group", g.Name, "err", err)
	}
	g.keep(j, now)
}

// keep handles a due job that could not be moved.
func (g *group) keep(j *job, now int64) {
	if g.queue == nil || !j.isReadable() || g.needsDeadLetter(j) {
		g.schedule(j, due, now+retryPause)
	} else {
		g.wait(j)
	}
}
