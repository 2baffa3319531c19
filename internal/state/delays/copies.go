package delays

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// identity is a hash of what a waiting record and its delivered copy share. RocketMQ's format has no link between the two.
// Twins, which are equal messages of one millisecond, share it too, so they are counted.
type identity uint64

func identityOf(r *commitlog.Record) identity {
	var h xxhash.Digest
	h.Reset()
	var room [40]byte
	b := room[:0]
	for _, n := range [...]int64{r.BornTimestamp, int64(r.BodyCRC), int64(len(r.Body)), int64(r.Flag), int64(r.ReconsumeTimes)} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	_, _ = h.Write(b) // a hash cannot fail
	for _, name := range [...]string{message.PropertyRealTopic, message.PropertyRealQueueID, message.PropertyUniqueKey, message.PropertyKeys, message.PropertyTags} {
		_, _ = h.Write(message.Lookup(r.Properties, name))
		_, _ = h.WriteString("\x02")
	}
	return identity(h.Sum64())
}

// deliveredBy returns the level that has delivered a record, or 0.
func deliveredBy(r *commitlog.Record) int {
	text := message.Lookup(r.Properties, message.PropertyDelay)
	if len(text) == 0 || string(message.Lookup(r.Properties, message.PropertyRealTopic)) != string(r.Topic) || !r.SysFlag.Queued() {
		return 0
	}
	level, err := strconv.Atoi(string(text))
	if err != nil || level < 0 || level > derive.MaxLevels || string(r.Topic) == names.ScheduleTopic {
		return 0
	}
	return level
}

// IsCopyOf returns a function that reports whether a record is the delivered copy of a waiting record, or of a twin.
func IsCopyOf(waiting *commitlog.Record) func(*commitlog.Record) bool {
	id := identityOf(waiting)
	return func(r *commitlog.Record) bool { return deliveredBy(r) > 0 && identityOf(r) == id }
}

// copies counts the delivered copies of one level that have not found their waiting records yet.
type copies struct {
	byIdentity map[identity]twins
	left       int
	last       int64 // physical offset of the last copy
}

type twins struct {
	n            int
	last         int64 // physical offset of the last copy
	born, stored int64 // its times, ms
}

// collect adds a record to the copies of its level, and reports whether it is one.
func collect(byLevel map[int]*copies, r *commitlog.Record) bool {
	level := deliveredBy(r)
	if level == 0 {
		return false
	}
	if byLevel[level] == nil {
		byLevel[level] = &copies{byIdentity: map[identity]twins{}}
	}
	c, id := byLevel[level], identityOf(r)
	c.byIdentity[id] = twins{c.byIdentity[id].n + 1, r.PhysicalOffset, r.BornTimestamp, r.StoreTimestamp}
	c.left, c.last = c.left+1, r.PhysicalOffset
	return true
}

// take removes a copy of the waiting record at a physical offset, and reports whether there was one.
func (c *copies) take(id identity, physical int64) bool {
	t := c.byIdentity[id]
	if t.n == 0 || t.last < physical {
		return false
	}
	t.n--
	c.byIdentity[id] = t
	c.left--
	return true
}

// takeForWaiting removes the copies of the messages that wait, and calls found for each of those.
func (c *copies) takeForWaiting(src state.Source, l *Level, found func(at int64)) error {
	first, end := l.bounds(src)
	for _, run := range append(slices.Clone(l.Except), [2]int64{l.Next, end}) {
		for at := range l.offsets(src, max(first, run[0]), min(end, run[1])) {
			r, err := l.record(src, at)
			if err != nil || c.left == 0 || r != nil && r.PhysicalOffset > c.last {
				return err
			}
			if r != nil && c.take(identityOf(r), r.PhysicalOffset) {
				found(at)
			}
		}
	}
	return nil
}

// takeForFinished removes the copies that the progress knows already, so that they finish no waiting twin. Those belong to
// the last finished messages, because a level delivers in order.
func (c *copies) takeForFinished(src state.Source, l *Level) error {
	first, end := l.bounds(src)
	steps, born := c.left, int64(0)
	for at := min(l.Next, end) - 1; at >= first && c.left > 0; at-- {
		r, err := l.record(src, at)
		if err != nil {
			return err
		}
		if r == nil || l.Waits(at) {
			continue
		}
		if steps <= 0 && r.BornTimestamp != born {
			break
		}
		c.take(identityOf(r), r.PhysicalOffset)
		steps, born = steps-1, r.BornTimestamp
	}
	return nil
}

// maxCopies limits the memory of [CatchUp] to about 10 MiB.
const maxCopies = 1 << 17

// CatchUp finishes the waiting messages whose copies lie between two physical offsets. It reports whether there were any.
// In doubt a twin keeps waiting.
func CatchUp(src state.Source, walk state.Walk, from, to int64, tables *progress.Tables) (changed bool, _ error) {
	byLevel, collected := map[int]*copies{}, 0
	before := map[int]progress.Delay{}
	var failure error
	match := func() {
		for number, c := range byLevel {
			if _, seen := before[number]; !seen {
				before[number] = tables.Delay(number)
			}
			found, err := c.finishWaiting(src, before[number], tables)
			changed, failure = changed || found, cmp.Or(failure, err)
		}
		clear(byLevel)
	}
	err := walk(from, to, func(r *commitlog.Record) {
		if failure != nil || !collect(byLevel, r) {
			return
		}
		collected++
		if collected%maxCopies == 0 {
			match()
		}
	})
	if err != nil {
		return changed, err
	}
	match()
	return changed, failure
}

// finishWaiting finishes the messages that have copies, and reports whether there were any. before is the progress of the level at
// the start of the walk.
func (c *copies) finishWaiting(src state.Source, before progress.Delay, tables *progress.Tables) (found bool, err error) {
	old := LevelOf(src, before)
	if err := c.takeForFinished(src, &old); err != nil {
		return false, err
	}
	l := LevelOf(src, tables.Delay(before.Level))
	first, _ := l.bounds(src)
	if len(l.Except) == 0 {
		l.Next = max(l.Next, first)
	}
	err = c.takeForWaiting(src, &l, func(at int64) { l.finish(at); found = true })
	if found {
		tables.SetDelay(l.Progress(src))
	}
	return found, err
}
