package raftdir

import (
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft-wal/types"

	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// giveToOwner gives the raft folder to the store's owner. Raft's libraries create their files outside the file layer.
func giveToOwner(dir string) error {
	store := filepath.Dir(dir)
	return volume.OwnerOfStore(store).GiveTree(store, filepath.Base(dir))
}

// Create gives the new segment to the store's owner.
func (f walFiles) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.Create(info)
	if err != nil {
		return nil, err
	}
	if err := giveToOwner(f.dir); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}
