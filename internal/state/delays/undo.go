package delays

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Undo finds the messages that wait again after a cut. Set its fields, and call Add for each record that goes.
type Undo struct {
	// Source has the waiting records, and Walk the log before the cut.
	Source state.Source
	Walk   state.Walk
	// Start and At are the physical offsets at which the log begins, and at which it is cut.
	Start, At int64
	// Unreadable counts the bytes of the cut part that may have held more deliveries.
	Unreadable int64
	// Undeleted holds the topics whose deletion is cut. Their messages were finished without a copy.
	Undeleted map[string]bool
	// Catalog returns the removals that stay. Their messages have no copy, not even an unreadable one.
	Catalog func() (*catalog.Table, error)

	copies    map[int]*copies
	originals []original // in the cut part, where the source may lack them
	kept      map[int]*lastCopies
}

type original struct {
	level        int
	at, physical int64
	id           identity
}

// Add takes in a record that is cut.
func (u *Undo) Add(r *commitlog.Record) {
	if u.copies == nil {
		u.copies = map[int]*copies{}
	}
	collect(u.copies, r)
	if string(r.Topic) == names.ScheduleTopic {
		u.originals = append(u.originals, original{int(r.QueueID) + 1, r.QueueOffset, r.PhysicalOffset, identityOf(r)})
	}
}

// Levels returns the levels as they are after the cut, and for each the number of cut copies whose waiting records have expired.
func (u *Undo) Levels(tables *progress.Tables) (levels []Level, gone map[int]int, _ error) {
	saved := map[int]progress.Delay{}
	for number := range u.copies {
		saved[number] = progress.Delay{Level: number}
	}
	for _, d := range tables.Delays() {
		saved[d.Level] = d
	}
	gone = map[int]int{}
	for _, number := range slices.Sorted(maps.Keys(saved)) {
		l, c := LevelOf(u.Source, saved[number]), u.copies[number]
		if c == nil {
			c = &copies{}
		}
		before := l
		before.Except = slices.Clone(l.Except)
		stays, err := u.reopen(&l, c)
		if err == nil && c.left > 0 {
			gone[number], err = u.countGone(&before, c, stays)
		}
		if err != nil {
			return nil, nil, err
		}
		levels = append(levels, l)
	}
	return levels, gone, nil
}

// reopen goes back through the finished messages of a level. It reports whether it has met one that stays finished.
func (u *Undo) reopen(l *Level, c *copies) (stays bool, err error) {
	// Without a copy to go by, only the last messages of a level can be concerned. A step of the clock may have changed their order.
	keptSeen := 0
	guesses, room := u.Unreadable > 0 || len(u.Undeleted) > 0, u.Unreadable
	var removals *catalog.Table
	if guesses {
		if removals, err = u.Catalog(); err != nil {
			return false, err
		}
	}
	first, end := l.bounds(u.Source)
	for at := min(l.Next, end) - 1; at >= first; at-- {
		if c.left <= 0 && !guesses {
			break
		}
		r, err := l.record(u.Source, at)
		if err != nil {
			return false, err
		}
		if r == nil || l.Waits(at) {
			continue
		}
		id, undeleted := identityOf(r), u.Undeleted[string(message.Lookup(r.Properties, message.PropertyRealTopic))]
		hasCutCopy := c.take(id, r.PhysicalOffset)
		waits := hasCutCopy || r.PhysicalOffset >= u.At
		if !waits && guesses {
			_, removed := removals.RemovalOf(r)
			kept, err := u.hasKeptCopy(l.Number, id)
			if err != nil {
				return false, err
			}
			switch least := int64(commitlog.MinRecordSize + len(r.Body)); {
			case kept:
				keptSeen++
				guesses = keptSeen < keptCopies/2
			case removed:
			case undeleted:
				waits = true
			case least <= room: // the unreadable bytes may have held its copy
				waits = true
				room -= least
			}
		}
		stays = stays || !waits
		if waits {
			l.reopen(at)
		}
	}
	return stays, nil
}

const keptCopies = 256

// lastCopies holds the identities of a level's last copies. A few suffice, but a program may have stored look-alikes after them.
type lastCopies struct {
	ids [keptCopies]identity
	n   int
}

func (u *Undo) hasKeptCopy(level int, id identity) (bool, error) {
	if u.kept == nil {
		u.kept = map[int]*lastCopies{}
		err := u.Walk(u.Start, u.At, func(r *commitlog.Record) {
			if level := deliveredBy(r); level > 0 {
				if u.kept[level] == nil {
					u.kept[level] = &lastCopies{}
				}
				last := u.kept[level]
				last.ids[last.n%len(last.ids)] = identityOf(r)
				last.n++
			}
		})
		if err != nil {
			return false, err
		}
	}
	return u.kept[level] != nil && slices.Contains(u.kept[level].ids[:], id), nil
}

// countGone counts the copies that belong to no record of the log, but to one that has expired.
func (u *Undo) countGone(l *Level, c *copies, laterStays bool) (n int, err error) {
	first, end := l.bounds(u.Source)
	for _, o := range u.originals {
		if o.level == l.Number && o.at >= end {
			c.take(o.id, o.physical)
		}
	}
	if err := c.takeForWaiting(u.Source, l, func(int64) {}); err != nil {
		return 0, err
	}
	oldest, err := l.record(u.Source, 0)
	if err != nil {
		return 0, err
	}
	queueIsWhole := first == 0 && end > 0 && (oldest == nil || oldest.PhysicalOffset >= u.Start) // a gap may follow a kept one
	if u.Start == 0 || queueIsWhole {                                                            // nothing has expired
		return 0, nil
	}
	// A program may put a received message again. That one is born after the log's start, and stored at once.
	const shortestDelay = 1000 // ms
	var began int64
	err = u.Walk(u.Start, u.Start+1, func(r *commitlog.Record) { began = r.StoreTimestamp })
	noneStaysFinished := !laterStays && l.Next > 0
	for _, t := range c.byIdentity {
		waited := t.stored - t.born
		putAgain := t.born > began && waited >= 0 && waited < shortestDelay
		if !putAgain || noneStaysFinished {
			n += t.n
		}
	}
	return n, err
}
