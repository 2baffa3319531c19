package raftdir

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Snapshots holds raft's snapshots.
type Snapshots struct {
	*raft.FileSnapshotStore
	dir string // the raft folder
}

// OpenSnapshots opens the snapshots in the raft folder dir, without the log. Only the newest one is kept.
func OpenSnapshots(dir string, logger hclog.Logger) (Snapshots, error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, 1, logger)
	return Snapshots{store, dir}, err
}

// Last describes the newest snapshot. Its index is 0 if there is none.
func (s Snapshots) Last() (*raft.SnapshotMeta, error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return &raft.SnapshotMeta{}, err
	}
	return list[0], nil
}

// Create gives the new snapshot to the store's owner. All its files exist from the start.
func (s Snapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64,
	t raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, c, cIndex, t)
	if err != nil {
		return nil, err
	}
	if err := giveToOwner(s.dir); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

// checkSnapshot checks the description of a snapshot, which has no checksum. With a wrong term, a member could win an
// election that it must lose.
func checkSnapshot(s *raft.SnapshotMeta) error {
	if s.ID == "" { // there is no snapshot
		return nil
	}
	fitsName := strings.HasPrefix(s.ID, fmt.Sprintf("%d-%d-", s.Term, s.Index))
	garbled := func(v raft.Server) bool { return !strings.HasPrefix(string(v.Address), string(v.ID)+"@") }
	if s.Version == 0 || !fitsName || slices.ContainsFunc(s.Configuration.Servers, garbled) {
		return fmt.Errorf("meta.json of snapshot %q is damaged", s.ID)
	}
	return nil
}
