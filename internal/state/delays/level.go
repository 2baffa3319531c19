// Package delays knows which delayed messages are finished.
//
// The saved progress of a level says that, but it is not stored together with the deliveries. After a crash it lags behind
// the log, and after a cut it is ahead. The delivered copies then decide: see [CatchUp] and [Undo]. The file may also be lost or
// wrong: see [Review].
package delays

import (
	"iter"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Level says which messages of one delay level wait.
type Level struct {
	Number int
	Next   int64      // all from this queue offset on wait
	Except [][2]int64 // and so do these ranges [from, to) before it, which are in order
}

// LevelOf interprets the progress of a level.
func LevelOf(src state.Source, saved progress.Delay) Level {
	l, after := Level{Number: saved.Level, Next: saved.Offset}, saved.After
	if after.Next <= l.Next || len(after.Except) == 0 || l.Next < after.Except[0][0] {
		return l
	}
	// The queue may have been cut since the save, or another program may have delivered more.
	_, end := l.bounds(src)
	r, _ := l.record(src, after.Next-1)
	replaced := r != nil && r.PhysicalOffset != after.Last
	if after.Next > end || replaced {
		return l
	}
	for _, run := range after.Except {
		if from := max(run[0], l.Next); from < run[1] {
			l.Except = append(l.Except, [2]int64{from, run[1]})
		}
	}
	l.Next = after.Next
	return l
}

// Progress returns the level in the form that is saved.
func (l *Level) Progress(src state.Source) progress.Delay {
	p := progress.Delay{Level: l.Number, Offset: l.First(), After: config.Delivered{Next: l.Next, Except: l.Except}}
	if len(l.Except) > 0 {
		if r, _ := l.record(src, l.Next-1); r != nil { // an unreadable one is not compared
			p.After.Last = r.PhysicalOffset
		}
	}
	return p
}

// First returns the queue offset of the first message that waits.
func (l *Level) First() int64 {
	if len(l.Except) > 0 {
		return l.Except[0][0]
	}
	return l.Next
}

// Waits reports whether the message at a queue offset is not finished.
func (l *Level) Waits(at int64) bool {
	i := l.runAfter(at)
	excepted := i < len(l.Except) && l.Except[i][0] <= at
	return at >= l.Next || excepted
}

// runAfter returns the index of the first run that ends after a queue offset.
func (l *Level) runAfter(at int64) int {
	return sort.Search(len(l.Except), func(i int) bool { return l.Except[i][1] > at })
}

// finish ends a waiting message.
func (l *Level) finish(at int64) {
	l.reopenRest(at + 1)
	i := l.runAfter(at)
	run := l.Except[i]
	parts := slices.DeleteFunc([][2]int64{{run[0], at}, {at + 1, run[1]}}, func(p [2]int64) bool { return p[0] == p[1] })
	l.Except = slices.Replace(l.Except, i, i+1, parts...)
}

// reopenRest raises Next to end without finishing anything.
func (l *Level) reopenRest(end int64) {
	if end > l.Next {
		l.Except, l.Next = append(l.Except, [2]int64{l.Next, end}), end
	}
}

// reopen makes a finished message wait again.
func (l *Level) reopen(at int64) {
	l.Except = slices.Insert(l.Except, l.runAfter(at), [2]int64{at, at + 1})
	l.EndAt(l.Next)
}

// appendWaiting adds a message to the exceptions, after all others.
func (l *Level) appendWaiting(at int64) {
	if n := len(l.Except); n > 0 && l.Except[n-1][1] == at {
		l.Except[n-1][1]++
	} else {
		l.Except = append(l.Except, [2]int64{at, at + 1})
	}
}

// EndAt makes all messages from a queue offset on wait.
func (l *Level) EndAt(end int64) {
	l.Next = min(l.Next, end)
	for n := len(l.Except); n > 0 && l.Except[n-1][1] >= l.Next; n-- {
		l.Next, l.Except = min(l.Next, l.Except[n-1][0]), l.Except[:n-1]
	}
}

func (l *Level) bounds(src state.Source) (first, end int64) {
	return src.Bounds(names.ScheduleTopic, int32(l.Number-1))
}

func (l *Level) offsets(src state.Source, from, to int64) iter.Seq[int64] {
	return state.Offsets(src, names.ScheduleTopic, int32(l.Number-1), from, to)
}

// record returns nil for a message that is deleted or damaged.
func (l *Level) record(src state.Source, at int64) (*commitlog.Record, error) {
	return state.Intact(src, names.ScheduleTopic, int32(l.Number-1), at)
}

// Finished returns a function that reports whether a record is in the schedule topic, and does not wait.
func Finished(src state.Source, tables *progress.Tables) func(*commitlog.Record) bool {
	levels := map[int32]Level{}
	for _, saved := range tables.Delays() {
		levels[int32(saved.Level-1)] = LevelOf(src, saved)
	}
	return func(r *commitlog.Record) bool {
		l := levels[r.QueueID]
		return string(r.Topic) == names.ScheduleTopic && !l.Waits(r.QueueOffset)
	}
}
