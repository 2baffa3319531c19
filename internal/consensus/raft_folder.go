package consensus

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func (m *Member) raftPath() string { return filepath.Join(m.opts.Dir, raftdir.Name) }

// createRaftFiles replaces the raft folder by an empty one.
func (m *Member) createRaftFiles(layout *Layout) (d *raftdir.Dir, err error) {
	err = m.withFiles(func(fsys mappedfile.FS) error {
		d, err = raftdir.Create(fsys, m.raftFileOptions(layout))
		return err
	})
	return d, err
}

// openRaftFiles opens the existing raft folder.
func (m *Member) openRaftFiles() (d *raftdir.Dir, err error) {
	err = m.withFiles(func(fsys mappedfile.FS) error {
		d, err = raftdir.Open(fsys, m.raftFileOptions(&m.identity.Layout))
		return err
	})
	if err != nil {
		return nil, m.explainRaftFiles(err)
	}
	return d, nil
}

func (m *Member) raftFileOptions(layout *Layout) raftdir.Options {
	return raftdir.Options{
		Path: m.raftPath(), SegmentSize: layout.raftSegmentSize(), CachedEntries: cachedEntries,
		Commands: raftdir.Commands{HeaderSize: entryHeaderSize, Check: checkEntry, LogEnd: logEndAfter},
		Logger:   newRaftLogger(m.opts.Logger), Fail: m.fail, Explain: m.explainRaftFiles,
	}
}

// explainRaftFiles adds the folder to an error, and the advice to rejoin if that would help.
func (m *Member) explainRaftFiles(err error) error {
	if errors.Is(err, rocketstore.ErrDiskFull) || errors.Is(err, raftdir.ErrNewer) {
		return fmt.Errorf("%s: %w", m.raftPath(), err)
	}
	return fmt.Errorf("%s: %w; %s", m.raftPath(), err, rejoinAdvice)
}

// savedState returns the state in the last snapshot, without opening raft's log.
func (m *Member) savedState() (s *state, err error) {
	snapshots, err := raftdir.OpenSnapshots(m.raftPath(), newRaftLogger(m.opts.Logger))
	if err == nil {
		s, err = lastState(snapshots)
	}
	if err != nil {
		return nil, m.explainRaftFiles(err)
	}
	return s, nil
}

// lastState returns the state in the newest snapshot, or an empty one.
func lastState(snapshots raftdir.Snapshots) (*state, error) {
	meta, err := snapshots.Last()
	if err != nil || meta.Index == 0 {
		return newState(), err
	}
	_, r, err := snapshots.Open(meta.ID)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", meta.ID, err)
	}
	s, err := readState(r)
	return s, errors.Join(err, r.Close())
}
