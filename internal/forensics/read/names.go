package read

import (
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
)

// Recognised names a known kind of data in a store.
type Recognised struct {
	What string `json:"what"`
	Path string `json:"path"` // inside the store directory
}

// KnownInRoot reports whether a top-level name belongs to the store.
func (d *Dir) KnownInRoot(name string) bool {
	return layout.Of(name).Known() || slices.Contains(d.logFolders, name) || d.holdsTiered(name)
}

// holdsTiered reports whether a top-level folder has the store's tiered storage.
func (d *Dir) holdsTiered(name string) bool {
	if !d.Exists(tiered.MetadataFile) {
		return false
	}
	t, _ := tiered.Open(d.Mapped(), tiered.Options{}) // it needs no closing, and the check reports an error
	return t != nil && strings.HasPrefix(t.Root(), name+"/")
}
