package replicated

import (
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"github.com/rocketstore/rocketstore/internal/owner"
)

// giveRaftFiles gives the raft folder to the store's owner. Raft's libraries create their files outside the file layer.
func giveRaftFiles(dir string) error {
	store := filepath.Dir(dir)
	return owner.OfStore(store).GiveTree(store, filepath.Base(dir))
}

// Create gives the new segment to the store's owner.
func (f walFiles) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.Create(info)
	if err != nil {
		return nil, err
	}
	if err := giveRaftFiles(f.dir); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// snapshotFiles holds raft's snapshots.
type snapshotFiles struct {
	*raft.FileSnapshotStore
	dir string // the raft folder
}

// Create gives the new snapshot to the store's owner. All its files exist from the start.
func (s snapshotFiles) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64,
	t raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, c, cIndex, t)
	if err != nil {
		return nil, err
	}
	if err := giveRaftFiles(s.dir); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}
