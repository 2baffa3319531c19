package raftdir

import (
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// giveToOwner gives the raft folder to the store's owner. Raft's libraries create their files outside the file layer.
func giveToOwner(dir string) error {
	store := filepath.Dir(dir)
	return volume.OwnerOfStore(store).GiveTree(store, filepath.Base(dir))
}
