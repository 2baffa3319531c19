package meta

import (
	"maps"
	"strings"
	"time"
)

// A group without an entry may still be in use, by an embedding program or after an import. So the table remembers which groups were
// deleted while their offsets stayed.

// NoteDeleted records the deletion of a group, if it is among those with offsets. It forgets the groups that have no offsets any more.
// Call it before Remove, which saves the file.
func (g *ConsumerGroups) NoteDeleted(name string, withOffsets map[string]bool) {
	g.apply(func() (changed bool) {
		for earlier := range maps.Collect(g.file.Deleted.All()) {
			if !withOffsets[earlier] {
				g.file.Deleted.Delete(earlier)
				changed = true
			}
		}
		if withOffsets[name] {
			g.file.Deleted.Set(strings.Clone(name), time.Now().UnixMilli())
		}
		return changed || withOffsets[name]
	})
}

// IsDeleted reports whether a group has left offsets behind, and has not been created again.
func (g *ConsumerGroups) IsDeleted(name string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	_, deleted := g.file.Deleted.Get(name)
	_, listed := g.entries.Get(name)
	return deleted && !listed
}
