package batches

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/ages"
)

// ErrDuplicate reports an id that was committed within the window.
var ErrDuplicate = errors.New("the id was committed before")

// claim reserves the ids of a draft until settle, or returns ErrDuplicate. It waits for other commits of the same ids,
// because those may fail.
func (l *Service) claim(ctx context.Context, d *Draft) error {
	if len(d.IDs) == 0 {
		return nil
	}
	for _, id := range d.IDs {
		d.keys = append(d.keys, l.ids.key(id))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for slices.ContainsFunc(d.keys, func(k idKey) bool { return l.claimed[k] }) {
		if err := service.Await(ctx, &l.released); err != nil {
			return err
		}
	}
	now := l.pruneIDs()
	if err := l.readIDs(ctx, now); err != nil {
		return fmt.Errorf("read the ids of earlier batches: %w", err)
	}
	for i, k := range d.keys {
		if l.ids.has(k, now) {
			return fmt.Errorf("%w: %.100q; nothing was stored", ErrDuplicate, d.IDs[i])
		}
	}
	for _, k := range d.keys {
		l.claimed[k] = true
	}
	return nil
}

// settle ends the claims of a draft, and remembers its ids if it is stored. A second call does nothing.
func (l *Service) settle(d *Draft) {
	if !d.claims {
		return
	}
	d.claims = false
	l.mu.Lock()
	defer l.mu.Unlock()
	_, stored := d.Stored()
	for _, k := range d.keys {
		delete(l.claimed, k)
		if stored {
			l.ids.add(k, d.last().PhysicalOffset, d.last().StoreTimestamp)
		}
	}
	if stored {
		l.skipOwn(d.last().QueueOffset)
	}
	l.released.Broadcast()
}

// maxAhead limits the trailers that skipOwn remembers. Those that it forgets are read from the log.
const maxAhead = 4096

// skipOwn spares readIDs a trailer whose ids the set has. Concurrent commits settle in any order. The caller holds mu.
func (l *Service) skipOwn(number int64) {
	if len(l.ahead) >= maxAhead {
		clear(l.ahead)
	}
	if l.read >= 0 && number >= l.read {
		l.ahead[number] = true
	}
	for l.ahead[l.read] {
		delete(l.ahead, l.read)
		l.read++
	}
}

// The clock may step that far back and ahead, in ms, without another reading of the ids.
const smallStepBack, smallStepAhead = 100, 60_000

// pruneIDs frees the ids that have left the window, and returns the clock. A wrong clock may have freed young ids, so
// its correction makes readIDs start again. The caller holds mu.
func (l *Service) pruneIDs() ages.Clock {
	now := l.store.Now()
	if now < l.latest-smallStepBack || now > l.latest+max(smallStepAhead, l.ids.window) {
		l.read, l.latest = -1, now
	}
	l.latest = max(l.latest, now)
	clock := ages.At(now)
	l.ids.prune(clock, l.store.Reader().Dispatched())
	return clock
}

// readIDs adds the ids of the dispatched trailers that the set may lack. The caller holds mu.
func (l *Service) readIDs(ctx context.Context, now ages.Clock) error {
	q, rd := l.trailers(), l.store.Reader()
	if q == nil {
		return nil
	}
	if l.read < 0 {
		clear(l.ahead)
		first, end := rd.BoundsOf(q)
		at, err := ages.Younger(l.ids.window, now.Now()).First(rd.Times(q, now), first, end)
		if err != nil {
			return err
		}
		l.read = at
	}
	youngest := int64(math.MinInt64) // an id is as young as those before it
	for ; ctx.Err() == nil; l.read++ {
		first, end := rd.BoundsOf(q)
		l.read = rd.SkipGap(q, max(l.read, first))
		if l.read >= end {
			break
		}
		if l.ahead[l.read] {
			delete(l.ahead, l.read)
			continue
		}
		trailer, err := l.trailerAt(q, l.read, rd.RecordOf)
		if err != nil {
			return err
		}
		if len(trailer.IDs) == 0 {
			continue
		}
		if now.Believes(trailer.committed) && !trailer.moved {
			youngest = max(youngest, trailer.committed)
			trailer.committed = youngest
		}
		if now.Now()-rd.TimeOf(now, trailer.physical, trailer.committed) >= l.ids.window {
			continue
		}
		for _, id := range trailer.IDs {
			l.ids.add(l.ids.key(id), trailer.physical, trailer.committed)
		}
	}
	return ctx.Err()
}
