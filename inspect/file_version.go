package inspect

import (
	"fmt"
	"io/fs"
	"time"
)

// timeResolution is the coarsest resolution of a file system's modification times.
const timeResolution = 2 * time.Second

// fileVersion returns a text that changes whenever a file is written or replaced. It returns "" if a change could go
// unnoticed: the file is in an archive, has no modification time, or was modified a moment ago.
func (d *Dir) fileVersion(name string) string {
	info, err := fs.Stat(d.fsys, name)
	if _, inArchive := info.(*archived); err != nil || inArchive || info.ModTime().IsZero() || time.Since(info.ModTime()) < timeResolution {
		return ""
	}
	return fmt.Sprintf("%d %d %s", info.Size(), info.ModTime().UnixNano(), inodeVersion(info))
}
