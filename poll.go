package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/watch"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// PollResult is what [Store.Poll] found in one queue: records, or an error.
type PollResult struct {
	GetResult
	// Index is the position of the request in the argument of Poll.
	Index int
	// Err concerns only this queue. A result with an error has no records.
	Err error
}

// Poll waits until one of the requested queues has messages, and returns a batch from each that has, in the order of the
// requests. So a busy queue never starves another. The records are lent as by [Store.Get]: call Release on each result.
//
// Poll advances the Offset of each request past what it has returned or filtered out, even if it fails. To read on, pass
// the same slice again; you may change it between calls. An Offset may be [FromOldest] or [FromEnd]. A queue that does not
// exist yet counts as empty. Poll starts no goroutine, and its cost grows with the number of requests.
//
// A problem in one queue is the Err of its result, and the other queues go on:
//   - an [*OffsetError]: the messages at Offset are deleted, or Offset is past the end. It moves to the nearest bound;
//   - [ErrCorrupt]: Offset moves past a damaged record;
//   - [ErrTruncated]: [Store.Truncate] removed messages before Offset during this call. It moves back to the cut;
//   - any other error of Get, such as [ErrNotMended]: if Offset has not moved, pause before you ask for that queue again.
//
// Poll returns results or an error, never both. It fails when ctx ends, the store closes or a request is invalid. A
// read-only store returns mappedfile.ErrReadOnly instead of waiting.
//
// Poll knows no consumer groups. To read for one, and to follow its resets and pauses, use [Store.PollCursors].
func (s *Store) Poll(ctx context.Context, requests []GetRequest) ([]PollResult, error) {
	p := poller{store: s, requests: requests, cuts: s.core().Truncations()}
	err := p.poll(ctx)
	return p.results, err
}

// poller is the one loop that waits for messages. [Store.Poll], [Store.PollCursors] and [Store.Tail] run it.
type poller struct {
	store    *Store
	requests []GetRequest
	results  []PollResult
	cuts     int            // truncations that the offsets reflect
	sleeper  *watch.Sleeper // nil until a round has found nothing
}

// poll waits for results, or returns an error instead.
func (p *poller) poll(ctx context.Context) error {
	if err := p.checkRequests(ctx); err != nil {
		return err
	}
	return p.await(ctx)
}

// await is poll for requests that are checked.
func (p *poller) await(ctx context.Context) error {
	s := p.store
	p.results, p.sleeper = p.results[:0], nil
	for ctx.Err() == nil {
		if s.core().IsClosed() {
			return ErrClosed
		}
		switch more := p.readQueues(ctx); {
		case len(p.results) > 0:
			return nil
		case more:
		case s.core().Mode().OnlyReads():
			return fmt.Errorf("wait for new messages: %w", mappedfile.ErrReadOnly)
		case p.sleeper == nil: // the next round finds what has arrived before this
			p.sleeper = s.core().Dispatch().Tails.Add(len(p.requests), p.place)
			defer p.sleeper.Remove()
			defer s.core().Dispatch().Follow()()
		default:
			p.sleeper.Sleep(ctx)
		}
	}
	return ctx.Err()
}

func (p *poller) place(i int) watch.Place {
	r := &p.requests[i]
	return watch.Place{Topic: r.Topic, QueueID: r.QueueID, Offset: r.Offset}
}

// checkRequests waits for earlier puts, refuses invalid requests, and replaces FromOldest and FromEnd.
func (p *poller) checkRequests(ctx context.Context) error {
	s := p.store
	if len(p.requests) == 0 {
		return errors.New("poll: want at least one request")
	}
	if err := p.awaitPuts(ctx); err != nil && !errors.Is(err, ErrDiskFull) {
		return err
	}
	for i := range p.requests {
		r := &p.requests[i]
		if r.Offset > 0 && r.QueueID >= 0 && names.Readable(r.Topic) {
			continue // saves a lookup
		}
		switch info, err := s.dispatchedInfo(names.Queue{Topic: r.Topic, ID: r.QueueID}); {
		case err != nil:
			return fmt.Errorf("poll: request %d: %w", i, err)
		case r.Offset == FromOldest:
			r.Offset = info.Min
		case r.Offset == FromEnd:
			r.Offset = s.endToFollow(names.Queue{Topic: r.Topic, ID: r.QueueID})
		case r.Offset < 0:
			return fmt.Errorf("poll: request %d: the offset is %d, want 0 or more, FromOldest or FromEnd", i, r.Offset)
		}
	}
	return nil
}

// awaitPuts is [Store.waitQueue] for all requests.
func (p *poller) awaitPuts(ctx context.Context) error {
	s := p.store
	if s.core().IsStaged() && slices.ContainsFunc(p.requests, func(r GetRequest) bool { return r.Offset == FromEnd }) {
		return s.core().WaitWritten(ctx)
	}
	lacksPuts := func(r GetRequest) bool { return !s.core().HasAllPuts(s.core().Queues().Lookup(r.Topic, r.QueueID)) }
	if s.core().MaySkipWait() && !slices.ContainsFunc(p.requests, lacksPuts) {
		return nil
	}
	return s.core().WaitReadable(ctx)
}

// readQueues reads once from each queue that may have news. It reports whether one has more to scan.
func (p *poller) readQueues(ctx context.Context) (more bool) {
	history := p.store.core().Cuts()
	history.RLock()
	defer history.RUnlock()
	cuts := history.List[p.cuts:]
	p.cuts += len(cuts)
	for i := range p.requests {
		mayHaveNews := p.sleeper == nil || p.sleeper.Unmark(i)
		if !mayHaveNews {
			continue
		}
		if rewound := p.rewind(i, cuts); rewound {
			continue
		}
		if hasMore := p.read(ctx, i); !hasMore {
			continue
		}
		more = true
		if p.sleeper != nil {
			p.sleeper.Mark(i)
		}
	}
	return more
}

// rewind moves request i back if a truncation has ended its queue before it, and reports whether it did.
func (p *poller) rewind(i int, cuts []assembly.QueueEnds) (moved bool) {
	r := &p.requests[i]
	for _, ends := range cuts {
		if end, ok := ends[names.Queue{Topic: r.Topic, ID: r.QueueID}]; ok && end < r.Offset {
			r.Offset, moved = end, true
		}
	}
	if moved {
		res := GetResult{Status: OffsetOverflowBadly, Next: r.Offset}
		res.Min, res.Max = p.store.core().Visible(p.store.core().Queues().Lookup(r.Topic, r.QueueID))
		p.results = append(p.results, PollResult{res, i, ErrTruncated})
	}
	return moved
}

// read adds the result of request i, if it has one. Otherwise it reports whether the queue has more to scan.
func (p *poller) read(ctx context.Context, i int) (more bool) {
	s, r := p.store, &p.requests[i]
	q := s.core().Queues().Lookup(r.Topic, r.QueueID)
	if first, end := s.core().Stored(q); r.Offset >= end {
		first, end = s.core().WithGap(q, first, end)
		if info := (QueueInfo{r.Topic, r.QueueID, first, end}); s.pastEnd(info, r.Offset) {
			res := GetResult{Status: OffsetOverflowBadly, Next: end, Min: first, Max: end}
			p.results = append(p.results, PollResult{res, i, &OffsetError{info, r.Offset}})
			r.Offset = end
		}
		return false
	}
	res, err := s.get(ctx, *r)
	if errors.Is(err, ErrClosed) && s.core().IsClosed() {
		return true // Poll reports it, and Offset stays
	}
	if err == nil {
		missed := s.misses(QueueInfo{r.Topic, r.QueueID, res.Min, res.Max}, r.Offset)
		if missed || res.Status == MessageWasRemoving {
			res.Next = max(res.Next, res.Min)
			err = &OffsetError{QueueInfo{r.Topic, r.QueueID, res.Next, res.Max}, r.Offset}
		}
	}
	r.Offset = res.Next
	if err == nil && len(res.Records) == 0 {
		return res.Next < res.Max
	}
	p.results = append(p.results, PollResult{res, i, err})
	return false
}
