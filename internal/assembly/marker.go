package assembly

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// hasCatalog reports whether the log has had a record of the catalog. A refused change leaves an empty queue.
func (s *Store) hasCatalog() bool {
	_, end := bounds(s.queues.Lookup(names.CatalogTopic, 0))
	return end > 0
}

// HasTopicRules reports whether the store's program has set Retention.Topic. A guest does not know those rules.
func (s *Store) HasTopicRules() bool { return s.shape.topicRules || s.retention.Rules().Topic != nil }

// writeMarker saves the marker. On a full disk it overwrites the file in place. If that fails too, the old marker stays, because the
// other files do not always show the dialect. If the old marker claims too much of the log, the save of m is postponed: no record
// is appended until it succeeds. The caller holds checkpointer.markerMu.
func (s *Store) writeMarker(m *ownfile.Marker) error {
	s.checkpoints.latest, s.checkpoints.behind = m, true
	rules := s.retention.Rules()
	m.KeepUnconsumed, m.RefuseWhenFull, m.NoKeptFiles = rules.KeepUnconsumed, rules.RefuseWhenFull, rules.NoKeptFiles
	m.HasTopicRules = s.HasTopicRules()
	s.boundLogStart(m)
	err := s.saveState(func() error { return ownfile.SaveMarker(s.fsys, m) })
	if errors.Is(err, syscall.ENOSPC) {
		if second := ownfile.OverwriteMarker(s.fsys, m); !errors.Is(second, fs.ErrNotExist) { // a new store has no marker
			err = second
		}
		if err != nil && len(s.log.Queue().Segments()) > 0 {
			s.keepOldMarker(m, err)
			return nil
		}
	}
	if err == nil {
		s.checkpoints.behind = false
		s.postponed.Done(postponed.Marker)
	}
	return err
}

// rewriteMarker saves the last marker again, with the present rules.
func (s *Store) rewriteMarker() error {
	c := s.checkpoints
	c.markerMu.Lock()
	defer c.markerMu.Unlock()
	return s.writeMarker(c.latest)
}

// keepOldMarker goes on without saving m.
func (s *Store) keepOldMarker(m *ownfile.Marker, cause error) {
	if !s.postponed.Has(postponed.Marker) {
		s.opts.Logger.Warn("the disk is full; the store's note is not saved", "file", layout.Marker, "err", cause)
	}
	old, err := ownfile.LoadMarker(s.fsys)
	harmless := errors.Is(err, fs.ErrNotExist)
	if err == nil {
		harmless = old.Clean == nil || old.Clean.Dispatched <= m.Clean.Dispatched
	}
	if !harmless {
		s.postponed.Add(postponed.Marker)
	}
}

// savePostponedMarker is the step [postponed.Marker]. It returns an error while the marker in the file claims too much of the log.
func (s *Store) savePostponedMarker() error {
	if err := s.rewriteMarker(); err != nil || !s.postponed.Has(postponed.Marker) {
		return err
	}
	return fmt.Errorf("%s is out of date, and must be saved first; make room: %w", layout.Marker, syscall.ENOSPC)
}
