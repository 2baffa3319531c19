package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
)

// Polled is one record of [Store.PollCursors].
type Polled struct {
	// Cursor is the one that has read the record. It is also set with an error that concerns only its queue.
	Cursor Cursor
	// Record is lent as by [Store.Get], until the loop asks for the next one. Use [commitlog.Record.Clone] to keep it.
	Record commitlog.Record
}

// PollCursors is [Cursor.Tail] for many cursors of one group, with the same errors. It starts no goroutine and copies no record.
// As in [Store.Poll], the queues take turns, so a busy one starves no other.
//
// After a reset, each queue continues at what the group has committed there.
func (s *Store) PollCursors(ctx context.Context, cursors ...Cursor) iter.Seq2[Polled, error] {
	return func(yield func(Polled, error) bool) {
		err := s.checkCursors(cursors)
		if err == nil {
			err = followResets(ctx, func(ctx context.Context, interrupt context.CancelCauseFunc) error {
				p := s.beginCursorPoll(cursors, interrupt, yield)
				defer p.end()
				return p.run(ctx)
			})
		}
		if err != nil {
			yield(Polled{}, err)
		}
	}
}

// checkCursors refuses a group that cannot commit, and several groups, because the pause of one would stop them all.
func (s *Store) checkCursors(cursors []Cursor) error {
	if len(cursors) == 0 {
		return errors.New("poll: want at least one cursor")
	}
	for i, c := range cursors {
		switch {
		case c.store != s:
			return fmt.Errorf("poll: cursor %d does not come from this store", i)
		case c.group != cursors[0].group:
			return fmt.Errorf("poll: the cursors belong to the groups %.300q and %.300q; give each group a loop of its own", cursors[0].group, c.group)
		}
	}
	return s.core().Progress().CheckGroup(cursors[0].group)
}

// cursorPoll is a loop over [Store.PollCursors], up to the next reset. It has one request and one loop for each cursor.
type cursorPoll struct {
	poller
	loops []*cursorLoop
}

func (s *Store) beginCursorPoll(cursors []Cursor, interrupt context.CancelCauseFunc, yield func(Polled, error) bool) *cursorPoll {
	p := &cursorPoll{store: s, cuts: s.core().Truncations()}
	for _, c := range cursors {
		p.loops = append(p.loops, c.beginLoop(interrupt, func(r commitlog.Record, err error) bool { return yield(Polled{c, r}, err) }))
		p.requests = append(p.requests, GetRequest{Topic: c.queue.Topic, QueueID: c.queue.ID, Offset: c.Offset()})
	}
	return p
}

func (p *cursorPoll) end() {
	for _, loop := range p.loops {
		loop.End()
	}
}

func (p *cursorPoll) run(ctx context.Context) error {
	for {
		err := p.round(ctx)
		if errors.Is(err, errPaused) {
			err = p.awaitResume(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// round offers what one poll finds. It does not wait for the end of a pause, because lent records keep deleted segments on the disk.
func (p *cursorPoll) round(ctx context.Context) error {
	if err := p.poll(ctx); err != nil {
		return err
	}
	defer p.release()
	for i := range p.results {
		res := &p.results[i]
		if res.Err == nil {
			p.requests[res.Index].Offset = res.Offsets[0] // a request passes only what was offered
		} else if err := p.report(ctx, res); err != nil {
			return err
		}
	}
	for i := range p.results {
		res := &p.results[i]
		for n, at := range res.Offsets {
			r := &res.Records[n]
			r.QueueOffset = at // a light queue has offsets of its own
			if err := p.loops[res.Index].offer(ctx, r, false); err != nil {
				return err
			}
			p.requests[res.Index].Offset = at + 1
		}
	}
	return nil
}

// report yields the error of one queue. As in [Store.Tail], the loop goes on only after a gap or a damaged record.
func (p *cursorPoll) report(ctx context.Context, res *PollResult) error {
	if err := p.loops[res.Index].report(ctx, res.Err); err != nil {
		return err
	}
	if _, isGap := asGap(res.Err); isGap || errors.Is(res.Err, ErrCorrupt) {
		return nil
	}
	return errLoopOver
}

func (p *cursorPoll) release() {
	for i := range p.results {
		p.results[i].Release()
	}
}

func (p *cursorPoll) awaitResume(ctx context.Context) error {
	c := p.loops[0].Cursor
	if _, err := c.awaitTurn(ctx, true); err != nil {
		return err
	}
	p.store.core().Groups().Throttle.Return(c.group, 1)
	return nil
}
