package explain

import (
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
)

// keptFile explains a byte of a kept file. Its records lie side by side, and the tables follow.
func (x *explainer) keptFile() error {
	for pos := int64(0); ; {
		r, err := commitlog.Decode(x.bytes(pos, commitlog.BlankSize)) // fails, but decodes size and magic
		size := int64(r.Size)
		if !errors.Is(err, commitlog.ErrSize) || size < commitlog.MinRecordSize {
			return fmt.Errorf("%s: %w: its tables, or damage, begin at %d", x.File, ErrNothingThere, pos)
		}
		if x.Offset < pos+size {
			x.record(pos, size)
			x.What = "record of a kept file"
			return nil
		}
		pos += size
	}
}
