package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/message"
)

// This file lets a user's batch finish jobs and put named ones. The records for both join that batch, so all of it is atomic.

// Part is what work queues add to a batch. The root package's Batch embeds it, and methods would be part of its API.
type Part struct {
	leases []Lease
	puts   []*Put
	named  []*Put
	next   *Put // of the message that the batch is about to get
}

func (a *Part) part() *Part { return a }

// partHolder embeds a Part.
type partHolder interface{ part() *Part }

// Batch is a batch of the root package.
type Batch interface {
	partHolder
	Put(*message.Message)
}

// Put is a job that a batch stores.
type Put struct {
	// ID is set by the commit: to the job's id, or to that of the job which has its name.
	ID      jobid.ID
	Name    string // or ""
	Replace bool
	// Err makes the batch fail.
	Err error

	queue     *Queue
	number    int // among the messages of the batch
	group     *Group
	scheduled *Timer // the job that it replaces, or nil
}

// PutIn adds a job to a batch. The message has the job's name already.
func (q *Queue) PutIn(b Batch, p *Put, m *message.Message) {
	p.queue, p.ID = q, jobid.ID{QueueID: m.QueueID, Offset: jobid.NoOffset}
	b.part().next = p
	b.Put(m)
	b.part().next = nil
}

// NumberPut tells the number of the message that a batch is getting, and reports whether that is a named job.
func NumberPut(a *Part, number int) (isNamed bool, _ error) {
	p := a.next
	if p == nil {
		return false, nil
	}
	p.number, a.puts = number, append(a.puts, p)
	if p.Name != "" {
		a.named = append(a.named, p)
	}
	return p.Name != "", p.Err
}

// SetIDs gives the jobs of a stored batch their ids.
func SetIDs(a Part, offsetOf func(number int) int64) {
	for _, p := range a.puts {
		p.ID.Offset = offsetOf(p.number)
	}
}

// HasAcks reports whether a batch finishes a job.
func HasAcks(a Part) bool { return len(a.leases) > 0 }

// Claims reports whether the commit of a batch claims jobs or names. It must then wait neither for room nor for the disk.
func Claims(a Part) bool { return len(a.leases)+len(a.named) > 0 }

// AckedTopic returns the topic of a job that a batch finishes, or "".
func AckedTopic(a Part) string {
	if len(a.leases) == 0 || a.leases[0].group == nil {
		return ""
	}
	return a.leases[0].group.Topic
}

// AckIn makes a batch finish the job.
func (l Lease) AckIn(b Batch) { b.part().leases = append(b.part().leases, l) }

// Commit commits a draft together with the records that finish or replace jobs, if all leases hold and no name is taken.
func (s *Service) Commit(ctx context.Context, d *batches.Draft, a Part) error {
	if !Claims(a) {
		return d.Commit(ctx)
	}
	for _, l := range a.leases {
		if l.group == nil || l.group.shared != s.shared {
			return fmt.Errorf("%w: %w", ErrExpired, errNoLease)
		}
		if err := l.queue.applyResets(ctx); err != nil {
			return err
		}
	}
	// All batches claim their groups and names in one order, so that none waits for another in a circle.
	slices.SortStableFunc(a.leases, func(x, y Lease) int { return x.group.Compare(y.group.Key) })
	slices.SortFunc(a.named, comparePuts)
	for i, p := range a.named {
		if p.queue.Service != s {
			return errors.New("the batch has a job for a work queue of another store")
		}
		if i > 0 && comparePuts(a.named[i-1], p) == 0 {
			return &takenError{fmt.Sprintf("the batch has two jobs with the name %.100q; nothing was stored", p.Name)}
		}
	}
	return s.WhenQueued(ctx, func() error {
		c := commit{Service: s, draft: d}
		return c.run(ctx, a.leases, a.named)
	})
}

func comparePuts(x, y *Put) int {
	return cmp.Or(x.queue.key.Compare(y.queue.key), strings.Compare(x.Name, y.Name))
}

// commit is one attempt to store a batch. Only its last step adds records to the draft, so a failed attempt can be repeated.
type commit struct {
	*Service
	draft  *batches.Draft
	edits  []*Edit
	timers []int64 // the scheduled jobs that it replaces
}

func (c *commit) run(ctx context.Context, leases []Lease, named []*Put) (err error) {
	for _, p := range named {
		if p.group, err = p.queue.Current(ctx); err != nil {
			return err
		}
	}
	claimed := 0
	defer func() {
		for _, p := range named[:claimed] {
			p.group.releaseName(p.Name)
		}
	}()
	for _, p := range named {
		if err := p.group.claimName(ctx, p.Name); err != nil {
			return err
		}
		claimed++
		p.scheduled, err = p.group.ScheduledAs(ctx, p.Name)
		switch {
		case err != nil:
			return err
		case p.scheduled == nil:
		case !p.Replace:
			return p.refuse(p.scheduled.Origin.ID())
		default:
			c.timers = append(c.timers, p.scheduled.At)
		}
	}
	return c.editGroups(ctx, leases, named)
}

// editGroups begins the edit of the first group, and goes on with the rest.
func (c *commit) editGroups(ctx context.Context, leases []Lease, named []*Put) error {
	var g *Group
	switch {
	case len(leases)+len(named) == 0:
		return c.store(ctx)
	case len(named) == 0 || len(leases) > 0 && leases[0].group.Compare(named[0].group.Key) <= 0:
		g = leases[0].group
	default:
		g = named[0].group
	}
	own, leases := cutWhile(leases, func(l Lease) bool { return l.group == g })
	ownNamed, named := cutWhile(named, func(p *Put) bool { return p.group == g })
	g.mu.Lock()
	defer g.mu.Unlock()
	holders, paused, err := g.admitBatch(ctx, own, ownNamed)
	if paused {
		defer g.resume()
	}
	if err != nil {
		return err
	}
	setAnswering(own, true)
	defer setAnswering(own, false)
	e := g.editIn(c.draft)
	defer e.release()
	defer e.end()
	for _, l := range own {
		if !l.job.Claimed { // else it is listed twice
			e.finish(l.job)
			e.tally.finished++
		}
	}
	for i, p := range ownNamed {
		if err := e.takeName(p, holders[i]); err != nil {
			return err
		}
	}
	c.edits = append(c.edits, e)
	g.mu.Unlock()
	defer g.mu.Lock()
	return c.editGroups(ctx, leases, named)
}

// cutWhile splits a list before its first element that does not match.
func cutWhile[T any](list []T, match func(T) bool) (head, rest []T) {
	n := 0
	for n < len(list) && match(list[n]) {
		n++
	}
	return list[:n], list[n:]
}

// admitBatch waits until a batch can edit the group, and returns the holder of each name. If the batch replaces one of those, it
// pauses the group, because a worker could otherwise take the job during the commit. The caller holds mu, and ends that pause.
func (g *Group) admitBatch(ctx context.Context, leases []Lease, named []*Put) (holders []Holder, paused bool, err error) {
	now := g.Store.Now()
	for {
		if err = g.admit(ctx, now, leases...); err != nil {
			for _, l := range leases {
				l.freeKey()
			}
			return nil, false, err
		}
		holders, replaces, err := g.holdersOf(named)
		if err != nil || !replaces {
			return holders, false, err
		}
		g.pauses++
		for g.writes > 0 && err == nil {
			err = g.await(ctx)
		}
		leasesHold := !slices.ContainsFunc(leases, func(l Lease) bool { return l.check(now) != nil })
		if isAlone := g.pauses == 1; isAlone && leasesHold && err == nil {
			holders, _, err = g.holdersOf(named)
			return holders, true, err
		}
		g.resume()
		if err != nil {
			return nil, false, err
		}
	}
}

// holdersOf returns the holder of each name, and whether a put replaces one. The caller holds mu.
func (g *Group) holdersOf(named []*Put) (holders []Holder, replaces bool, err error) {
	for _, p := range named {
		if g.queue != p.queue || g.term.Err() != nil {
			return nil, false, errRepeat
		}
		var h Holder
		if p.scheduled == nil {
			if h, err = g.HolderOf(p.Name); err != nil {
				return nil, false, err
			}
		}
		holders = append(holders, h)
		replaces = replaces || p.Replace && h.Stored != nil
	}
	return holders, replaces, nil
}

// store adds the records of the edits and the timers, and commits the draft.
func (c *commit) store(ctx context.Context) error {
	d, edits := c.draft, c.edits // a closure over c would move it to the heap
	if len(c.timers) == 0 {
		return sealAndCommit(ctx, d, edits)
	}
	waited, err := c.Timers.CancelIn(ctx, d, c.timers, func() error { return sealAndCommit(ctx, d, edits) })
	if err == nil && !waited { // the job has arrived since the search
		return errRepeat
	}
	return err
}

func sealAndCommit(ctx context.Context, d *batches.Draft, edits []*Edit) error {
	for _, e := range edits {
		if err := e.seal(); err != nil {
			return err
		}
	}
	return d.Commit(ctx)
}
