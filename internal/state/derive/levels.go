package derive

import (
	"cmp"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The delay levels are a broker setting (messageDelayLevel) that RocketMQ does not save in the store. The unit of a
// delayed message holds its delivery time, which is never changed. Only a missing unit needs the levels.

// MaxLevels is the highest delay level that a queue of the schedule topic can stand for.
const MaxLevels = 1024

const (
	longestDelay  = 400 * 24 * time.Hour // no level is longer
	searchedUnits = 4096                 // units at the end of a queue that are searched for one that shows its level
)

// DelayLevels holds the delay of each level; level n is at index n-1.
type DelayLevels []time.Duration

// ParseDelayLevels parses messageDelayLevel: numbers with the unit s, m, h or d, separated by spaces.
func ParseDelayLevels(s string) (DelayLevels, error) {
	units := map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour}
	var levels DelayLevels
	for word := range strings.FieldsSeq(s) {
		unit, ok := units[word[len(word)-1]]
		n, err := strconv.ParseInt(word[:len(word)-1], 10, 32)
		if !ok || err != nil || n < 0 {
			return nil, fmt.Errorf("delay level %q: want a number and one of s, m, h, d", word)
		}
		levels = append(levels, time.Duration(n)*unit)
	}
	return levels, nil
}

// ParseLevelsOption is [ParseDelayLevels] with an error that names the option, and matches [remedy.ErrOptions].
func ParseLevelsOption(s string) (DelayLevels, error) {
	levels, err := ParseDelayLevels(s)
	if err != nil {
		return nil, remedy.WrongOptions(remedy.Errorf("%v: %w", remedy.Option("DelayLevels"), err))
	}
	return levels, nil
}

// DeliverAt returns the delivery time of a message stored at storeTime, both in milliseconds. As in RocketMQ, a
// level that is too high counts as the last level, and a level below 1 as one second.
func (d DelayLevels) DeliverAt(level int, storeTime int64) int64 {
	level = min(level, len(d))
	if level < 1 {
		return storeTime + 1000
	}
	return storeTime + d[level-1].Milliseconds()
}

// String formats the levels as messageDelayLevel.
func (d DelayLevels) String() string {
	words := make([]string, len(d))
	for i, delay := range d {
		words[i] = levelText(delay)
	}
	return strings.Join(words, " ")
}

// levelText formats a delay in the largest unit that divides it.
func levelText(delay time.Duration) string {
	for _, u := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}} {
		if delay > 0 && delay%u.length == 0 {
			return strconv.FormatInt(int64(delay/u.length), 10) + u.name
		}
	}
	return strconv.FormatInt(int64(delay/time.Second), 10) + "s"
}

// ShownDelay is the delay of a level, as one queue unit shows it.
type ShownDelay struct {
	Level          int
	Delay          time.Duration
	QueueOffset    int64 // of the unit
	PhysicalOffset int64 // of its record
}

// LevelSources holds the evidence for a store's delay levels.
type LevelSources struct {
	// Asked is the messageDelayLevel that the caller insists on, or "". A unit that contradicts it is an error.
	Asked string
	// Saved is the messageDelayLevel in the store's marker, or "". It applies to records at or after SavedFrom.
	Saved     string
	SavedFrom int64 // physical offset
	// Default is the messageDelayLevel to fall back on. If it is "", the dialect's default is used and counts as a
	// guess.
	Default string
	// Shown has the newest unit of each level.
	Shown []ShownDelay
}

// LearnLevels sets Levels to the levels of the stored messages. It returns a [*remedy.ContradictionError] if a unit
// contradicts from.Asked.
func (d *Deriver) LearnLevels(from LevelSources) error {
	if _, err := ParseDelayLevels(from.Saved); err != nil {
		from.Saved = "" // ignore an unreadable setting in the marker
	}
	known := cmp.Or(from.Asked, from.Saved, from.Default)
	levels, err := ParseDelayLevels(cmp.Or(known, d.Dialect.DelayLevels))
	if err != nil {
		return err
	}
	guessed := make([]bool, len(levels))
	for i := range guessed {
		guessed[i] = known == ""
	}
	for _, s := range from.Shown {
		told := levels.DeliverAt(s.Level, 0)
		if from.Asked != "" {
			if told != s.Delay.Milliseconds() {
				return contradictedLevels(s, time.Duration(told)*time.Millisecond)
			}
			continue
		}
		if from.Saved != "" && s.PhysicalOffset < from.SavedFrom {
			continue // the marker is newer than this unit
		}
		for len(levels) < s.Level {
			levels, guessed = append(levels, s.Delay), append(guessed, true)
		}
		levels[s.Level-1], guessed[s.Level-1] = s.Delay, false
	}
	d.Levels, d.guessed = levels, guessed
	return nil
}

func contradictedLevels(s ShownDelay, told time.Duration) error {
	queue := path.Join(QueueDir, names.ScheduleTopic, strconv.Itoa(s.Level-1))
	return &remedy.ContradictionError{Option: "DelayLevels", File: queue, Offset: s.QueueOffset * consumequeue.UnitSize, Err: remedy.Errorf(
		"the message at %d waits for %s, but level %d of %v is %s; nothing was changed. "+
			"Leave %[4]v out to keep the delivery times, or move this folder away to have them computed again",
		s.PhysicalOffset, levelText(s.Delay), s.Level, remedy.Option("DelayLevels"), levelText(told))}
}

// GuessesLevel reports whether the delay of a queue of the schedule topic is only a guess.
func (d *Deriver) GuessesLevel(queueID int32) bool {
	return queueID >= 0 && len(d.guessed) > 0 && d.guessed[min(int(queueID), len(d.guessed)-1)]
}

// GuessText returns the warning for a queue whose delivery times are guessed.
func (d *Deriver) GuessText(queueID int32) string {
	level := int(queueID) + 1
	return fmt.Sprintf("delivery times of level %d were missing and are computed with the default delay of %s. "+
		"If the broker's messageDelayLevel differs, move this folder away and run this again with --delay-levels, or the option of that name",
		level, levelText(time.Duration(d.Levels.DeliverAt(level, 0))*time.Millisecond))
}

// DelayOf returns the delay between a store time and a delivery time, both in milliseconds. ok is false if no level
// can have that delay: levels are whole seconds.
func (d *Deriver) DelayOf(due, storeTime int64) (delay time.Duration, ok bool) {
	ms := due - storeTime
	if ms < -1000 || ms > longestDelay.Milliseconds() {
		return 0, false
	}
	delay = time.Duration(ms) * time.Millisecond
	if d.Dialect.HasStateTable { // 3.1 reads the clock twice
		delay = delay.Round(time.Second)
	}
	return delay, delay >= 0 && delay%time.Second == 0
}

// canBeDue reports whether due is a possible delivery time for a unit whose computed time is want.
func (d *Deriver) canBeDue(queueID int32, due, want int64) bool {
	const clockSlack = 1000 // ms that may pass between 3.1's two readings of the clock
	if diff := due - want; -clockSlack <= diff && diff <= clockSlack {
		return true
	}
	_, ok := d.DelayOf(due, want-d.Levels.DeliverAt(int(queueID)+1, 0))
	return ok
}

// LastShown searches the units from end back to first in a queue of the schedule topic for one that shows its delay.
// unit reads a unit with its tags code resolved; head reads the header of a record.
func (d *Deriver) LastShown(queueID int32, first, end int64, unit func(at int64) (consumequeue.Unit, bool), head func(offset int64) (commitlog.Header, bool)) (ShownDelay, bool) {
	if queueID < 0 || queueID >= MaxLevels {
		return ShownDelay{}, false
	}
	for at := end - 1; at >= max(first, end-searchedUnits); at-- {
		u, ok := unit(at)
		if !ok || !u.Valid() || u.IsFiller() {
			continue
		}
		h, ok := head(u.PhysicalOffset)
		if !ok || h.QueueID != queueID || h.QueueOffset != at || h.Size != u.Size {
			continue
		}
		if delay, ok := d.DelayOf(u.TagsCode, h.StoreTimestamp); ok {
			return ShownDelay{int(queueID) + 1, delay, at, u.PhysicalOffset}, true
		}
	}
	return ShownDelay{}, false
}

// StoredDelays returns the delay that the newest unit of each level shows.
func (d *Deriver) StoredDelays(fsys mappedfile.FS, log *commitlog.Log, queues *consumequeue.Table) ([]ShownDelay, error) {
	var shown []ShownDelay
	for q := range queues.Queues(names.ScheduleTopic) {
		end, err := q.FindEnd(false)
		if err != nil {
			return nil, err
		}
		first, _ := q.Bounds()
		s, ok := d.LastShown(q.ID(), first, end, func(at int64) (consumequeue.Unit, bool) {
			u, err := q.Get(at)
			if err != nil {
				return u, false
			}
			code, ok := TagsCode(fsys, q, u)
			u.TagsCode = code
			return u, ok
		}, func(offset int64) (commitlog.Header, bool) {
			h, err := log.Peek(offset)
			return h, err == nil
		})
		if ok {
			shown = append(shown, s)
		}
	}
	return shown, nil
}
