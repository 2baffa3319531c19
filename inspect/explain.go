package inspect

import (
	"github.com/rocketstore/rocketstore/inspect/internal/explain"
)

// Explanation decodes the record, unit or entry at an offset of a file. See [explain.Explanation] for its fields.
type Explanation = explain.Explanation

// ExplainedField is one decoded field. See [explain.Field] for its fields.
type ExplainedField = explain.Field

// ErrNothingThere means that the offset is outside the file or that the file's format is unknown.
var ErrNothingThere = explain.ErrNothingThere

// Explain decodes the record, unit or entry that contains a byte. File is a path inside the store directory or
// TieredDir. Log segments and extensions are scanned from their start. Explain returns [ErrNothingThere] or a read error.
func (d *Dir) Explain(file string, offset int64) (*Explanation, error) {
	return explain.Byte(d.configured(), file, offset)
}
