package forensics

import (
	"github.com/rocketstore/rocketstore/internal/forensics/explain"
)

// Explain decodes the record, unit or entry that contains a byte. File is a path inside the store directory or
// TieredDir. Log segments and extensions are scanned from their start. Explain returns [ErrNothingThere] or a read error.
func (d *Dir) Explain(file string, offset int64) (*explain.Explanation, error) {
	return explain.Byte(d.configured(), file, offset)
}
