package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// offsetStore keeps the offsets of a group.
type offsetStore interface {
	// read returns a queue's stored offset. Only client.ErrNoOffset means that there is none. After any other error, the
	// caller must not guess an offset.
	read(ctx context.Context, q Queue) (int64, error)
	// write stores offsets and, with wait, waits for the acknowledgements. One queue's failure does not stop the rest.
	write(ctx context.Context, offsets map[Queue]int64, wait bool) error
}

// groupStore keeps offsets on the brokers, where all members find them.
type groupStore struct {
	net   *client.Client
	group string
}

func (s *groupStore) read(ctx context.Context, q Queue) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, offsetTimeout)
	defer cancel()
	return s.net.Offset(ctx, q, s.group)
}

// offsetTimeout limits one offset request, as in the Java client.
const offsetTimeout = 5 * time.Second

func (s *groupStore) write(ctx context.Context, offsets map[Queue]int64, wait bool) error {
	var errs []error
	var mu sync.Mutex
	var all sync.WaitGroup
	for q, offset := range offsets {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, offsetTimeout)
			defer cancel()
			if err := s.net.CommitOffset(ctx, q, s.group, offset, wait); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, fmt.Errorf("offset %d of queue %v: %w", offset, q, err))
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// broadcastStore keeps one member's offsets in a file.
type broadcastStore struct {
	slot    *slot
	mu      sync.Mutex
	offsets map[Queue]int64
}

func openBroadcastStore(files *localOffsets, log *slog.Logger) (*broadcastStore, error) {
	own, offsets, err := claimSlot(files, log)
	if err != nil {
		return nil, fmt.Errorf("offsets of a broadcast consumer: %w", err)
	}
	return &broadcastStore{slot: own, offsets: offsets}, nil
}

// close unlocks the file for the group's next consumer on this machine.
func (s *broadcastStore) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slot.release()
}

func (s *broadcastStore) read(_ context.Context, q Queue) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offset, ok := s.offsets[q]
	if !ok {
		return 0, client.ErrNoOffset
	}
	return offset, nil
}

// write also keeps the offsets of released queues, because they may return.
func (s *broadcastStore) write(_ context.Context, offsets map[Queue]int64, _ bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.offsets, offsets)
	s.slot.touch()
	return s.slot.save(s.offsets)
}

// save stores the offsets of all queues that are held.
func (c *Consumer) save(ctx context.Context) {
	offsets := map[Queue]int64{}
	for _, p := range c.held() {
		if at := p.at.Load(); at >= 0 {
			offsets[p.queue] = at
		}
	}
	if len(offsets) == 0 {
		return
	}
	if err := c.store.write(ctx, offsets, false); err != nil {
		c.reportError("offsets not stored", err)
	}
}

// saveLoop stores a locked queue's offset after each pull with messages, and periodically, until the queue is released.
//
// Brokers handle requests in any order, so an offset that travels with a pull or without an acknowledgement could
// overwrite the last one, and the next member would repeat messages. This loop waits for each acknowledgement, and the
// release waits for the loop.
func (c *Consumer) saveLoop(p *queueState) {
	ctx := context.WithoutCancel(p.ctx) // a cancelled request may still take effect
	remoting.Every(p.ctx, 2*c.opts.SaveEvery, c.opts.SaveEvery, p.pulled, func() {
		if err := c.store.write(ctx, map[Queue]int64{p.queue: p.at.Load()}, true); err != nil {
			c.reportError("offset not stored", err, "queue", p.queue.String())
		}
	})
}

// trackUnstored keeps the failure to store a queue's last offset for Close, if that is running. err may be nil.
func (c *Consumer) trackUnstored(err error) {
	if err == nil || c.ctx.Err() == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unstored = append(c.unstored, err)
}

// unstoredOffsets returns the failures of trackUnstored as one error, or nil.
func (c *Consumer) unstoredOffsets() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.unstored) == 0 {
		return nil
	}
	return fmt.Errorf("not all offsets are stored, so consumed messages may come again: %w", errors.Join(c.unstored...))
}

// noOffset reports whether err means that no offset is stored.
func noOffset(err error) bool { return errors.Is(err, client.ErrNoOffset) }

// startOffset returns the offset at which to start a newly acquired queue. It stores a computed offset at once.
// Otherwise, after a crash, the next member would compute a later FromLast offset and skip messages.
func (c *Consumer) startOffset(ctx context.Context, q Queue) (offset int64, stored bool, err error) {
	offset, stored, err = c.initialOffset(ctx, q)
	if err != nil || stored {
		return offset, stored, err
	}
	return offset, false, c.store.write(ctx, map[Queue]int64{q: offset}, true)
}

// initialOffset returns the stored offset, or computes one if there is none.
func (c *Consumer) initialOffset(ctx context.Context, q Queue) (offset int64, stored bool, err error) {
	if !c.fresh {
		if offset, err = c.store.read(ctx, q); err == nil || !noOffset(err) {
			return offset, err == nil, err
		}
	}
	offset, err = c.firstOffset(ctx, q)
	return offset, false, err
}

// firstOffset computes the start offset according to Options.From.
func (c *Consumer) firstOffset(ctx context.Context, q Queue) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, offsetTimeout)
	defer cancel()
	switch {
	case c.opts.From == FromFirst, q.Topic == c.retry: // every retry belongs to this group
		return 0, nil // the first pull corrects this for a trimmed queue
	case c.opts.From == FromLast:
		return c.endOf(ctx, q)
	default:
		return c.net.OffsetSince(ctx, q, c.group, c.opts.Since.UnixMilli())
	}
}
