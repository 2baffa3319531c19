package assembly

import (
	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// place returns where the options put the store of dir.
func (o *Options) place(dir string) storedir.Place {
	return storedir.Place{Dir: dir, FS: o.FS, Draft: o.Draft, LogDirs: o.LogDirs, ReadOnlyLogDirs: o.ReadOnlyLogDirs}
}

// makeLogDirs creates the log directories before the marker lists them. After that, a missing directory means an
// unmounted disk.
func (s *opener) makeLogDirs() error {
	if s.logDir == nil {
		return nil
	}
	return s.fsys.MkdirAll(derive.CommitLogDir, dirPerm)
}

// logPlaces returns the log directories for the store's marker, or nil if the log is in the store's own folder.
func (s *Store) logPlaces() *ownfile.LogPlaces {
	places := logdirs.Places(s.dir, s.logDir)
	if places != nil {
		start, _ := s.log.Bounds()
		places.Start = &start
	}
	return places
}

// boundLogStart records in a marker how late the log may start. The caller holds checkpointer.markerMu.
func (s *Store) boundLogStart(m *ownfile.Marker) {
	if m.Log == nil {
		return
	}
	start, _ := s.log.Bounds()
	mayCopy := s.Mode().Holds() || s.Mode().isMember()
	if mayCopy && m.Clean.Dispatched <= start && s.checkpoints.startsBy == 0 {
		return // an empty copy begins wherever its master's log does
	}
	m.Log.StartsBy = new(max(start, s.checkpoints.startsBy))
}

// saveLogStart records that the log may start at a physical offset. After a crash, an unmounted disk then cannot pass for retention.
func (s *Store) saveLogStart(start int64) error {
	c := s.checkpoints
	c.markerMu.Lock()
	defer c.markerMu.Unlock()
	listsDirs := c.latest != nil && c.latest.Log != nil
	alreadySaved := c.startsBy >= start && !c.behind
	if !listsDirs || alreadySaved {
		return nil
	}
	c.startsBy = max(c.startsBy, start)
	return s.writeMarker(c.latest)
}
