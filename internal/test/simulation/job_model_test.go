package simulation

import (
	"bytes"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	popstate "github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const jobTopic = "Orders"

// crew is a consumer group that works on jobTopic.
type crew struct {
	name string
	workqueue.Options
	jobs   map[*record]*job // by the message's record in jobTopic; nil until the group is first opened
	queue  jobQueue         // or nil
	held   []*receipt
	pops   bool
	ranks  bool            // it goes by priority
	holder context.Context // of the next pop, or nil
	// receiving is set while the model has yet to learn of a handout.
	receiving bool

	protected bool // retention must keep its unread jobs and its dead letters

	handles   bool         // see usesHandles
	resumes   bool         // its workers find their jobs by the text of their receipts
	releases  bool         // its workers use Release
	remembers bool         // the store has its order and its attempts
	opened    int          // counts the openings of its queue
	limited   bool         // it may have a pause or a rate
	asked     *groupChange // whose batch has not appeared, or nil
	run       *sent        // of the last Repeat, or nil
}

func newCrews() []*crew {
	return []*crew{
		{name: "packers", MaxAttempts: 4},
		{name: "sorters", MaxAttempts: 3, Ordered: true},
		{name: "pickers", MaxAttempts: 2, Filter: "a || c", Cluster: "C", BrokerName: "b"},
	}
}

// fact is something that the store must know while its log reaches this physical offset. The zero value promises nothing.
type fact int64

// inMemory is a fact that ends with the store's process or term.
const inMemory fact = math.MaxInt64

// job is what one group has done with one message.
type job struct {
	redrivenAt int64 // physical offset of the copy that its last redrive has made, or 0
	replayed   int64 // a reset or a deletion has ended its copies before this physical offset

	*record
	handouts, attempt int
	unanswered        int    // the leases that may have counted an attempt, and then failed
	receipt           string // of the last handout
	deadline, latest  int64  // ms: of the last attempt or 0 if unknown, and of any attempt that the store may remember

	taken    fact // retention must keep it
	current  fact // attempt and deadline
	acked    fact
	failed   fact     // with lastError
	removed  fact     // a trim or a deletion has ended it
	replaced fact     // a put has taken its name, so only its worker may go on
	results  []*batch // that were to finish it
	source   *record  // from which its lost retry copy can be made again, or nil
	letter   *record  // its dead letter, if the log still has that

	lastError       string
	cancelledUnread bool  // only a reset that moves its queue back lets it come again
	keyTakenUntil   int64 // ms: it was cancelled, and its worker may keep its key back

	earlier   *job  // its state before the last change of its group, or nil
	changedAt int64 // the physical offset after that change

	mayBeAcked, mayBeRejected bool
	wentBack                  bool // a cut that has failed may have taken its end back
	nameless                  bool // it was redriven without a name
	ackedUnharmed             bool // no fault has kept its acknowledgement from the log
	mayBeReserved             bool // by a Receive that could not read it
	overtook                  bool // it was acknowledged before an earlier job of its run, so it may come again
	dropped                   bool // it need not come again
	hidden                    bool // it was removed before its first attempt
	repeats                   bool // damage has taken a record about jobs, so it may come again at any time; it is still pending
	excused                   bool // its own record is lost, so nothing is promised
}

func (c *crew) job(r *record) *job {
	if c.jobs[r] == nil {
		c.jobs[r] = &job{record: r}
	}
	return c.jobs[r]
}

// touched reports whether the store may count the message as a job.
func (j *job) touched() bool { return j.handouts > 0 || j.mayBeReserved }

// finished reports whether a job must not come again.
func (j *job) finished() bool {
	return j.acked != 0 || j.letter != nil || slices.ContainsFunc(j.results, func(b *batch) bool { return b.records != nil })
}

// isPending reports whether a job must come again.
func (j *job) isPending() bool { return !j.finished() && !j.mayBeAcked && !j.mayBeGone() && !j.excused }

// mayBeGone reports whether retention or a removal may have taken a job.
func (j *job) mayBeGone() bool { return j.dropped || j.hidden || j.removed != 0 }

// erratic reports whether the model cannot tell when and how often a job comes.
func (j *job) erratic() bool { return j.repeats || j.excused }

func (c *crew) selects(r *record) bool {
	matches := c.Filter == "" || string(message.Lookup(r.Properties, message.PropertyTags)) == "a"
	return string(r.Topic) == jobTopic && r.SysFlag.Queued() && matches
}

// mayHold reports whether the store may know the group as a work queue that keeps its jobs.
func (c *crew) mayHold() bool { return c.jobs != nil && !c.pops && !c.MayExpire }

// jobsOf returns the jobs for all messages that a group's filter selects, in the order of the log.
func (m *model) jobsOf(c *crew) (list []*job) {
	seen := map[int32]*job{}
	for _, r := range m.log {
		if c.jobs == nil || !c.selects(r) {
			continue
		}
		j := c.job(r)
		if twin := seen[r.Flag]; twin != nil && m.sent[r.Flag].undone { // a worker cannot tell two deliveries of a timer apart
			twin.excused, j.excused = true, true
		}
		j.dropped, j.hidden = j.dropped || j.handouts == 0 && !m.serves(r), j.handouts == 0 && m.hides(r)
		if s := m.sent[r.Flag]; s.nameIn(c) != "" && s.naming.follows {
			j.mayBeReserved = true
		}
		seen[r.Flag], list = j, append(list, j)
	}
	return list
}

// jobFor returns the job of which a message is an undamaged copy.
func (m *model) jobFor(c *crew, number int32, body []byte, properties message.Properties) *job {
	all := m.jobsOf(c)
	i := slices.IndexFunc(all, func(j *job) bool { return j.Flag == number })
	if s := m.sent[number]; s != nil && s.excused && m.skipped { // damage may have left only a copy
		for _, j := range all {
			j.excused = j.excused || j.Flag == number
		}
		j := c.job(&record{Flag: number})
		j.excused = true
		return j
	}
	if i < 0 {
		fail("%s has the job #%d, which is not among its messages", c.name, number)
	}
	got, want := properties.Map(), message.Properties(all[i].Properties).Map()
	for _, name := range []string{
		message.PropertyCRC32, message.PropertyRetryTopic, message.PropertyWait, "1ST_POP_TIME", "POP_OWNER", "_SYS_POP_RANK", "_SYS_ORIGINAL", "_SYS_POP_ID", "_SYS_LAST_ERROR",
		"_SYS_DIED", "_SYS_JOB_ID", "_SYS_JOB_ORIGINAL", "_SYS_JOB_NAME",
		"_SYS_FIRST_LETTER", message.PropertyMultiDispatch, message.PropertyMultiQueueOffset,
	} {
		delete(got, name)
		delete(want, name)
	}
	if !bytes.Equal(body, all[i].Body) || !all[i].excused && !maps.Equal(got, want) {
		fail("the job #%d of %s differs from its message: %.40q, want %.40q", number, c.name, got, want)
	}
	return all[i]
}

// isJobCopy reports whether a record is a retry or a dead letter of a work queue.
func isJobCopy(r *record) bool {
	return r.Topic[0] == '%' && string(r.Topic) != rareTopic && !bytes.HasSuffix(r.Topic, []byte("x"))
}

// isJobRecord reports whether a work queue has written a record.
func isJobRecord(r *record) bool {
	if batchlog.IsTrailer(r) {
		offsets := must(batchlog.DecodeTrailer(r.Body)).Offsets
		return len(offsets) > 0 && !slices.Contains([]string{consumerGroup, batchGroup, strayGroup}, offsets[0].Group)
	}
	return isJobCopy(r) || string(r.Topic) == names.JobsTopic ||
		bytes.HasPrefix(message.Lookup(r.Properties, message.PropertyRealTopic), []byte(names.RevivePrefix))
}

// mayHoldJobs reports whether a record lies in a queue of check points or of retries.
func mayHoldJobs(r *record) bool {
	topic := string(r.Topic)
	return topic == names.TimerTopic || strings.HasPrefix(topic, names.RevivePrefix) || isJobCopy(r) && strings.HasPrefix(topic, names.RetryPrefix)
}

// acceptJobCopy checks that there is a reason for a retry or a dead letter.
func (m *model) acceptJobCopy(r *record) {
	c := m.crews[slices.IndexFunc(m.crews, func(c *crew) bool { return strings.Contains(string(r.Topic), c.name) })]
	j := m.jobFor(c, r.Flag, r.Body, message.Properties(r.Properties))
	switch dead := string(r.Topic) == names.DeadLetterPrefix+c.name || string(r.Topic) == c.DeadLetters; {
	case j.erratic():
		if dead {
			j.letter = r
		}
	case j.PhysicalOffset < m.deletedAt(jobTopic):
		fail("the job #%d is copied to %s after the deletion of its topic", r.Flag, r.Topic)
	case dead && j.replaced != 0 && j.mayBeRejected:
		j.letter = r
	case !j.touched() && !c.receiving || j.finished():
		fail("the job #%d is copied to %s, although it is not open", r.Flag, r.Topic)
	case dead && !j.mayBeRejected && j.handouts+j.unanswered < c.MaxAttempts:
		fail("the job #%d of %s is a dead letter after %d attempts", r.Flag, c.name, j.handouts)
	case dead:
		j.letter = r
	}
}

// secure records that the log up to an offset holds all that the store knows about a job.
func (j *job) secure(end int64) {
	j.taken, j.current, j.acked = min(j.taken, fact(end)), min(j.current, fact(end)), min(j.acked, fact(end))
	j.failed = min(j.failed, fact(end))
}

// forget ends a group's receipts, and the facts that the log up to an offset does not hold.
func (c *crew) forget(end int64) {
	for _, h := range c.held {
		if isLeased := h.leased != 0 && h.leased <= fact(end) && h.leased == h.state.current; isLeased && c.resumes && h.state.replaced == 0 {
			continue
		}
		h.ended = !c.pops && !c.resumes
		if !h.ended { // the log may know the receipt
			h.unsure, h.until = true, math.MaxInt64
		}
	}
	for _, j := range c.jobs {
		j.restore(end)
		j.overtook = false
		for _, f := range []*fact{&j.taken, &j.current, &j.acked, &j.failed, &j.removed, &j.replaced} {
			if *f > fact(end) {
				*f = 0
			}
		}
		if j.letter != nil && j.letter.PhysicalOffset >= end {
			j.letter = nil
		}
	}
}

func (m *model) forgetJobs(end int64) {
	for _, c := range m.crews {
		c.forget(end)
	}
}

func (m *model) eachJob(f func(*job)) {
	for _, c := range m.crews {
		for _, j := range c.jobs {
			f(j)
		}
	}
}

// dropJobs records which jobs may go with a record that consumers have lost. Those are the unread ones of a group without
// protection, and all of a group that lets them expire. Force takes the unread ones of any group, and all that it could not copy.
func (m *model) dropJobs(r *record, forced, uncopied bool) {
	for _, c := range m.crews {
		for _, j := range c.jobs {
			mayRestOnIt := j.Flag == r.Flag || isJobRecord(r) && !m.serves(j.record)
			expires := c.MayExpire && j.Flag == r.Flag
			isUnread := j.record == r && j.taken == 0 && (forced || !c.protected)
			j.dropped = j.dropped || isUnread || j.source == r || uncopied && mayRestOnIt || expires
		}
	}
}

// checkProtected fails if retention takes a message that a protected group has yet to read. The workers demand the other jobs.
func (m *model) checkProtected(r *record) {
	for _, c := range m.crews {
		_, isLeasing := c.queue.(*leasingQueue)
		mayBeHandedOut := isLeasing || c.receiving // the model has yet to learn of that
		if !c.protected || !c.selects(r) || m.hides(r) || mayBeHandedOut {
			continue
		}
		j := c.job(r)
		mayWaitForKey := c.hasOrder() && (m.has(r) && !m.serves(r) || m.hasRetryCopy(c, j))
		if !j.touched() && j.isPending() && !j.repeats && !mayWaitForKey {
			fail("retention has taken the unread job #%d of %s at %d", r.Flag, c.name, r.PhysicalOffset)
		}
	}
}

// holdsJobState reports whether a work queue has written a record, or the record ends one of its timers.
func (m *model) holdsJobState(r *record) bool {
	return isJobRecord(r) || isDoneList(r) && slices.ContainsFunc(m.parts[r], isJobRecord)
}

// repeatJobs records a lost record about jobs. It may have ended an attempt from before a reset, whose time then holds again.
func (m *model) repeatJobs() {
	for _, c := range m.crews {
		if c.hasOrder() && !c.pops { // the record may have held messages that only waited behind their key
			for _, j := range m.jobsOf(c) {
				j.repeats = j.repeats || c.OrderByKey || m.deletes || m.start > 0
			}
		}
	}
	m.eachJob(func(j *job) {
		for state := j; state != nil; state = state.earlier {
			j.repeats, j.latest = j.repeats || state.touched(), max(j.latest, state.latest)
		}
	})
}

// goBack records that each message may come again, even one that a reset has skipped. A pending job must still come.
func (m *model) goBack() {
	m.repeatJobs()
	for _, c := range m.crews {
		for _, j := range m.jobsOf(c) {
			j.repeats = true
		}
	}
}

// loseJobRecord records that damage has taken a record for good. After a skip, the store cannot tell a check point from another timer,
// nor from the gap that a cut or retention has left in the queues about jobs. Its groups then go back.
func (m *model) loseJobRecord(lost *record) {
	m.skippedAt = m.end
	hasGap := m.wasCut || slices.ContainsFunc(m.ends.numbered, func(r *record) bool { return mayHoldJobs(r) && !slices.Contains(m.stored(), r) })
	if mayHoldJobs(lost) || hasGap {
		m.goBack()
	}
	if m.holdsJobState(lost) {
		m.repeatJobs()
	}
	for _, c := range m.crews {
		for _, j := range c.jobs {
			j.excused = j.excused || j.record == lost
			// The job comes again from the record before the lost one.
			if isJobCopy(lost) && lost.Flag == j.Flag && strings.Contains(string(lost.Topic), c.name) {
				j.source = j.record
				for _, r := range m.copiesOf(c, j) {
					if r.PhysicalOffset < lost.PhysicalOffset {
						j.source = r
					}
				}
				j.dropped = j.dropped || !m.serves(j.source) || m.hides(j.source)
			}
		}
	}
}

// copiesOf returns the retry copies of a job, in the order of the log.
func (m *model) copiesOf(c *crew, j *job) (all []*record) {
	for _, r := range m.log {
		if r.Flag == j.Flag && strings.HasPrefix(string(r.Topic), names.RetryPrefix+c.name) {
			all = append(all, r)
		}
	}
	return all
}

// undoJobs records that a cut cannot bring back a job whose records are all deleted or cut. A message that outlives its
// check point in a kept file is no help, because the group has passed it. The first half of a broken batch may repeat jobs.
func (m *model) undoJobs(from int64) {
	m.wasCut = true
	if m.skipped && from <= m.searchedAt() { // the next search for skipped records meets the gaps of this cut
		m.goBack()
	}
	if m.losesRenewedEnd(from) {
		m.repeatJobs()
	}
	for _, c := range m.crews {
		isFound := func(r *record) bool { return m.mayLeadTo(r, from) && !m.hasLostPoint(c, r, from) }
		for _, j := range c.jobs {
			j.repeats = j.repeats || j.changedAt > from // an interrupted cut may have set the group back
			for state := j; state != nil; state = state.earlier {
				stays := func(r *record) bool {
					return state.replayed <= r.PhysicalOffset && r.PhysicalOffset < from && isFound(r)
				}
				// Another group may keep the message, but this one has passed it once the job has a copy.
				wasCopied := slices.ContainsFunc(m.copiesOf(c, j), func(r *record) bool { return state.replayed <= r.PhysicalOffset && r.PhysicalOffset < from })
				hasMessage := isFound(j.record) && !wasCopied
				state.dropped = state.dropped || !hasMessage && !slices.ContainsFunc(m.copiesOf(c, j), stays)
			}
		}
	}
	for _, b := range m.batches {
		if b.records[0].PhysicalOffset < from && from <= b.last().PhysicalOffset && slices.ContainsFunc(b.records, m.holdsJobState) {
			m.repeatJobs()
		}
	}
}

// losesRenewedEnd reports whether a cut takes the only mark of a finished job, because retention has taken the mark that it repeats.
func (m *model) losesRenewedEnd(from int64) bool {
	expired := map[popstate.Place]bool{}
	for _, r := range m.log {
		if string(r.Topic) != names.JobsTopic {
			continue
		}
		k, marks, _ := popstate.DecodeMarks(r.Body)
		for _, mark := range marks {
			place := popstate.Place{Key: k, QueueKey: mark.Queue, Offset: mark.Offset}
			switch {
			case mark.Kind != popstate.MarkDone:
			case r.PhysicalOffset < from:
				expired[place] = !m.has(r)
			case expired[place]:
				return true
			}
		}
	}
	return false
}

// mayLeadTo reports whether a group can find a record in a log that ends at a physical offset.
func (m *model) mayLeadTo(r *record, end int64) bool {
	return m.serves(r) || m.has(r) && m.hasPoint(r, end)
}

// searchedAt returns the physical offset of the mark which says that the store has searched for the last skip, or the end of the log.
func (m *model) searchedAt() int64 {
	for _, r := range m.log {
		if string(r.Topic) != names.JobsTopic || r.PhysicalOffset < m.skippedAt {
			continue
		}
		if _, marks, _ := popstate.DecodeMarks(r.Body); len(marks) > 0 && marks[0].Kind == popstate.MarkRestored {
			return r.PhysicalOffset
		}
	}
	return m.end
}

// hasPoint reports whether a check point before a physical offset lists a record.
func (m *model) hasPoint(r *record, before int64) bool {
	return slices.ContainsFunc(m.log, func(stored *record) bool {
		return stored.PhysicalOffset < before && m.has(stored) && listingGroup(stored, r) != ""
	})
}

// hasLostPoint reports whether a group's last check point for a record before a physical offset has expired.
func (m *model) hasLostPoint(c *crew, r *record, before int64) bool {
	for _, stored := range slices.Backward(m.log) {
		if stored.PhysicalOffset < before && listingGroup(stored, r) == c.name {
			return !m.has(stored)
		}
	}
	return false
}

// listingGroup returns the group of a check point that lists a record, or "" if stored is anything else.
func listingGroup(stored, r *record) string {
	if !isTimer(stored) || !isJobRecord(stored) {
		return ""
	}
	p := must(revive.Decode(string(message.Lookup(stored.Properties, message.PropertyTags)), stored.Body))
	if p.CheckPoint && p.Topic == string(r.Topic) && p.QueueID == r.QueueID && slices.Contains(p.Offsets, r.QueueOffset) {
		return p.Group
	}
	return ""
}
