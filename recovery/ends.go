package recovery

import (
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// queueEnds returns the table that says where the queues continue. It exists once planning has begun.
func (p *Parts) queueEnds() *ends.Table { return derive.EndsOf(p.rules()) }

// loadEnds reads the table for a program. A store has set its own, and has no Deriver.Next.
func (p *Parts) loadEnds() error {
	if p.queueEnds() != nil && p.Derive.Next == nil {
		return nil
	}
	table, err := ends.Load(p.FS)
	derive.UseEnds(p.rules(), table)
	if p.Derive.Next == nil {
		p.Derive.Next = derive.NextOffsets{}
	}
	return err
}

// publishEnds copies the table into a program's Deriver.Next. That of a store is nil.
func (p *Parts) publishEnds() {
	if p.Derive.Next == nil {
		return
	}
	for k, next := range p.queueEnds().All() {
		p.Derive.Next.Raise(k.Topic, k.ID, next)
	}
}

// saveLostEnds saves where the queues continue whose last messages are lost. Only their units show that, and the next steps
// cut those or make them look stale.
func (r *runner) saveLostEnds() error {
	if err := r.raiseLostEnds(); err != nil {
		return err
	}
	err := r.queueEnds().Save(r.FS)
	if errors.Is(err, syscall.ENOSPC) && len(r.d.damaged) == 0 {
		return nil // a full disk must open; the store tries again with its reserve
	}
	return err
}

// raiseLostEnds makes the queues continue after their lost messages, and rebuilt queues where they did. A member gets the
// messages after the end of its log back from its group.
func (r *runner) raiseLostEnds() error {
	table := r.queueEnds()
	for _, pl := range r.d.queues {
		table.Raise(pl.queue.Topic(), pl.queue.ID(), pl.formerEnd)
	}
	skips := len(r.d.damaged) > 0
	member, err := safefile.Exists(r.FS, layout.MemberIdentity)
	getsThemBack := member && !skips
	if err != nil || getsThemBack {
		return err
	}
	for _, l := range r.d.lacking {
		if !names.ReadByStore(l.Topic) {
			table.Raise(l.Topic, l.QueueID, l.NextReadable)
		}
	}
	for _, l := range r.d.Lost {
		q := r.Queues.Lookup(l.Topic, l.QueueID)
		if q == nil || !skips {
			continue
		}
		if _, end := q.Bounds(); l.NextReadable >= end {
			table.Raise(l.Topic, l.QueueID, l.To+1)
		}
	}
	if !r.d.dropDerived {
		return nil
	}
	for q := range r.Queues.All() { // StartAnew keeps only the offsets that a group has read
		if !names.ReadByStore(q.Topic()) {
			_, end := q.Bounds()
			table.Raise(q.Topic(), q.ID(), min(end, r.Derive.ReadTo[q.Topic()][q.ID()]))
		}
	}
	return nil
}
