package retention

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file copies live records into a kept file. Unlike a plan, it estimates nothing, and trusts no unit.

// copier reads the live records of one step.
type copier struct {
	*plan
	from, to  int64 // the physical offsets of its segments
	onlyNotes bool  // it leaves the other records of the log out
	strays    *service.Strays
	message   kept.Message
	chunk     kept.Chunk
}

func (p *plan) newCopier(to int64) *copier {
	from, _ := p.files.Log.Bounds()
	return &copier{plan: p, from: from, to: to, strays: service.NewStrays(p.engine.Store)}
}

// errEnough ends a walk.
var errEnough = errors.New("enough")

// oldest returns the physical offset of the first live record of the step that is no note, or math.MaxInt64.
func (c *copier) oldest() (int64, error) {
	oldest := int64(math.MaxInt64)
	for name := range c.queues {
		if c.isNotes(name) {
			continue
		}
		err := c.eachInLog(name, func(m *kept.Message) error {
			oldest = min(oldest, m.Unit.PhysicalOffset)
			return errEnough
		})
		if err != nil && !errors.Is(err, errEnough) {
			return 0, err
		}
	}
	return oldest, nil
}

// hasNotes reports whether the step has notes that kept records may need. Those are copied even if new kept files are forbidden,
// or finished work would return.
func (c *copier) hasNotes() bool {
	if c.live.Notes == nil || c.list.IsEmpty() {
		return false
	}
	return c.eachInLog(reader.NameOf(c.live.Notes), func(*kept.Message) error { return errEnough }) != nil // write reports a failure
}

// writeAfterLast is write for a step. It takes the last kept file along if that is small, and the disk has room.
func (c *copier) writeAfterLast(ctx context.Context) (*kept.List, error) {
	files := c.list.Files
	if n := len(files); n > 0 && c.isSmall(files[n-1]) && !c.isFull() {
		list, err := c.write(ctx, files[n-1:])
		if !c.unreadable[files[n-1].Sum] {
			return list, err
		}
	}
	return c.write(ctx, nil)
}

// write makes one file of the step's live records and of those in some kept files. It returns the list with that file.
func (c *copier) write(ctx context.Context, files []kept.File) (list *kept.List, _ error) {
	fill := func(to io.Writer, number int64) error {
		w, pace := kept.NewWriter(to, number), c.newPace()
		add := func(m *kept.Message) error { return errors.Join(w.Add(m), pace.after(ctx, len(m.Record))) }
		for _, name := range c.sortedQueues() {
			if err := c.eachKept(name, files, add); err != nil {
				return err
			}
			if err := c.eachInLog(name, add); err != nil {
				return err
			}
		}
		f, err := w.Finish()
		list = c.list.With(f, w.Runs, c.queues)
		return err
	}
	err := c.engine.Reserve.Do(reserve.Freeing, func() error {
		err := c.files.Kept.Create(fill)
		if err != nil {
			_, _ = c.files.Kept.Tidy() // the next step or opening tries again
		}
		return err
	})
	return list, err
}

// eachKept visits the live messages of a queue in some kept files. A damaged file is remembered, so that it keeps its bytes.
func (c *copier) eachKept(name names.Queue, files []kept.File, visit func(*kept.Message) error) error {
	for _, run := range c.list.Queues[name].Runs {
		f := c.list.FileOf(run)
		if !slices.Contains(files, f) {
			continue
		}
		for at := run.From; at < run.To; {
			err := c.files.Kept.Read(name, kept.Span{From: at, To: run.To}, math.MaxInt, &c.chunk)
			at = c.chunk.From
			for i := 0; err == nil && i < len(c.chunk.Rows); i, at = i+1, at+1 {
				var raw []byte
				if raw, err = c.chunk.Record(i); err == nil {
					err = visit(c.describe(name, at, c.chunk.Rows[i].Unit, raw))
				}
			}
			if errors.Is(err, mappedfile.ErrCorrupt) {
				c.unreadable[f.Sum] = true
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// describe returns a sound record as a message, which is valid until the next call.
func (c *copier) describe(name names.Queue, at int64, u consumequeue.Unit, raw []byte) *kept.Message {
	r, _ := commitlog.Decode(raw) // it has passed its checks
	c.message = kept.Message{Queue: name, Offset: at, Unit: u, Record: raw, Keys: c.engine.Reader.IndexKeys(&r)}
	return &c.message
}

// eachInLog visits the live messages of a queue in the step's segments.
func (c *copier) eachInLog(name names.Queue, visit func(*kept.Message) error) error {
	q, spans := c.byName[name], c.queues[name].Spans
	if c.from >= c.to || len(spans) == 0 || c.onlyNotes && !c.isNotes(name) {
		return nil
	}
	first, err := c.firstInLog(q, spans[0].From)
	if err != nil {
		return err
	}
	_, end := q.Bounds()
	for _, s := range spans {
		for at := max(s.From, first); at < min(s.To, end); at++ {
			if isLater, err := c.visitAt(q, at, visit); isLater || err != nil {
				return err
			}
		}
	}
	return nil
}

// firstInLog returns the first queue offset of the step. A damaged unit may have misled the search, so it looks back as far as from.
func (c *copier) firstInLog(q *consumequeue.Queue, from int64) (int64, error) {
	first, err := q.MinFor(c.from)
	if err != nil {
		return 0, err
	}
	k := c.list.Queues[reader.NameOf(q)]
	return c.strays.Before(q, first, max(from, k.End()))
}

// visitAt visits the message at a queue offset, unless it is a filler or lies after the step.
func (c *copier) visitAt(q *consumequeue.Queue, at int64, visit func(*kept.Message) error) (isLater bool, _ error) {
	rd := c.engine.Reader
	u, err := q.Peek(at)
	if err == nil && u.IsFiller() {
		return false, nil
	}
	if err == nil && u.PhysicalOffset >= c.to {
		if h, err := rd.Peek(u.PhysicalOffset); err == nil && h.Size == u.Size && h.QueueOffset == at {
			return true, nil
		}
	}
	r, v, err := rd.RecordOf(q, at, &u)
	if reader.IsGone(err) && !errors.Is(err, reader.ErrNotMended) {
		var stray service.Stray
		var found bool
		if stray, found, err = c.strays.Find(q, at); found {
			r, v, err = rd.Read(stray.Physical)
			u = rd.UnitOf(&r)
		} else if err == nil {
			return c.visitDamaged(q, at, u, visit)
		}
	}
	defer v.Release()
	if err != nil || r.PhysicalOffset >= c.to || r.PhysicalOffset < c.from {
		return r.PhysicalOffset >= c.to, err
	}
	u.TagsCode, _ = rd.TagsCode(q, u)
	return false, visit(c.describe(reader.NameOf(q), at, u, v.Bytes()[:r.Size]))
}

// visitDamaged keeps the bytes of a message that cannot be read, so that it is still reported, and never taken for deleted.
func (c *copier) visitDamaged(q *consumequeue.Queue, at int64, u consumequeue.Unit, visit func(*kept.Message) error) (isLater bool, _ error) {
	if u.Valid() && (u.PhysicalOffset < c.from || u.PhysicalOffset >= c.to) {
		return false, nil // it belongs to another step, and the next sound one tells where this one ends
	}
	raw := make([]byte, min(max(1, int64(u.Size)), c.files.Log.SegmentSize()))
	if !u.Valid() || c.files.Log.Queue().ReadAt(raw, u.PhysicalOffset) != nil {
		if next, err := q.MinFor(c.to); err != nil || at >= next {
			return false, err
		}
		u.PhysicalOffset, raw = c.from+1, raw[:1] // no record starts there
	}
	isDelayed := func(n service.Need) bool { return n.From <= at && at < n.To && n.Each.Delayed > 0 }
	isOther := func(n service.Need) bool { return n.From <= at && at < n.To && n.Each.Delayed == 0 }
	if needs := c.live.Needs[q]; slices.ContainsFunc(needs, isDelayed) && !slices.ContainsFunc(needs, isOther) { // it would wait for ever
		c.logger.Error("a damaged delayed or timed message is deleted with its segment", "queue", reader.NameOf(q), "queueOffset", at)
		return false, nil
	}
	c.message = kept.Message{Queue: reader.NameOf(q), Offset: at, Unit: u, Record: raw, Damaged: true}
	return false, visit(&c.message)
}
