package delays

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Review holds the progress of the levels against the log. The file may be lost, edited, or from another moment than the log.
//
// A copy follows its waiting record in the log, so retention never takes the copy alone. A waiting record without a copy has
// therefore not been delivered, unless damage follows it.
//
// Reading the log is expensive, so a review first looks at the place where a level stands. A level delivers in order. If its last
// finished message has a copy, and its first waiting message has none, the progress is right. Both searches read a few records of
// the real queue, from the due time on. Only if one fails does the log decide, from the level's oldest doubtful message on.
//
// For example, a level has the messages 0 to 9, and the log has copies of 0 to 5. If the file says 8, message 7 has no copy.
// If the file says 3, message 3 has one. The level then continues at 6.
type Review struct {
	History
	Source state.Source
	// QueueIDs lists the queues of the schedule topic.
	QueueIDs []int32
	// TagsCode returns the third field of a unit in the schedule topic, or 0. That is normally the due time.
	TagsCode func(id int32, at int64) int64
	// Walk visits the intact records from a physical offset on, and marks each that follows damage or a gap.
	Walk func(from int64, visit func(r *commitlog.Record, afterDamage bool)) error
	// Unwanted reports whether delivery drops a waiting record, because its topic is deleted or its group was reset.
	Unwanted func(*commitlog.Record) (bool, error)
}

// History is what a store knows of its progress, apart from the log.
type History struct {
	// Marker has the offsets of the levels at the store's last checkpoint. A message that both it and the file call finished needs
	// no copy: an import may have left that out.
	Marker ownfile.DelayProgress
	// Closed means that the store wrote Marker at a clean stop, and that the log has not changed since.
	Closed bool
	// Lost means that the file had no level.
	Lost bool
}

// Difference counts the messages of a level about which a progress is wrong.
type Difference struct {
	Level    int
	Skipped  int64 // they wait, but count as finished
	Repeated int64 // they are finished, but count as waiting
	// Damage may have taken the copies of these. The first kind stays finished, and the second kind waits.
	MaybeSkipped, MaybeRepeated int64
}

// Unsure reports whether the log leaves the fate of a message open.
func (d Difference) Unsure() bool { return d.MaybeSkipped+d.MaybeRepeated > 0 }

// String describes the difference, or returns "" if there is none.
func (d Difference) String() string {
	var parts []string
	add := func(n int64, format string) {
		if n > 0 {
			parts = append(parts, fmt.Sprintf(format, words.Count(n, "message")))
		}
	}
	add(d.Skipped, "it skips %s that the log shows as waiting")
	add(d.Repeated, "it repeats %s that the log shows as delivered")
	add(d.MaybeSkipped, "damage in the log hides the delivery of %s, which may never arrive")
	add(d.MaybeRepeated, "damage in the log hides the delivery of %s, which may arrive twice")
	return strings.Join(parts, "; ")
}

// Correct makes the tables agree with the log, and returns what was wrong or stays open. Call [CatchUp] first to keep the
// ordinary lag after a crash out of the result.
func (v *Review) Correct(ctx context.Context, tables *progress.Tables) (found []Difference, _ error) {
	shown, starts, from := progress.New("", ""), map[int]int64{}, int64(progress.All)
	for _, id := range v.QueueIDs {
		l := LevelOf(v.Source, tables.Delay(int(id)+1))
		first, end := l.bounds(v.Source)
		start := max(first, min(l.First(), v.Marker.Delays[id+1]))
		if start >= end || id >= derive.MaxLevels {
			continue
		}
		doubtful, err := v.isDoubtful(ctx, &l, start)
		if err != nil {
			return nil, err
		} else if !doubtful {
			continue
		}
		for at := range l.offsets(v.Source, start, end) {
			if r, _ := l.record(v.Source, at); r != nil { // the comparison reports an error
				from = min(from, r.PhysicalOffset)
				break
			}
		}
		starts[l.Number] = start
		shown.SetDelay(progress.Delay{Level: l.Number, Offset: start})
	}
	if from == progress.All {
		return nil, nil
	}
	last, err := v.readCopies(from, starts, shown)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(slices.Values(v.QueueIDs)) {
		start, doubtful := starts[int(id)+1]
		if !doubtful {
			continue
		}
		saved := LevelOf(v.Source, tables.Delay(int(id)+1))
		l, d, err := v.merge(ctx, &saved, new(LevelOf(v.Source, shown.Delay(saved.Number))), start, last)
		if err != nil {
			return nil, err
		}
		if d.String() != "" {
			found = append(found, d)
		}
		if l.Next != saved.Next || !slices.Equal(l.Except, saved.Except) {
			tables.SetDelay(l.Progress(v.Source))
			tables.MarkUnsaved()
		}
	}
	return found, nil
}

// isDoubtful reports whether the log must decide about a level. The messages before start are finished.
func (v *Review) isDoubtful(ctx context.Context, l *Level, start int64) (bool, error) {
	marked, known := v.Marker.Delays[int32(l.Number)]
	switch {
	case slices.Contains(v.Marker.Overtaken, int32(l.Number)) && len(l.Except) == 0: // it was not in order, so one place says nothing
		return true, nil
	case known && v.Closed:
		return marked != l.First(), nil
	case v.Lost && (!known || marked > 0):
		return true, nil
	}
	_, end := l.bounds(v.Source)
	for at := min(l.Next, end) - 1; at >= start; at-- {
		f, err := v.fateOf(ctx, l, at)
		if err != nil || f == undelivered && !l.Waits(at) {
			return true, err
		} else if f != dropped {
			break
		}
	}
	if len(l.Except) > 0 { // a dropped message would hold the offset back, and RocketMQ would repeat the later ones
		f, err := v.fateOf(ctx, l, l.First())
		if err != nil || f != undelivered {
			return true, err
		}
	}
	for at := range l.offsets(v.Source, max(start, l.Next), end) {
		f, err := v.fateOf(ctx, l, at)
		if err != nil || f != dropped {
			return f == delivered, err
		}
	}
	return false, nil
}

// fate is what a search in the real queue says about a waiting record.
type fate int

const (
	undelivered fate = iota
	delivered
	dropped // or unreadable, so it says nothing about its level
)

// clockSlack is how many ms before its due time a copy may be stored.
const clockSlack = 1000

func (v *Review) fateOf(ctx context.Context, l *Level, at int64) (fate, error) {
	r, err := l.record(v.Source, at)
	if r == nil {
		return dropped, errors.Join(err, ctx.Err())
	}
	drops, err := v.drops(r)
	if drops || err != nil {
		return dropped, err
	}
	topic, id, _ := derive.RealQueue(message.Properties(r.Properties))
	due := v.TagsCode(int32(l.Number-1), at)
	found, err := state.HasAfter(v.Source, topic, id, r.PhysicalOffset, due-clockSlack, IsCopyOf(r))
	if found {
		return delivered, nil
	}
	return undelivered, errors.Join(err, ctx.Err())
}

// drops reports whether delivery finishes a waiting record without a copy.
func (v *Review) drops(r *commitlog.Record) (bool, error) {
	if _, _, ok := derive.RealQueue(message.Properties(r.Properties)); !ok {
		return true, nil
	}
	return v.Unwanted(r)
}

// lastDamage is the first record after the log's last damage. It is zero if there is none.
type lastDamage struct{ physical, storeTime int64 }

// readCopies finishes the messages of some levels whose copies lie at or after a physical offset.
func (v *Review) readCopies(from int64, levels map[int]int64, tables *progress.Tables) (last lastDamage, err error) {
	walk := func(from, _ int64, visit func(*commitlog.Record)) error {
		skipped := false // the previous record stands for damage that a repair has skipped
		return v.Walk(from, func(r *commitlog.Record, afterDamage bool) {
			if afterDamage || skipped {
				last = lastDamage{r.PhysicalOffset, r.StoreTimestamp}
			}
			skipped = derive.StandsForLoss(r)
			if _, wanted := levels[deliveredBy(r)]; wanted {
				visit(r)
			}
		})
	}
	_, err = CatchUp(v.Source, walk, from, progress.All, tables)
	return last, err
}

// merge decides about each message from start on. shown has finished the messages with copies, and no others.
func (v *Review) merge(ctx context.Context, saved, shown *Level, start int64, damage lastDamage) (Level, Difference, error) {
	_, end := saved.bounds(v.Source)
	_, marked := v.Marker.Delays[int32(saved.Number)]
	plausible := saved.Next <= end
	l, d := Level{Number: saved.Number, Next: end}, Difference{Level: saved.Number}
	for at := range saved.offsets(v.Source, start, end) {
		wasFinished, overtaken := !saved.Waits(at), at < shown.Next
		if !shown.Waits(at) {
			if !wasFinished {
				d.Repeated++
			}
			continue
		}
		r, err := v.Source.Record(names.ScheduleTopic, int32(l.Number-1), at)
		damaged := errors.Is(err, mappedfile.ErrCorrupt)
		drops := r == nil && err == nil
		if r != nil {
			drops, err = v.drops(r)
		}
		if err != nil && !damaged || ctx.Err() != nil {
			return l, d, errors.Join(err, ctx.Err())
		}
		hidden := r != nil && r.PhysicalOffset < damage.physical && v.TagsCode(int32(l.Number-1), at)-clockSlack <= damage.storeTime
		switch {
		case drops && overtaken, wasFinished && (drops || damaged):
			continue
		case wasFinished && overtaken && !marked: // RocketMQ has gone past it, and never goes back
			continue
		case wasFinished && hidden && plausible:
			d.MaybeSkipped++
			continue
		case hidden && !drops && (wasFinished || v.Lost):
			d.MaybeRepeated++
		case wasFinished:
			d.Skipped++
		}
		l.appendWaiting(at)
	}
	l.EndAt(end)
	if l.First() == end { // the queue may only lack its last units
		l.Next = max(end, saved.Next)
	}
	return l, d, nil
}

// Compare counts what a program would skip and repeat that delivers a level from a queue offset on, as RocketMQ does.
func (v *Review) Compare(ctx context.Context, offset int64, l Level) (Difference, error) {
	first, end := l.bounds(v.Source)
	d := Difference{Level: l.Number}
	for at := range l.offsets(v.Source, max(first, min(offset, l.First())), min(end, max(offset, l.Next))) {
		if l.Waits(at) == (at >= offset) {
			continue
		}
		r, err := l.record(v.Source, at)
		drops := r == nil
		if r != nil {
			drops, err = v.drops(r)
		}
		switch {
		case err != nil || ctx.Err() != nil:
			return d, errors.Join(err, ctx.Err())
		case drops:
		case at < offset:
			d.Skipped++
		default:
			d.Repeated++
		}
	}
	return d, nil
}
