package compactor

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
)

// A member repairs a damaged copy of an expired message from the other members. Until they have answered, readers get
// reader.ErrNotMended instead of passing over the message.

// Part names the messages of a queue between two queue offsets.
type Part struct {
	Name compactlog.Name `json:"name"`
	From int64           `json:"from"`
	To   int64           `json:"to"`
}

// damage is what a member knows about the damaged copies of a queue.
type damage struct {
	mu       sync.Mutex
	final    map[int64]bool // by queue offset; true once all members have answered
	accepted int            // losses of files that the member has gone on with
	lost     bool           // more files have vanished since
}

// repairStep is how many damaged copies of a queue are looked for at a time.
const repairStep = 1 << 16

func (s *Service) hasPeers() bool { return s.opts.Member != nil && s.opts.Member.Damaged != nil }

func (q *queue) recordDamage(at int64) {
	d := &q.damage
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.final[at]; known || !q.hasPeers() {
		return
	}
	if d.final == nil {
		d.final = map[int64]bool{}
	}
	d.final[at] = false
	q.opts.Member.Damaged()
}

// awaitsRepair returns an error if a reader between two queue offsets must wait before it reaches a copy.
func (q *queue) awaitsRepair(e *compactlog.Entry, from, to int64) error {
	if e.QueueOffset > from { // the gap may be a lost file
		if err := q.checkWhole(); err != nil {
			return err
		}
	}
	if e.Err == nil || e.QueueOffset >= to || !q.hasPeers() {
		return nil
	}
	q.damage.mu.Lock()
	defer q.damage.mu.Unlock()
	if q.damage.final[e.QueueOffset] {
		return nil
	}
	return fmt.Errorf("%s: %w", e.Err.Error(), reader.ErrNotMended)
}

// checkWhole returns an error if files of a member have vanished while they were open.
func (q *queue) checkWhole() error {
	if !q.hasPeers() {
		return nil
	}
	d, losses := &q.damage, q.countLosses()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lost = d.lost || losses > d.accepted
	if !d.lost {
		return nil
	}
	q.broken.Store(true)
	return errIncomplete
}

func (q *queue) acceptDamage() {
	d, losses := &q.damage, q.countLosses()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.accepted, d.lost = losses, false
}

// Broken reports whether the member has damage that only a copy of all compaction logs can repair. See [Service.Want].
func (s *Service) Broken() bool { return s.broken.Load() }

// Damaged returns the parts whose damaged copies wait for [Service.Repair].
func (s *Service) Damaged() (parts []Part) {
	for _, q := range s.all() {
		waiting := q.waiting(Part{To: math.MaxInt64})
		if len(waiting) == 0 {
			continue
		}
		// One request should cover the neighbours too. A reader reports a failure.
		_ = q.log.Scan(waiting[0], waiting[0]+repairStep, 0, func(e *compactlog.Entry) bool { return q.repaired(e).Err != nil })
		if waiting = q.waiting(Part{To: waiting[0] + repairStep}); len(waiting) > 0 {
			parts = append(parts, Part{q.name, waiting[0], waiting[len(waiting)-1] + 1})
		}
	}
	return parts
}

// waiting returns the sorted queue offsets in a part that wait for the other members. It forgets those that are repaired or gone.
func (q *queue) waiting(p Part) (offsets []int64) {
	d := &q.damage
	d.mu.Lock()
	for at, final := range d.final {
		if !final && p.From <= at && at < p.To {
			offsets = append(offsets, at)
		}
	}
	d.mu.Unlock()
	slices.Sort(offsets)
	return slices.DeleteFunc(offsets, func(at int64) bool {
		damaged := false
		if err := q.log.Scan(max(at, q.floor()), at+1, 1, func(e *compactlog.Entry) bool { damaged = e.Err != nil; return false }); err != nil || damaged {
			return false
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.final, at)
		return true
	})
}

func (s *Service) queueNamed(name compactlog.Name) *queue {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.queues[name]
}

// PartRepair is the repair of one part.
type PartRepair struct {
	// Repaired counts the copies that are sound again.
	Repaired int

	q    *queue
	left map[int64]bool // by queue offset; true if another member's files would replace the copy
}

// Repair begins the repair of a result of [Service.Damaged].
func (s *Service) Repair(p Part) *PartRepair {
	m := &PartRepair{q: s.queueNamed(p.Name), left: map[int64]bool{}}
	if m.q != nil {
		for _, at := range m.q.waiting(p) {
			m.left[at] = false
		}
	}
	return m
}

// Wants reports whether damaged copies are left.
func (m *PartRepair) Wants() bool { return len(m.left) > 0 }

// Receive takes the sound records from what [Service.SharePart] has sent.
func (m *PartRepair) Receive(from io.Reader) error {
	r, covered, absent := newReceiver(from), int64(0), maps.Clone(m.left)
	r.onQueue = func() error {
		if r.queue.Name == m.q.name {
			covered = r.queue.Covered
		}
		return nil
	}
	r.onRecord = func(record *commitlog.Record, raw []byte, _ int64) error {
		at := record.QueueOffset
		if _, wanted := m.left[at]; !wanted || r.queue.Name != m.q.name {
			return nil
		}
		delete(absent, at)
		if record.Check() != nil {
			return nil
		}
		m.left[at] = true
		if m.q.log.Mend(raw) == nil { // else the file is gone, or the unit is damaged too
			delete(m.left, at)
			m.Repaired++
		}
		return nil
	}
	if err := r.run(); err != nil {
		return err
	}
	// A round has dropped the others. Dropping them here too could bring a value back, because they may be deletions.
	for at := range absent {
		m.left[at] = m.left[at] || at < covered
	}
	return nil
}

// Finish decides about the copies that are still damaged. If all members have answered, readers may pass over those that none has.
func (m *PartRepair) Finish(allAnswered bool) {
	if m.Repaired > 0 {
		m.q.badIndex.Store(true) // it may lack their keys
	}
	if !m.Wants() {
		return
	}
	q, lost := m.q, 0
	for _, at := range q.waiting(Part{To: math.MaxInt64}) {
		if replaced, asked := m.left[at]; replaced {
			q.broken.Store(true)
		} else if asked && allAnswered {
			q.damage.mu.Lock()
			q.damage.final[at] = true
			q.damage.mu.Unlock()
			lost++
		}
	}
	if lost > 0 {
		q.opts.Logger.Error("no member has a sound copy of some compacted messages", "queue", q.name, "messages", lost)
	}
}

// Check reads about budget bytes of the compaction logs for [Service.Damaged], from the start of a part on. It returns where to
// continue. A pass begins and ends with the zero Part.
func (s *Service) Check(from Part, budget int64) (next Part, err error) {
	for _, q := range s.compacted() {
		if order := q.name.Compare(from.Name); order < 0 {
			continue
		} else if order > 0 {
			from = Part{Name: q.name}
		}
		scanErr := q.log.Scan(max(from.From, q.floor()), q.copied(), 0, func(e *compactlog.Entry) bool {
			from.From = q.repaired(e).QueueOffset + 1
			budget -= int64(e.Size)
			return budget > 0
		})
		err = cmp.Or(err, q.wrap(scanErr)) // the other queues are still checked
		_ = q.checkWhole()                 // Broken reports it
		if budget <= 0 {
			return from, err
		}
	}
	return Part{}, err
}
