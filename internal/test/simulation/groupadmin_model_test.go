package simulation

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	popstate "github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// groupChange is a change of a group that an operator has asked for.
type groupChange struct {
	kind    popstate.MarkKind // that shows its batch
	targets map[int32]int64   // of a reset, by queue id; empty for the start
	toEnd   bool
	sure    bool  // the model has seen all records
	end     int64 // of its batch, once that is stored
}

// marksOf returns a group's marks of one kind in a record.
func marksOf(r *record, c *crew, kind popstate.MarkKind) []popstate.Mark {
	if string(r.Topic) != names.JobsTopic {
		return nil
	}
	k, marks, _ := popstate.DecodeMarks(r.Body)
	return slices.DeleteFunc(marks, func(m popstate.Mark) bool { return k.Name != c.name || m.Kind != kind })
}

// shows reports whether a record belongs to the batch of a change.
func (s *groupChange) shows(c *crew, r *record) bool {
	if s.kind == popstate.MarkFollowed && batchlog.IsTrailer(r) { // a deletion may need no mark
		return slices.ContainsFunc(must(batchlog.DecodeTrailer(r.Body)).Offsets, func(o batchlog.Offset) bool { return o.Group == c.name && o.Offset < 0 })
	}
	return len(marksOf(r, c, s.kind)) > 0 || s.kind == popstate.MarkFollowed && len(marksOf(r, c, popstate.MarkEnded)) > 0
}

// acceptGroupChange applies the change that a batch holds, if any. All of the change must be in that batch.
// Only a redrive may take several, each with the mark that ends its letters.
func (m *model) acceptGroupChange(records []*record) {
	for _, c := range m.crews {
		s := c.asked
		if s == nil || slices.ContainsFunc(records, catalog.Is) || !slices.ContainsFunc(records, func(r *record) bool { return s.shows(c, r) }) {
			continue
		}
		s.end = endOf(records[len(records)-1])
		if s.kind != popstate.MarkRedriven {
			c.asked = nil
		}
		if s.kind == popstate.MarkRedriven || s.kind == popstate.MarkLetterRedriven {
			m.redrive(c, s, records)
		} else {
			m.move(c, s)
		}
	}
}

func (m *model) canReplay(j *job) bool { return m.serves(j.record) && !m.hides(j.record) }

// move applies a reset or a deletion.
func (m *model) move(c *crew, s *groupChange) {
	all, rewinds := m.jobsOf(c), map[int32]bool{}
	for _, j := range all {
		if j.QueueOffset >= s.targets[j.QueueID] && m.canReplay(j) && j.taken != 0 && !j.erratic() {
			rewinds[j.QueueID] = true
		}
	}
	for _, j := range all {
		replays := !s.toEnd && j.QueueOffset >= s.targets[j.QueueID] && m.canReplay(j)
		ends := s.toEnd || s.kind == popstate.MarkFollowed
		if !replays && !ends && (len(s.targets) == 0 || rewinds[j.QueueID]) {
			continue
		}
		was := j.save(s.end)
		switch {
		case replays:
			unsure := !s.sure || j.PhysicalOffset >= m.start && m.segmentAt(j.PhysicalOffset).bytes != nil || len(m.commits) > 0 // if its deletion came first, its retry stays
			*j = job{record: j.record, earlier: was, changedAt: j.changedAt, excused: j.excused, repeats: j.repeats || unsure && j.touched()}
			j.replayed, j.keyTakenUntil = s.end, was.keyTakenUntil // the worker of a cancelled job may still run
			if mayStayCancelled := was.cancelledUnread && s.kind == popstate.MarkMoved; mayStayCancelled {
				j.cancelledUnread, j.mayBeAcked = true, true
			}
		case ends:
			j.acked, j.mayBeReserved = fact(s.end), true
		default: // only the store knows how far the group had read
			j.dropped = true
		}
		for _, h := range c.held {
			h.unsure = h.unsure || h.state == j
		}
	}
}

// redrive checks that each dead letter returns once.
func (m *model) redrive(c *crew, s *groupChange, records []*record) {
	letters := m.lettersOf(c)
	for _, r := range slices.DeleteFunc(slices.Clone(records), func(r *record) bool { return !isJobCopy(r) }) {
		j := m.jobFor(c, r.Flag, r.Body, message.Properties(r.Properties))
		i := slices.IndexFunc(letters, func(letter *record) bool { return letter.Flag == r.Flag })
		if i < 0 {
			fail("#%d is redriven without a dead letter of its own", r.Flag)
		}
		// A reset may have replayed the message too. A letter without room for more properties has lost its place.
		unplaced := c.hasOrder() && (message.Lookup(r.Properties, reserved.Rank) == nil || message.Lookup(r.Properties, reserved.Original) == nil)
		twice := j.letter != letters[i] || unplaced || j.PhysicalOffset < m.deletedAt(jobTopic)
		was := j.save(s.end)
		*j = job{
			record: j.record, earlier: was, changedAt: j.changedAt, excused: j.excused, repeats: j.repeats || twice,
			handouts: max(1, j.handouts), taken: fact(s.end), current: fact(s.end), latest: j.latest, redrivenAt: r.PhysicalOffset,
		}
		j.keyTakenUntil, j.unanswered = was.keyTakenUntil, was.unanswered
		m.acceptRedriven(c, j, r)
		letters = slices.Delete(letters, i, i+1)
	}
}

// lettersOf returns the dead letters of a group that the store has, and that were neither redriven nor cancelled.
func (m *model) lettersOf(c *crew) (letters []*record) {
	for _, r := range m.log {
		if string(r.Topic) == names.DeadLetterPrefix+c.name && m.has(r) && !m.hides(r) {
			letters = append(letters, r)
		}
		for _, mark := range marksOf(r, c, popstate.MarkRedriven) {
			letters = slices.DeleteFunc(letters, func(letter *record) bool { return letter.QueueOffset < mark.Offset })
		}
		for _, mark := range slices.Concat(marksOf(r, c, popstate.MarkLetterRedriven), marksOf(r, c, popstate.MarkLetterCancelled)) {
			letters = slices.DeleteFunc(letters, func(letter *record) bool { return letter.QueueOffset == mark.Offset })
		}
	}
	return letters
}

// save keeps the job's state for a cut that takes back the batch which ends at a physical offset.
func (j *job) save(end int64) *job {
	was := *j
	j.earlier, j.changedAt = &was, end
	return &was
}

// restore takes back the changes that the log up to an offset lacks. A group that has gone back may stay there, so its jobs may repeat.
func (j *job) restore(end int64) {
	for j.earlier != nil && j.changedAt > end {
		now := *j
		*j = *j.earlier
		j.unanswered += now.unanswered
		j.handouts, j.latest, j.current = j.handouts+now.handouts, max(j.latest, now.latest), 0
		j.repeats = j.repeats || j.touched() || now.touched() || now.repeats // the damage may lie before the cut
		j.excused = j.excused || now.excused
		j.mayBeAcked = j.mayBeAcked || now.mayBeAcked
	}
}
