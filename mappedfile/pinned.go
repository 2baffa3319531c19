package mappedfile

import (
	"io/fs"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
)

// How long a change of a file waits for its views, where they pin it.
const (
	expiryPatience = 100 * time.Millisecond // a later call continues
	cutPatience    = 10 * time.Second       // a failure is final
)

// whenUnpinned runs change, which removes or replaces the file of s, while nobody can map the file. Where a view would make that
// fail, it first waits for the last release.
func (s *segment) whenUnpinned(patience time.Duration, change func() error) error {
	var timeout <-chan time.Time
	for {
		s.openMu.Lock()
		s.drop()
		if !inuse.Pins(s.q.fsys) {
			break
		}
		unmapped := s.unmapped.Listen()
		if s.handles.Load() == 0 {
			break
		}
		s.openMu.Unlock() // a reader may need a second view before it releases the first
		if timeout == nil {
			timeout = time.After(patience)
		}
		select {
		case <-unmapped:
		case <-timeout:
			return &fs.PathError{Op: "wait for the readers of", Path: s.name, Err: inuse.Err}
		}
	}
	defer s.openMu.Unlock()
	return change()
}
