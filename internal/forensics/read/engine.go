package read

import (
	"path"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// HasStateTable reports whether the store keeps transactions the 3.1 way, even if the files are missing. The
// evidence is the folder, the store's marker, the line, or, without a marker, a prepared message in the log.
func (d *Dir) HasStateTable() bool { return d.Exists(derive.TransactionDir) || d.keepsStates() }

// findKeepsStates looks for evidence of a state table whose folder is missing. It ignores read errors.
func (d *Dir) findKeepsStates() bool {
	id, _ := d.LineBestEffort()
	stateTable, _ := derive.ShownEngine(id, d.Marker())
	return stateTable || id.Line == dialect.V31().Name
}

// HasHalfTopic reports whether the store may hold transactions in the form of 4.3 and later. A store with a state
// table may too, if a 4.x broker took it over.
func (d *Dir) HasHalfTopic() bool {
	return !d.HasStateTable() || !d.Exists(derive.QueueDir) || d.Exists(path.Join(derive.QueueDir, names.HalfTopic))
}
