package tiered

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strconv"
	"sync"
	"unsafe"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Entry is one message of a queue, or a run of unreadable ones. It is valid only during the call that receives it.
type Entry struct {
	QueueOffset, Next int64 // Next is the queue offset after the entry
	Position          int64 // among the queue's records
	TagsCode          int64
	File              string // as [Dir.Show] returns it
	Raw               []byte
	Record            commitlog.Record // empty after damage, unless only the body is damaged
	Err               error            // a *mappedfile.CorruptError, or nil
	BadUnit           bool             // the unit is there, but does not lead to this record
}

// cursor reads one queue. It keeps the first I/O error, and reads nothing after that.
type cursor struct {
	q              *Queue
	records, units window
	ahead          int64 // messages
	after          mark  // the end of the last record that load found
	entry          Entry
	err            error
}

const maxAhead = 4096 // messages

var cursors = sync.Pool{New: func() any { return new(cursor) }}

func (q *Queue) cursor() *cursor {
	c := cursors.Get().(*cursor)
	c.q, c.ahead, c.after = q, 1, mark{offset: -1}
	c.records.dir, c.records.files, c.units.dir, c.units.files = q.dir, q.records, q.dir, q.units
	return c
}

func (c *cursor) release() {
	c.records.close()
	c.units.close()
	*c = cursor{records: window{bytes: c.records.bytes}, units: window{bytes: c.units.bytes}}
	cursors.Put(c)
}

// Scan visits the messages between two queue offsets, until visit returns false. It checks each one, and visits damaged ones
// too. Start at [Queue.Bounds] to leave removed ones out. ahead is how many the caller expects to need, or 0 for all.
func (q *Queue) Scan(from, to int64, ahead int, visit func(*Entry) bool) error {
	c := q.cursor()
	defer c.release()
	from, to = max(from, q.first), min(to, q.end)
	c.ahead = min(int64(cmp.Or(ahead, maxAhead)), maxAhead, to-from)
	for at := from; at < to && c.err == nil; at = c.entry.Next {
		if c.load(at) && !visit(&c.entry) {
			break
		}
	}
	return c.err
}

// firstValid returns the first undamaged message between two queue offsets, or nil.
func (c *cursor) firstValid(from, to int64) *Entry {
	for at := from; at < to && c.err == nil; at = c.entry.Next {
		if c.load(at) && c.entry.Err == nil {
			return &c.entry
		}
	}
	return nil
}

// load sets the entry. It returns false for a filler and after an I/O error.
func (c *cursor) load(at int64) bool {
	e, u := &c.entry, c.unit(at)
	e.QueueOffset, e.Next, e.TagsCode, e.BadUnit = at, at+1, u.TagsCode, false
	if u.IsFiller() {
		return false
	}
	if !c.readByUnit(at, u) {
		if next, found := c.readByWalk(at); !found {
			c.describeLoss(at, next, u)
			return c.err == nil
		}
		e.TagsCode = message.TagsCode(property(&e.Record, message.PropertyTags))
		e.BadUnit = c.read(&c.units, at*unitSize, unitSize, 0) != nil
	}
	r := &e.Record
	e.QueueOffset, e.Next, e.Position, e.File = r.QueueOffset, offsetAfter(r), r.PhysicalOffset, c.records.shown
	c.after = mark{e.Next, e.Position + int64(r.Size)}
	if e.Err = r.Check(); e.Err != nil {
		e.Err = c.corrupt(e.Position, fmt.Errorf("queue offset %d: %w", at, e.Err))
	}
	return c.err == nil
}

func (c *cursor) read(w *window, position, n, ahead int64) (b []byte) {
	if c.err == nil {
		b, c.err = w.read(position, n, ahead)
	}
	return b
}

// unit returns the zero value for a missing unit.
func (c *cursor) unit(at int64) (u consumequeue.Unit) {
	if b := c.read(&c.units, at*unitSize, unitSize, c.ahead*unitSize); b != nil {
		u, _ = consumequeue.Decode(b)
	}
	return u
}

func (c *cursor) readByUnit(at int64, u consumequeue.Unit) bool {
	if !u.Valid() || u.IsFiller() {
		return false
	}
	c.read(&c.records, u.PhysicalOffset, commitlog.MinRecordSize, c.ahead*int64(u.Size))
	return c.readAt(u.PhysicalOffset) && c.entry.Record.Size == u.Size && covers(&c.entry.Record, at)
}

var (
	errMissing = errors.New("the file is missing or too short")
	errForeign = errors.New("the record belongs to another place")
)

// readAt sets Raw and Record to the record at a position, or Err to the reason why the queue has none there.
func (c *cursor) readAt(position int64) bool {
	e := &c.entry
	e.Raw, e.Err = c.read(&c.records, position, commitlog.MinRecordSize, c.ahead*commitlog.MinRecordSize), errMissing
	if e.Raw == nil {
		return false
	}
	size, magic := int64(int32(binary.BigEndian.Uint32(e.Raw))), binary.BigEndian.Uint32(e.Raw[4:])
	isRecord := magic == commitlog.MagicV1 || magic == commitlog.MagicV2
	if isRecord && size > commitlog.MinRecordSize {
		if e.Raw = c.read(&c.records, position, size, c.ahead*size); e.Raw == nil {
			return false
		}
	}
	if e.Record, e.Err = commitlog.Decode(e.Raw); e.Err != nil {
		return false
	}
	if e.Record.PhysicalOffset != position || !c.q.owns(&e.Record) {
		e.Err = errForeign
	}
	return e.Err == nil
}

func (q *Queue) owns(r *commitlog.Record) bool {
	return r.QueueID == q.name.QueueID && string(r.Topic) == q.name.Topic && r.QueueOffset >= 0 && r.QueueOffset < maxStart/unitSize
}

// describeLoss makes the entry stand for the unreadable messages between two queue offsets.
func (c *cursor) describeLoss(at, next int64, u consumequeue.Unit) {
	position := u.PhysicalOffset
	if !u.Valid() {
		position = c.markBefore(at).position
	}
	c.readAt(position)
	which := fmt.Sprintf("queue offset %d", at)
	if next > at+1 {
		which = fmt.Sprintf("queue offsets %d to %d", at, next-1)
	}
	err := c.corrupt(position, fmt.Errorf("%s: %w", which, cmp.Or(c.entry.Err, errForeign)))
	c.entry = Entry{QueueOffset: at, Next: next, Position: position, TagsCode: u.TagsCode, File: err.File, Err: err}
}

// corrupt names the file that has a position, or should have it.
func (c *cursor) corrupt(position int64, err error) *mappedfile.CorruptError {
	files, start := c.q.records, position
	if i := fileAt(files, position); i >= 0 {
		start = files[i].Start
		if position >= files[i].End() {
			start = files[i].End()
		}
	}
	for _, l := range c.q.dir.listed[folder{c.q.name, Records}] {
		if l.start <= position && position < l.start+l.size {
			start = l.start
		}
	}
	name := path.Join(path.Dir(files[0].Path), FileName(start))
	return &mappedfile.CorruptError{File: c.q.dir.Show(name), Offset: position - start, Err: err}
}

func covers(r *commitlog.Record, at int64) bool { return r.QueueOffset <= at && at < offsetAfter(r) }

// offsetAfter returns the queue offset after a record. RocketMQ uploads an inner batch again for each of its offsets.
func offsetAfter(r *commitlog.Record) int64 {
	if r.SysFlag.Has(message.FlagInnerBatch) {
		if n, err := strconv.ParseInt(property(r, message.PropertyInnerNum), 10, 16); err == nil && n > 1 {
			return r.QueueOffset + n
		}
	}
	return r.QueueOffset + 1
}

// property returns a value that aliases the record.
func property(r *commitlog.Record, name string) string {
	value, _ := message.Properties(unsafe.String(unsafe.SliceData(r.Properties), len(r.Properties))).Get(name)
	return value
}
