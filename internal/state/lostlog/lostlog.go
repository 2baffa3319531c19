// Package lostlog tells a store that has lost its log, its queues and its index from one that never had a message.
package lostlog

import (
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Evidence returns a clause that says why a store without segments should have some, or "". Unreadable files claim nothing.
func Evidence(fsys fs.FS) string {
	has := func(name string) bool {
		_, err := fs.Stat(fsys, name)
		return err == nil
	}
	files := mappedfile.IOFS(fsys)
	if marker, err := derive.LoadMarker(files); err == nil && derive.LogEndAt(marker.Clean) > 0 {
		return layout.Marker + " shows that it had records"
	}
	if checkpoint, _, _ := recovery.ReadCheckpoint(files); checkpoint.Physic > 0 && !has(layout.Marker) {
		return "the checkpoint covers records"
	}
	if slices.ContainsFunc([]string{layout.Checkpoint, layout.Abort, layout.Marker, layout.CommitLog}, has) {
		return ""
	}
	return "the other files are only a part of a store"
}
