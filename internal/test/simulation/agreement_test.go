package simulation

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/test/agreement"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

var allWays = flag.Bool("sim.allways", false, "end each history with a comparison, and use every way to ask, copy and cut in each")

// comparison is a closed store, and the ways that must agree about it.
type comparison struct {
	subject agreement.Subject
	ways    []agreement.Way
	// pastEnd lists the queues in which strayGroup is still past the end.
	pastEnd []names.Queue
	// trimmedPastEnd lists the queues that have lost their files, and with them an offset that a trim still names.
	trimmedPastEnd []names.Queue
	// survivors holds the numbers of the messages that are kept only for a service.
	survivors []int32
}

// compareCopies keeps a closed store for the ways to ask and to copy.
func (w *world) compareCopies() { w.keepForWays(false) }

// compareCuts keeps a closed store for the ways to cut.
func (w *world) compareCuts() { w.keepForWays(true) }

// keepForWays only copies the files. The ways have their own clocks, so they run when the history is over.
func (w *world) keepForWays(cuts bool) {
	defer w.open()
	pastEnd := w.stillPastEnd()
	w.stop(alive)
	live := w.model.live()
	if !w.model.clean || len(live) < 2 {
		return
	}
	c := comparison{subject: agreement.Subject{Files: copyFiles(w.disk.power), Options: w.shape, Now: w.now(), IDs: batchIDs}}
	c.pastEnd = pastEnd
	for _, r := range w.model.keptRecords() {
		if !w.model.serves(r) && !waits(r) {
			c.survivors = append(c.survivors, r.Flag)
		}
	}
	s := &c.subject
	s.Skipped = w.model.skipped
	s.Options.DelayLevels, s.Options.DedupWindow = w.opts.DelayLevels, w.opts.DedupWindow
	if slices.ContainsFunc(w.model.batches, func(b *batch) bool { return len(b.ids) > 0 && !believed(b.last(), w.now()) }) {
		s.IDs = nil // such an id takes its age from later records, which a copy may leave out; it then lasts one more window
	}
	if s.Options.NoIndex { // no file shows these sizes, so a copy may choose others
		s.Options.IndexSlots, s.Options.IndexEntries = 0, 0
	}
	for _, q := range distinctQueues {
		name := names.Queue{Topic: q.topic, ID: q.id}
		s.Queues = append(s.Queues, name)
		if w.model.isTrimmedPastEnd(q) {
			c.trimmedPastEnd = append(c.trimmedPastEnd, name)
		}
		s.Readers = append(s.Readers, agreement.Reader{Queue: name, Group: consumerGroup}, agreement.Reader{Queue: name, Group: batchGroup})
	}
	for _, q := range lightQueues {
		if w.usesLight {
			s.Queues = append(s.Queues, names.Queue{Topic: q.topic})
		}
	}
	for _, crew := range w.model.crews {
		if crew.jobs != nil {
			s.Crews = append(s.Crews, agreement.Crew{Topic: jobTopic, Group: crew.name, Options: crew.Options, Remembered: crew.remembers})
		}
	}
	needsRecord := false
	if cuts {
		// Recovery cuts at a damaged record. That is a choice only if a record follows, and it destroys the offsets of a trailer.
		r := live[len(live)-2-w.rng.IntN(min(len(live)-1, pick(w, 3, 10, 100)))]
		if part := w.model.partBefore(r); len(part) > 0 {
			r = part[0]
		}
		if r.PhysicalOffset <= live[0].PhysicalOffset || batchlog.IsTrailer(r) {
			return
		}
		s.Cut = r.PhysicalOffset
		sent := w.model.sent[r.Flag]
		likeDelivery := sent != nil && sent.kind == plain && message.Lookup(r.Properties, message.PropertyDelay) != nil // a program has put it again
		needsRecord = w.model.lostWorkBefore(s.Cut) || w.model.start > 0 && (waits(r) || likeDelivery || w.model.aloneShowsLoss(r, s.Cut))
		needsRecord = needsRecord || w.model.keyed.gaveUp // it may be the original of a copy that an earlier cut has left
		w.say("at %d", s.Cut)
	}
	for _, way := range agreement.Ways() {
		switch {
		case way.Name == "recovery" && needsRecord, // it destroys the record at the cut, so it knows less than the others
			way.Name == "recovery" && w.model.lostMarksFrom(s.Cut),                                 // it keeps their gap, so finished jobs come once more
			strings.HasPrefix(way.Name, "export") && w.model.hasLost(isDoneList),                   // an import knows more: it goes by names
			strings.HasPrefix(way.Name, "export") && w.model.keyed.gaveUp,                          // it finds values in the commit log that a cut gave up
			way.Name == "export" && w.model.hasLost(w.model.isRollback),                            // only a consumer offset may still know the end, and that is state
			(way.Name == "repair" || way.Name == "cut-back") && s.Cut < w.model.kept.list.Boundary, // it refuses, and names the remedy
			(follows(&way) || way.Name == "member") && w.model.kept.list.Boundary > w.model.start,  // a copy completes an interrupted pass
			follows(&way) && w.model.hasLost(isKeyed),                                              // the protocol carries only the commit log, where those bytes are gone
			way.Name == "convert" && w.model.keepsOversizedJob(),                                   // it refuses, and names the remedy
			way.Name == "why" && w.model.mayHaveTwinJobs():                                         // it counts messages
			continue
		}
		drawn := len(live)%max(1, way.Cost) == 0
		if !slices.Contains([]string{"backup", "Options.Backup", "restore"}, way.Name) { // further draws would change the pinned seeds
			drawn = w.oneIn(max(1, way.Cost))
		}
		if way.Fits(s) && (way.Kind == agreement.Cut) == cuts && (drawn || *allWays) {
			c.ways = append(c.ways, way)
		}
	}
	w.comparisons = append(w.comparisons, c)
}

// keepsOversizedJob reports whether a message that is kept alone has no room for the properties of a retry.
func (m *model) keepsOversizedJob() bool {
	const added = 256
	return slices.ContainsFunc(m.keptRecords(), func(r *record) bool {
		return isMessage(r) && !m.serves(r) && len(r.Properties)+added > math.MaxInt16
	})
}

// isTrimmedPastEnd reports whether a trim names an offset that a queue has forgotten, and has not given out again.
func (m *model) isTrimmedPastEnd(q queue) bool {
	forgot := slices.ContainsFunc(m.ends.numbered, func(r *record) bool { return queueOf(r) == q && m.ends.forgotten[r] })
	return forgot && slices.ContainsFunc(m.removals, func(e entry) bool {
		return e.Kind == catalog.Trim && e.Name == q.topic && e.QueueID == q.id && e.Before > m.nextOffset(q)
	})
}

// mayHaveTwinJobs reports whether one message may be two jobs of a group: after damage, or after both a reset and a redrive.
func (m *model) mayHaveTwinJobs() bool {
	twins := m.hasLost(isJobRecord)
	m.eachJob(func(j *job) { twins = twins || j.repeats && j.earlier != nil })
	return twins
}

// lostWorkBefore reports whether a skip has taken a trailer, an op message, a renewed half message, a delivery or a part of a job's
// batch before an offset. A cut must suppose that an unreadable record is the missing one.
func (m *model) lostWorkBefore(at int64) bool {
	return m.ends.trailerGap || m.hasLost(func(r *record) bool {
		b := m.batchOf(r)
		renewsHalf := string(r.Topic) == names.HalfTopic && message.Lookup(r.Properties, message.PropertyTransactionCheckTimes) != nil
		mayBeOfJobs := b != nil && (slices.ContainsFunc(b.records, isJobRecord) || catalog.Is(r)) // nothing else shows what a batch of the catalog was
		return r.PhysicalOffset < at && (batchlog.IsTrailer(r) || renewsHalf || string(r.Topic) == names.OpTopic ||
			!waits(r) && !isFirstDelivery(r) || mayBeOfJobs)
	})
}

// lostMarksFrom reports whether a skip has taken the marks of a work queue at or after an offset.
func (m *model) lostMarksFrom(at int64) bool {
	return at > 0 && m.hasLost(func(r *record) bool { return r.PhysicalOffset >= at && string(r.Topic) == names.JobsTopic })
}

func follows(w *agreement.Way) bool {
	return strings.HasPrefix(w.Name, "follow") || w.Name == "cut-back"
}

// movesGroups reports whether a way makes a store that treats a group past the end by its own state.
func movesGroups(w *agreement.Way) bool {
	copies := w.Kind == agreement.Copy && w.Name != "original"
	return copies || follows(w) || w.Name == "restore"
}

func isKeyed(r *record) bool { return string(r.Topic) == keyedTopic }

// isRollback reports whether a record is the op message of a transaction that its producer has rolled back.
func (m *model) isRollback(r *record) bool {
	number := m.numberOf(r)
	return string(r.Topic) == names.OpTopic && number != 0 && !commits(number)
}

// hasLost reports whether a skip has taken a record of some kind.
func (m *model) hasLost(is func(*record) bool) bool {
	return m.skipped && slices.ContainsFunc(m.ends.numbered, func(r *record) bool { return !names.IsLight(string(r.Topic)) && is(r) && !slices.Contains(m.log, r) })
}

// comparable returns the facts that a way must share with the others. Where strayGroup is past the end, a follower lowers the
// group. A backup opens as after a crash, which moves the end of the queue instead. An import continues an empty queue at its trim.
func (c *comparison) comparable(way *agreement.Way, facts agreement.Facts) agreement.Facts {
	facts = maps.Clone(facts)
	if movesGroups(way) {
		for _, q := range c.pastEnd {
			delete(facts, "offset "+q.String()+" "+strayGroup)
			dropEnd(facts, q)
		}
	}
	if strings.HasPrefix(way.Name, "export") {
		for _, q := range c.trimmedPastEnd {
			dropEnd(facts, q)
		}
	}
	return facts
}

// withoutSurvivors removes what an import has in addition, because it serves the message of a kept job to all consumers.
func (c *comparison) withoutSurvivors(got, want agreement.Facts) agreement.Facts {
	got = maps.Clone(got)
	for name, value := range got {
		isAdded := func(word string) bool {
			isOf := func(number int32) bool { return strings.Contains(word, fmt.Sprintf("#%d.", number)) }
			return slices.ContainsFunc(c.survivors, isOf) && !slices.Contains(strings.Fields(want[name]), word)
		}
		if kind, _, _ := strings.Cut(name, " "); !slices.Contains([]string{"messages", "unread", "works", "order"}, kind) {
			continue
		}
		if got[name] = strings.Join(slices.DeleteFunc(strings.Fields(value), isAdded), " "); got[name] == "" {
			delete(got, name)
		}
	}
	return got
}

// dropEnd removes the end of a queue from the facts.
func dropEnd(facts agreement.Facts, q names.Queue) {
	delete(facts, "end "+q.String())
	for name, value := range facts {
		if strings.HasPrefix(name, "offset "+q.String()+" ") {
			facts[name], _, _ = strings.Cut(value, " of ") // the end of the queue follows
		}
	}
}

// compare returns the first way that disagrees with the first way of its comparison, or nil.
func compare(t *testing.T, comparisons []comparison) *violation {
	for i, c := range comparisons {
		var first, want agreement.Facts
		for _, way := range c.ways {
			got, err := way.Run(t, &c.subject)
			if want == nil {
				first, want = got, got.AsWanted()
			}
			if strings.HasPrefix(way.Name, "export") {
				got = c.withoutSurvivors(got, want)
			}
			wrong := way.Differences(c.comparable(&way, want), c.comparable(&way, got))
			if err != nil {
				wrong = err.Error()
			}
			if wrong != "" && len(first) == 1 { // a refusal
				wrong += "instead of " + first.String()
			}
			if wrong != "" {
				return &violation{way.String(), fmt.Sprintf("in comparison %d, %v disagrees with %v:\n%s", i+1, &way, &c.ways[0], wrong)}
			}
		}
	}
	return nil
}
