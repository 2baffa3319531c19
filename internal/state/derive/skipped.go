package derive

import (
	"errors"
	"fmt"
	"io/fs"
	"math"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// SkipSign returns the content of layout.Skipped for a log whose skipped records all lie below a physical offset.
func SkipSign(logEnd int64) []byte { return fmt.Appendln(nil, logEnd) }

// SaveSkipSign writes that file durably. Call it before the damage is overwritten.
func SaveSkipSign(fsys mappedfile.FS, logEnd int64) error {
	if err := safefile.MakeDirs(fsys, 0o750, layout.Config); err != nil {
		return err
	}
	return safefile.Replace(fsys, layout.Skipped, SkipSign(logEnd), 0o640)
}

// SkippedBefore returns the physical offset in that file, or 0 if the log starts after all skipped damage. The queues do not
// tell: one whose first record is skipped looks like one whose first record has expired. An unreadable file counts as a skip.
func SkippedBefore(fsys mappedfile.FS, logStart int64) (logEnd int64) {
	text, err := safefile.Read(fsys, layout.Skipped, layout.Limit(layout.Skipped))
	if err == nil {
		_, err = fmt.Sscan(string(text), &logEnd)
	}
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return math.MaxInt64
	case logEnd <= logStart:
		return 0
	}
	return logEnd
}
