package consumer

import "github.com/rocketstore/rocketstore/internal/sys/wait"

// maxGrownPull is the most messages that a pull grows to.
const maxGrownPull = 1024

// pullSize decides how many messages the pulls of one queue ask for, if Options.PullBatch is not set.
type pullSize struct {
	count int   // what the next pull should ask for, if the cache has room
	each  int64 // average bytes of the last pull's bodies, after decompression
}

// next returns the size of the next pull. It exceeds the default only as far as the cache has room.
func (s *pullSize) next(roomCount int, roomBytes int64) int {
	return max(defaultPullBatch, int(min(int64(min(s.count, roomCount)), roomBytes/max(s.each, 1))))
}

// observe follows a pull that has brought n messages. It lets the next ask for twice as many if the queue has more. So a
// broker that sends fewer than it is asked for keeps the pulls small.
func (s *pullSize) observe(n int, bytes int64, behind bool) {
	s.count = 0
	if behind && n > 0 {
		s.count, s.each = min(2*n, maxGrownPull), bytes/int64(n)
	}
}

// free returns how many more messages and bytes the cache may hold.
func (p *queueState) free(l limits) (count int, bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	count = l.count - p.count
	if l.span > 0 {
		count = int(min(int64(count), l.span-p.span()))
	}
	return count, l.bytes - p.bytes
}

// awaitHalf waits a moment until half of a cache is free, if the next pull could use that room. Otherwise a consumer that is
// behind would replace each few messages at once, with a small pull.
func (p *queueState) awaitHalf(l limits) {
	p.mu.Lock()
	p.half = max(l.count/2, l.count-p.size.count)
	if p.size.count <= defaultPullBatch || p.count <= p.half {
		p.mu.Unlock()
		return
	}
	drained := p.drained.Listen()
	p.mu.Unlock()
	wait.Until(p.ctx, drained, pullFull)
}
