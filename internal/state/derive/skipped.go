package derive

import (
	"errors"
	"fmt"
	"io/fs"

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

// MayHaveSkips reports whether damage may have been skipped in a log that starts at a physical offset. The queues do not
// tell: one whose first record is skipped looks like one whose first record has expired.
func MayHaveSkips(fsys mappedfile.FS, logStart int64) bool {
	if kept, _ := fsys.ReadDir(KeepDir(fsys)); len(kept) > 0 { // releases up to v0.3.0 leave no other sign
		return true
	}
	text, err := safefile.Read(fsys, layout.Skipped, layout.Limit(layout.Skipped))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	var logEnd int64
	_, err = fmt.Sscan(string(text), &logEnd)
	return err != nil || logStart < logEnd
}
