package compactor

import (
	"cmp"
	"encoding/json"
	"math"
	"path"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// A reader that has seen a value must also see its deletion. So a deletion stays for [Options].KeepDeletions after the round that
// has dropped the value. Its store time does not count: it may have waited long for that round, and the clock may have been wrong.

// defaultKeepDeletions is Kafka's default too.
const defaultKeepDeletions = 24 * time.Hour

// sighting says that rounds had covered the deletions below a queue offset at some time.
type sighting struct {
	End  int64 `json:"end"`
	Time int64 `json:"time"` // ms
}

// deletions is what a queue knows about its kept deletions. rewriting guards it.
type deletions struct {
	sightings []sighting // in order
	loaded    bool
	saved     []sighting
	bytes     int64 // that the last round has kept
}

// sightingsFile is JSON: a list of sightings. Without it, the time starts again at the next round.
func (q *queue) sightingsFile() string {
	return path.Join(compactlog.OwnRoot, q.name.String(), "deletions")
}

func (s *Service) keepTime() int64 {
	return cmp.Or(s.opts.KeepDeletions, defaultKeepDeletions).Milliseconds()
}

// sightings returns those that still describe the log. The caller holds rewriting.
func (q *queue) sightings() []sighting {
	d := &q.deletions
	if !d.loaded && q.log.Covered() > 0 {
		text, _ := q.readFile(q.sightingsFile()) // most queues have none
		d.saved = parseSightings(text)
		d.sightings = slices.Clone(d.saved)
	}
	d.loaded = true
	d.sightings = slices.DeleteFunc(d.sightings, func(s sighting) bool { return s.End > q.log.Covered() }) // after a cut
	if len(d.sightings) == 0 {
		d.bytes = 0
	}
	for i := range d.sightings { // the clock may have been ahead
		d.sightings[i].Time = min(d.sightings[i].Time, q.sightingTime())
	}
	return d.sightings
}

// parseSightings returns nil for a damaged file.
func parseSightings(text []byte) (list []sighting) {
	if json.Unmarshal(text, &list) != nil || !slices.IsSortedFunc(list, func(a, b sighting) int { return cmp.Compare(a.End, b.End) }) {
		return nil
	}
	return list
}

// sightingTime rounds the present time up, so that a queue has few sightings, and few rounds only for their sake.
func (s *Service) sightingTime() int64 {
	step := max(1, s.keepTime()/8)
	return (s.store.Now()/step + 1) * step
}

// youngFrom returns the queue offset from which deletions have not had their time yet.
func (q *queue) youngFrom() (from int64) {
	if q.opts.KeepDeletions < 0 {
		return math.MaxInt64
	}
	for _, s := range q.sightings() {
		if s.Time > q.store.Now()-q.keepTime() {
			break
		}
		from = s.End
	}
	return from
}

// askedFrom is youngFrom for a round that a program has asked for. Unless it has chosen a time, only consumer groups count.
func (q *queue) askedFrom() int64 {
	if q.opts.KeepDeletions != 0 {
		return q.youngFrom()
	}
	unread, _ := q.slowestGroup()
	return max(q.youngFrom(), unread)
}

// slowestGroup returns the least offset of the groups that have begun to read the queue, or math.MaxInt64.
func (q *queue) slowestGroup() (least int64, name string) {
	least = math.MaxInt64
	for _, group := range q.store.Progress().Groups(q.name.Topic) {
		if at, _ := q.store.Progress().Offset(q.name.Topic, group, q.name.QueueID); at > 0 && at < least {
			least, name = at, group
		}
	}
	return least, name
}

// keepsBelow reports whether an earlier round has kept deletions that all lie below a queue offset.
func (q *queue) keepsBelow(at int64) bool {
	list := q.sightings()
	return len(list) > 0 && list[0].End <= at
}

// tallySteps is the number of parts in which a tally measures its room.
const tallySteps = 16

// tally chooses the deletions that a round keeps: those from a queue offset on, as far as there is room.
type tally struct {
	from, step int64 // step is 0 without a limit
	bytes      int64
	starts     []int64 // the queue offset at which each step begins
	end        int64   // queue offset after the last deletion
}

// newTally gives the deletions of all queues about half as much room as [Options].Garbage. A queue gets at least an equal share.
func (q *queue) newTally(from int64) *tally {
	t := &tally{from: from}
	if room := q.maxGarbage.Load() / 2; room > 0 {
		left, sharers := room, int64(1)
		for _, other := range q.compacted() {
			if other != q && other.deletions.bytes > 0 {
				left, sharers = left-other.deletions.bytes, sharers+1
			}
		}
		t.step = max(1, max(left, room/sharers)/tallySteps)
	}
	return t
}

func (t *tally) add(e *compactlog.Entry) {
	if e.QueueOffset < t.from {
		return
	}
	t.bytes, t.end = t.bytes+int64(e.Size)+recordCost, e.QueueOffset+1
	for n := 0; t.step > 0 && n <= tallySteps && int64(len(t.starts))*t.step < t.bytes; n++ {
		t.starts = append(t.starts, e.QueueOffset)
	}
}

// keptFrom returns the queue offset of the first deletion that stays.
func (t *tally) keptFrom() int64 {
	if n := len(t.starts); n > tallySteps {
		return t.starts[n-tallySteps-1] + 1
	}
	return t.from
}

// recordDeletions follows a round.
func (q *queue) recordDeletions(t *tally) {
	d, from := &q.deletions, t.keptFrom()
	if unread, group := q.slowestGroup(); from > t.from && unread < from {
		q.opts.Logger.Error("deletions dropped early to stay within the limits; the group should read the queue again from offset 0",
			"queue", q.name, "group", group, "before", from)
	}
	list := slices.DeleteFunc(q.sightings(), func(s sighting) bool { return s.End <= from })
	latest := sighting{q.log.Covered(), q.sightingTime()}
	switch n := len(list); {
	case t.end <= from:
		list = nil
	case n > 0 && t.end <= list[n-1].End:
	case n > 0 && list[n-1].Time == latest.Time:
		list[n-1] = latest
	default:
		list = append(list, latest)
	}
	d.sightings, d.bytes = list, t.bytes
	if t.step > 0 {
		d.bytes = min(t.bytes, tallySteps*t.step)
	}
	if slices.Equal(list, d.saved) {
		return
	}
	text, _ := json.Marshal(list)                                           // plain data cannot fail
	if safefile.Replace(q.opts.FS, q.sightingsFile(), text, 0o640) == nil { // else deletions stay longer after the next opening
		d.saved = slices.Clone(list)
	}
}
