// Package sequencer keeps concurrent work in the order of its arrival, up to a point that the work reports itself.
//
// The sends of one connection must be stored in their order, and each may wait for a sync. Run freely, they would overtake
// each other. Run one after the other, each would need a sync of its own. But their order is fixed as soon as a record has its
// place in the log, so they take turns only until then.
//
// A connection's reader takes a [Ticket] for each send. The send waits for its turn with [Ticket.Await]. The code that fixes
// the record's place calls [Pass] before it waits for the disk or the broker group. The next send then shares that wait.
package sequencer

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Keys is a set of up to 64 subjects. Tickets without a common key do not wait for each other.
type Keys uint64

// KeyOf returns the key of a name. Several names may share a key.
func KeyOf(name string) Keys {
	var hash byte
	for i := range len(name) {
		hash = 31*hash + name[i]
	}
	return 1 << (hash % 64)
}

// Line hands out tickets, and reuses them. The zero value is ready for use by many goroutines.
type Line struct {
	mu      sync.Mutex
	tickets []*Ticket // those that have not passed, oldest first
	keys    Keys      // of those tickets
	free    []*Ticket
}

// Ticket is a place in a line. A nil ticket never waits.
type Ticket struct {
	line  *Line
	turn  chan struct{} // receives once if the ticket was blocked
	wait  bool          // the holder has yet to receive from turn
	outer *Ticket       // passes together with this one; may be nil

	// Guarded by the line's lock.
	keys    Keys // 0 once it has passed
	blocked bool
}

// Join returns a ticket at the end of the line, or nil for no keys. The caller releases it.
func (l *Line) Join(keys Keys) (t *Ticket) {
	if keys == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.free); n > 0 {
		t, l.free = l.free[n-1], l.free[:n-1]
	} else {
		t = &Ticket{line: l, turn: make(chan struct{}, 1)}
	}
	t.keys, t.blocked, t.outer = keys, l.keys&keys != 0, nil
	t.wait, l.tickets, l.keys = t.blocked, append(l.tickets, t), l.keys|keys
	return t
}

// Await blocks until all earlier tickets with a common key have passed. It returns a context for [Pass], which never ends
// and is valid until Release.
func (t *Ticket) Await() context.Context {
	if t == nil {
		return context.Background()
	}
	if t.wait {
		<-t.turn
		t.wait = false
	}
	return turnContext{t}
}

// AwaitWithin is Await for work that may hold a turn of another line in ctx. Passing t then passes that turn too.
func (t *Ticket) AwaitWithin(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	t.outer = ticketIn(ctx)
	return t.Await()
}

// Pass lets later tickets go on, if ctx comes from [Ticket.Await]. A second call does nothing.
func Pass(ctx context.Context) { ticketIn(ctx).Pass() }

func ticketIn(ctx context.Context) *Ticket {
	t, _ := ctx.Value(ticketKey{}).(*Ticket)
	return t
}

// Pass lets later tickets go on. A second call does nothing.
func (t *Ticket) Pass() {
	for ; t != nil; t = t.outer {
		t.line.mu.Lock()
		t.line.remove(t)
		t.line.mu.Unlock()
	}
}

// Passed reports whether the ticket has left its line.
func (t *Ticket) Passed() bool {
	if t == nil {
		return true
	}
	t.line.mu.Lock()
	defer t.line.mu.Unlock()
	return t.keys == 0
}

// Release ends the use of a ticket, whether or not it has had its turn.
func (t *Ticket) Release() {
	if t == nil {
		return
	}
	l := t.line
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(t)
	if t.wait && !t.blocked {
		<-t.turn
	}
	l.free = append(l.free, t)
}

// remove takes a ticket out of the line, and wakes those that it alone has blocked. The caller holds mu.
func (l *Line) remove(t *Ticket) {
	if t.keys == 0 {
		return
	}
	i := slices.Index(l.tickets, t)
	l.tickets, t.keys = slices.Delete(l.tickets, i, i+1), 0
	var ahead Keys
	for _, next := range l.tickets {
		if next.keys&ahead == 0 && next.blocked {
			next.blocked = false
			next.turn <- struct{}{}
		}
		ahead |= next.keys
	}
	l.keys = ahead
}

type ticketKey struct{}

// turnContext carries a ticket. Unlike context.WithValue, it allocates nothing.
type turnContext struct{ ticket *Ticket }

func (turnContext) Deadline() (time.Time, bool) { return time.Time{}, false }
func (turnContext) Done() <-chan struct{}       { return nil }
func (turnContext) Err() error                  { return nil }

func (c turnContext) Value(key any) any {
	if key == (ticketKey{}) {
		return c.ticket
	}
	return nil
}
