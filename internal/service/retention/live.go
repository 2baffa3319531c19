package retention

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file finds what is live. It changes nothing.

// survey is what a pass knows of the store. All its offsets are physical.
type survey struct {
	*Retainer
	demand
	segments []mappedfile.SegmentInfo // that may go
	start    int64                    // of the log
	aged     int64                    // end of the segments that have the demand's age
	reach    int64                    // a pass looks for dead bytes before it
	price    int64                    // see Retainer.copiesPerByte
	mayKeep  bool                     // new kept files are allowed

	served  []served
	young   int64 // each message that is too old for its own queue lies before it
	live    service.Live
	namedTo int64 // the holders were asked up to here; -1 before that
}

// served describes the messages that consumers can read in one queue, by their queue offsets.
type served struct {
	kept.Span
	queue  *consumequeue.Queue
	young  int64           // the first that neither its topic's age takes, nor the age of kept messages
	ownAge bool            // the age of segments does not apply
	unread removals.Unread // the first that a group keeps past an age, or math.MaxInt64
	firm   removals.Unread // the same for a limit on size
	job    removals.Unread // the same for work queues alone
}

// newSurvey returns nil if a demand leaves nothing to look for.
func (r *Retainer) newSurvey(d demand, seeksDead bool) (*survey, error) {
	s := &survey{Retainer: r, demand: d, segments: r.fullSegments(), namedTo: -1, price: r.copiesPerByte()}
	var end int64
	s.start, end = r.files.Log.Bounds()
	if end == 0 { // a late copy gets its kept files before its log, so they would all seem to be in the log
		return nil, nil
	}
	s.aged = r.agedEnd(s.segments, d.age)
	s.mayKeep = !r.Rules().NoKeptFiles && r.store.MayKeep()
	hasKept := !r.files.Kept.List().IsEmpty()
	switch removal := r.store.LastRemoval(); {
	case !seeksDead:
	case hasKept, s.start > 0 && r.lacksRoom() && !r.store.IsPlain(): // there may be nothing left to remove
		s.reach = math.MaxInt64
	case r.topics.haveDropped(): // the check points and retries of their jobs may follow the last trim by any distance
		s.reach = math.MaxInt64
	case removal > s.start:
		s.reach = removal + r.files.Log.SegmentSize()
	}
	s.reach = max(s.reach, r.store.Agreed())
	mayFindMore := seeksDead && (hasKept || d.byTopic && r.Rules().byTopic())
	if d.excess <= 0 && max(s.aged, s.reach) <= s.start && !mayFindMore {
		return nil, nil
	}
	return s, s.findServed()
}

// findServed lists the queues that have messages for consumers.
func (s *survey) findServed() error {
	unread, pastAge, pastLimits := s.store.Unconsumed(service.NoGrip), s.keptBy(service.PastAge), s.keptBy(service.PastLimits)
	asJobs := s.keptBy(service.AsJobs)
	for q := range s.files.Queues.All() {
		in := served{Span: s.store.Served(q), queue: q, unread: pastAge(q), firm: pastLimits(q), job: asJobs(q)}
		u, isRead := unread[q]
		if isRead && strings.HasPrefix(q.Topic(), names.RetryPrefix) { // a retry is dead once its group has read it
			in.From = max(in.From, u.Offset)
		}
		rules, ownAge := s.rulesOf(q.Topic())
		in.ownAge = ownAge
		s.leaveDropped(&in)
		if in.From >= in.To {
			continue
		}
		if err := s.findYoung(&in, rules.MaxAge); err != nil {
			return err
		}
		s.served = append(s.served, in)
	}
	if s.young > 0 {
		s.reach = max(s.reach, s.young+s.files.Log.SegmentSize())
	}
	return nil
}

// leaveDropped leaves out what DropFinished and the MaxBytes of a topic have taken after an open job, where no trim can.
func (s *survey) leaveDropped(in *served) {
	dropped := min(s.topics.droppedOf(in.queue), in.firm.Offset, in.To)
	if dropped > in.From {
		in.From = dropped
		s.noteOld(in.queue, dropped-1)
	}
}

// noteOld moves young past the message at a queue offset.
func (s *survey) noteOld(q *consumequeue.Queue, at int64) {
	u, err := s.engine.Reader.Unit(q, at)
	if err != nil || !u.Valid() || u.IsFiller() {
		u.PhysicalOffset = s.engine.Reader.Dispatched()
	}
	s.young = max(s.young, u.PhysicalOffset+1)
}

// keptBy returns a function that finds the first message of a queue that a group of at least some grip keeps.
func (s *survey) keptBy(least service.Grip) func(*consumequeue.Queue) removals.Unread {
	slowest := s.store.Unconsumed(least)
	return func(q *consumequeue.Queue) removals.Unread {
		if u, ok := slowest[q]; ok && !s.force {
			return u
		}
		return removals.Unread{Offset: math.MaxInt64}
	}
}

// findYoung applies the ages that go by single messages. Trims apply that of a topic too, but they stop at an open job.
func (s *survey) findYoung(in *served, topicAge time.Duration) error {
	rd := s.engine.Reader
	in.young = in.From
	pass := func(age time.Duration, to int64) (err error) {
		search, at := ages.Younger(age.Milliseconds(), s.store.Now()), in.young
		if age > 0 && at < to { // mostly the first message is young
			at, err = search.First(rd.Times(in.queue, search.Clock), in.young, in.young+1)
		}
		if err == nil && at > in.young {
			in.young, err = search.First(rd.Times(in.queue, search.Clock), in.young, to)
		}
		return err
	}
	k, _ := rd.KeptOf(in.queue)
	keptTo := min(k.End(), in.To)
	if in.ownAge {
		keptTo = 0
	}
	err := pass(s.age, keptTo)
	if err == nil && s.byTopic {
		err = pass(topicAge, in.To)
	}
	if in.young < keptTo { // the clock has gone back, if later segments seem older
		s.aged = 0
	}
	if last := min(in.young, in.unread.Offset) - 1; err == nil && last >= in.From {
		s.noteOld(in.queue, last)
	}
	return err
}

// ask lets the holders name what they need before a physical offset, unless they have.
func (s *survey) ask(ctx context.Context, d service.Deletion) error {
	if d.Before <= s.namedTo {
		return nil
	}
	s.live, s.namedTo = service.Live{}, d.Before
	for _, h := range s.engine.Holders {
		if err := h.Name(ctx, d, &s.live); err != nil {
			return err
		}
	}
	return nil
}

// liveSet is what stays if a limit takes the messages before some physical offset.
type liveSet struct {
	queues map[names.Queue]kept.Live
	byName map[names.Queue]*consumequeue.Queue
	// unreadAt is the physical offset of the oldest message that only a group keeps, and unreadBy its topic@group.
	unreadAt  int64
	awaitedAt int64 // the same without jobs; from there on, a segment goes only if a copy gains much
	unreadBy  string
}

// liveBefore returns at least what is live before the physical offset end, if a limit takes what lies before cutoff.
func (s *survey) liveBefore(end, cutoff int64) (*liveSet, error) {
	set := &liveSet{queues: map[names.Queue]kept.Live{}, byName: map[names.Queue]*consumequeue.Queue{}, unreadAt: math.MaxInt64}
	set.awaitedAt = math.MaxInt64
	for i := range s.served {
		in := &s.served[i]
		if takesAll := end <= max(cutoff, s.aged); takesAll && !in.ownAge && in.unread.Offset >= in.To {
			continue
		}
		from, err := s.firstLive(in, cutoff, set)
		if err != nil {
			return nil, err
		}
		set.add(in.queue, kept.Span{From: from, To: in.To}, true)
	}
	for q, needs := range s.live.Needs {
		for _, n := range needs {
			set.add(q, n.Span, false)
			if n.Served { // consumers must not read on across a gap, nor begin earlier than they do now
				first, _ := s.store.InLog(q)
				_, end := q.Bounds()
				set.add(q, kept.Span{From: max(n.From, first), To: end}, true)
			}
		}
	}
	for name, live := range set.queues {
		q := set.byName[name]
		if k, ok := s.engine.Reader.KeptOf(q); ok && live.First < k.End() {
			// What consumers have lost does not return. They have not lost what an interrupted pass has left in the log.
			live.First = max(live.First, k.Lower(s.engine.Reader.FirstInLog(q)))
		}
		set.queues[name] = kept.Live{First: live.First, Spans: kept.Merge(live.Spans)}
	}
	return set, nil
}

// firstLive returns the queue offset from which a queue's messages stay.
func (s *survey) firstLive(in *served, cutoff int64, set *liveSet) (int64, error) {
	byAge, err1 := s.offsetAt(in.queue, s.aged)
	bySize, err2 := s.offsetAt(in.queue, cutoff)
	if in.ownAge {
		byAge = 0
	}
	if in.ownAge && s.minAge > 0 { // the disk only hastens the store's age
		bySize = 0
	}
	byAge = max(byAge, in.young)
	from := max(in.From, min(byAge, in.unread.Offset), min(bySize, in.firm.Offset))
	keeper, refusesPuts := in.unread, s.excess > 0 && in.firm.Offset < in.To
	if refusesPuts {
		keeper = in.firm
	}
	if unread := max(from, keeper.Offset); unread < in.To && (refusesPuts || unread < max(byAge, bySize)) {
		_, u, _ := s.engine.Reader.NextUnit(in.queue, unread, in.To) // after a failure it may be the oldest
		if u.PhysicalOffset < set.unreadAt {
			set.unreadAt, set.unreadBy = u.PhysicalOffset, in.queue.Topic()+"@"+keeper.Group
		}
		if keeper.Offset < in.job.Offset {
			set.awaitedAt = min(set.awaitedAt, u.PhysicalOffset)
		}
	}
	return from, cmp.Or(err1, err2)
}

// offsetAt is reader.Reader.MinFor, but reads nothing for the physical offset 0.
func (s *survey) offsetAt(q *consumequeue.Queue, physical int64) (int64, error) {
	if physical == 0 {
		return 0, nil
	}
	return s.engine.Reader.MinFor(q, physical)
}

func (set *liveSet) add(q *consumequeue.Queue, span kept.Span, served bool) {
	name := reader.NameOf(q)
	live, known := set.queues[name]
	if !known {
		live.First, set.byName[name] = math.MaxInt64, q
	}
	if served && span.From < span.To {
		live.First = min(live.First, span.From)
	}
	live.Spans = append(live.Spans, span)
	set.queues[name] = live
}

// sortedQueues returns the queues in the order of a kept file.
func (set *liveSet) sortedQueues() []names.Queue {
	return slices.SortedFunc(maps.Keys(set.queues), names.Queue.Compare)
}

// needsWithin yields each need that has records between two physical offsets, with their number.
func (s *survey) needsWithin(from, to int64) iter.Seq2[service.Need, int64] {
	return func(yield func(service.Need, int64) bool) {
		if from >= to {
			return
		}
		for q, needs := range s.live.Needs {
			first, end := s.offsetsWithin(q, from, to)
			for _, need := range needs {
				records := min(need.To, end) - max(need.From, first)
				if records > 0 && !yield(need, records) {
					return
				}
			}
		}
	}
}

// pending counts what the holders need between two physical offsets.
func (s *survey) pending(from, to int64) service.Counts {
	n := s.pinned(from, to)
	for need, records := range s.needsWithin(from, to) {
		n.Add(need.Each, records)
	}
	return n
}

// hasStateOfJobs reports whether records between two physical offsets are needed for jobs whose messages may lie elsewhere.
func (s *survey) hasStateOfJobs(from, to int64) bool {
	for need := range s.needsWithin(from, to) {
		if need.OfJobs {
			return true
		}
	}
	return false
}

// pinned is pending for the pins alone.
func (s *survey) pinned(from, to int64) (n service.Counts) {
	for _, pin := range s.live.Pins {
		if from <= pin.Physical && pin.Physical < to {
			n.Add(pin.Counts, 1)
		}
	}
	return n
}

// offsetsWithin returns the queue offsets between two physical offsets, with the damaged units next to them.
func (s *survey) offsetsWithin(q *consumequeue.Queue, from, to int64) (first, end int64) {
	rd, strays := s.engine.Reader, service.NewStrays(s.engine.Store)
	first, _ = rd.MinFor(q, from) // the pass reports an unreadable queue
	if start, _ := rd.Bounds(); from == start {
		first, _ = strays.Before(q, first, 0)
	}
	end, _ = rd.MinFor(q, to)
	for _, last := q.Bounds(); end < last; end++ {
		physical, found := strays.Sound(q, end)
		if !found {
			var stray service.Stray
			stray, found, _ = strays.Find(q, end)
			physical = stray.Physical
		}
		if !found || physical >= to {
			break
		}
	}
	return first, end
}
