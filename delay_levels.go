package rocketstore

import (
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// lowerDelayProgress resets progress that is past the end of its queue, for example after the log lost messages.
// Otherwise delivery would skip new messages until the queue reached that offset.
func (s *opener) lowerDelayProgress() {
	last := s.lastLevel()
	for level := 1; level <= last; level++ {
		_, end := bounds(s.queues.Lookup(systopic.Schedule, int32(level-1)))
		if p := s.progress.Delay(level); p.Offset > end {
			s.opts.Logger.Warn("delay progress was past the end of its queue", "level", level, "offset", p.Offset, "end", end)
			p.Offset = end
			s.progress.SetDelay(p)
			s.progress.MarkUnsaved()
		}
	}
}
