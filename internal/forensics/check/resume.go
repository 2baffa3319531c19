package check

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
)

// State is the progress of a check. Store it as JSON and pass it to [Options.Resume] to continue.
type State struct {
	// Next is the physical offset of the first record that was not compared.
	Next  int64 `json:"next"`
	Stats Stats `json:"stats"`

	GoodEnd   int64                 `json:"goodEnd"`
	QueuedEnd int64                 `json:"queuedEnd"`
	Leftover  bool                  `json:"leftover,omitempty"`
	Damaged   []finding.Finding     `json:"damaged,omitempty"`
	Queues    []queueState          `json:"queues,omitempty"`
	Index     indexState            `json:"index"`
	Loss      tallyState            `json:"loss"`
	Faults    map[finding.Kind]bool `json:"faults,omitempty"`
	// Reread is the number of bytes before Next that hold transactions whose histories are not complete.
	Reread int64 `json:"reread,omitempty"`
}

// queueState is the saved state of a queue. A queue without files has only Absent.
type queueState struct {
	Topic  string              `json:"topic"`
	Queue  int32               `json:"queue"`
	Absent *absence            `json:"absent,omitempty"`
	Runs   [][2]int64          `json:"runs,omitempty"`
	Full   bool                `json:"full,omitempty"`
	LogEnd int64               `json:"logEnd"`
	Logged bool                `json:"logged"`
	Last   int64               `json:"last,omitempty"` // physical end of the last record
	Delay  *int64              `json:"delay,omitempty"`
	Parts  map[string]*absence `json:"parts,omitempty"` // late, blank, before, deleted
}

// indexState is the saved state of the index comparison.
type indexState struct {
	Consumed int64               `json:"consumed"` // entries and end marks
	Started  bool                `json:"started"`
	Parts    map[string]*absence `json:"parts,omitempty"` // missing, before, behind
	// File is the partly compared index file. Marks holds the offsets and times of its first and last compared entry.
	File  string   `json:"file,omitempty"`
	Marks [5]int64 `json:"marks"`
}

// errNotResumed means that the saved state cannot be used and the check must start over.
var errNotResumed = errors.New("not resumed")

// resumable reports whether the check can be saved. 3.1 transactions and batch queues need too much state.
func (c *checker) resumable() bool {
	return !c.states.hasTable && !c.states.hasRedo && c.states.prepares == 0 && !c.queues.anyBatch
}

// save passes the state to the caller. Next is the physical offset of the next record to compare.
func (c *checker) save(next int64) {
	if c.o.Save == nil || !c.resumable() || c.log.complete {
		return
	}
	c.out.flush()
	s := &State{Next: next, Stats: *c.stats, GoodEnd: c.goodEnd, QueuedEnd: c.queuedEnd, Leftover: c.leftover, Damaged: slices.Clone(c.log.damaged)}
	s.Stats.Findings = maps.Clone(c.stats.Findings)
	for topic, ids := range c.queues.byTopic {
		for id, q := range ids {
			s.Queues = append(s.Queues, q.save(topic, id))
		}
	}
	for topic, ids := range c.queues.absent {
		for id, a := range ids {
			s.Queues = append(s.Queues, queueState{Topic: topic, Queue: id, Absent: a.clone()})
		}
	}
	s.Index, s.Loss = c.index.save(), c.loss.save()
	s.Faults = maps.Clone(c.out.faults)
	s.Reread = max(0, next-c.states.histories.needsFrom())
	c.o.Save(s)
}

func (q *checkedQueue) save(topic string, id int32) queueState {
	s := queueState{Topic: topic, Queue: id, Runs: q.found.pairs(), Full: q.found.full, Parts: map[string]*absence{}}
	s.LogEnd, s.Logged, s.Last = q.logEnd, q.logged, q.recordEnd
	for name, a := range map[string]*absence{"late": q.late, "blank": q.blank, "before": q.before, "deleted": q.deleted} {
		if a != nil {
			s.Parts[name] = a.clone()
		}
	}
	if q.delays.known {
		s.Delay = &q.delays.delay
	}
	return s
}

func (q *checkedQueue) load(s queueState) {
	q.found = runsOf(s.Runs)
	q.found.full = s.Full
	q.logEnd, q.logged, q.recordEnd = s.LogEnd, s.Logged, s.Last
	q.late, q.blank, q.before = s.Parts["late"].clone(), s.Parts["blank"].clone(), s.Parts["before"].clone()
	q.deleted = s.Parts["deleted"].clone()
	if s.Delay != nil {
		q.delays = delayRule{true, *s.Delay}
	}
}

func (c *indexChecker) save() indexState {
	s := indexState{Consumed: c.entries.dropped, Started: c.started, Parts: map[string]*absence{}}
	for name, m := range map[string]*absence{"missing": c.missing, "before": c.before, "behind": c.after} {
		if m != nil {
			s.Parts[name] = m.clone()
		}
	}
	if len(c.entries.window) > 0 {
		f := c.entries.window[0].file
		s.File, s.Marks = f.name, [5]int64{f.begin, f.firstOff, f.firstTime, f.lastOff, f.lastTime}
	}
	return s
}

// load skips the entries that were already compared. It examines those that point to next or later again.
func (c *indexChecker) load(ctx context.Context, s *indexState, next int64) error {
	for c.entries.dropped < s.Consumed {
		if len(c.entries.window) == 0 {
			if err := c.entries.fill(); err != nil || len(c.entries.window) == 0 {
				return errors.Join(err, errNotResumed)
			}
		}
		item := c.entries.window[0]
		c.entries.drop()
		if item.number == 0 {
			continue
		}
		c.checkChain(&item, item.KeyHash)
		if item.PhysicalOffset >= next {
			if err := c.checkStray(item); err != nil {
				return err
			}
		}
		if item.number%4096 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
	}
	c.started = s.Started
	c.missing, c.before, c.after = s.Parts["missing"].clone(), s.Parts["before"].clone(), s.Parts["behind"].clone()
	if len(c.entries.window) > 0 && c.entries.window[0].file.name == s.File {
		f := c.entries.window[0].file
		f.begin, f.firstOff, f.firstTime, f.lastOff, f.lastTime = s.Marks[0], s.Marks[1], s.Marks[2], s.Marks[3], s.Marks[4]
	}
	return nil
}

// resume restores the saved state. It returns errNotResumed if the state does not fit this store.
func (c *checker) resume(ctx context.Context) error {
	s := c.o.Resume
	if s == nil {
		return nil
	}
	segs, _, err := c.dir.Segments(finding.Ignore)
	if err != nil {
		return err
	}
	if _, ok := storefs.SegmentOf(segs, s.Next); !c.resumable() || !ok || s.Stats.Line != c.stats.Line || s.Stats.LogEnd > s.Next {
		return errNotResumed
	}
	c.stats.LogStart, c.stats.LogEnd = segs[0].Start, s.Stats.LogEnd
	c.goodEnd, c.queuedEnd, c.leftover = s.GoodEnd, s.QueuedEnd, s.Leftover
	for _, q := range s.Queues {
		switch known := c.queues.byTopic[q.Topic][q.Queue]; {
		case q.Absent != nil:
			if c.queues.absent[q.Topic] == nil {
				c.queues.absent[q.Topic] = make(map[int32]*absence)
			}
			c.queues.absent[q.Topic][q.Queue] = q.Absent.clone()
		case known != nil:
			known.load(q)
		}
	}
	c.log.damaged = slices.Clone(s.Damaged)
	c.loss.load(&s.Loss)
	maps.Copy(c.out.faults, s.Faults)
	if err := c.index.load(ctx, &s.Index, s.Next); err != nil {
		return err
	}
	c.stats.Records, c.stats.Damaged, c.stats.Leftover, c.stats.LastStoreTime = s.Stats.Records, s.Stats.Damaged, s.Stats.Leftover, s.Stats.LastStoreTime
	c.stats.PassedOver, c.stats.WrongCRC, c.stats.Unsealed = s.Stats.PassedOver, s.Stats.WrongCRC, s.Stats.Unsealed
	maps.Copy(c.stats.Findings, s.Stats.Findings)
	c.from = s.Next
	if s.Reread == 0 {
		return nil
	}
	return c.dir.EachServed(ctx, c.dir.Log(ctx, read.LogRange{From: s.Next - s.Reread, To: s.Next}, finding.Ignore), c.states.histories.Add)
}
