package derive

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// ErrLedgerFolder means that a directory is the folder of a DLedger member. It looks like a store, because it has a checkpoint
// and an index. But their formats differ, so a writer would destroy them.
var ErrLedgerFolder = errors.New("not a store directory, but the folder of a DLedger log: give the store that holds it; " +
	"if there is none, move it into a new folder as " + layout.DLedgerPrefix + "n0, and give that folder")

// IsLedgerFolder reports whether a directory with these entries is the folder of a DLedger member, whatever its name.
func IsLedgerFolder(entries []fs.DirEntry) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	if has(layout.CommitLog) || has(layout.Queues) || has(layout.Config) {
		return false
	}
	hasEntries := has("data") && has(layout.Index) && has(layout.Checkpoint)
	return hasEntries || has("currterm")
}
