package storefs

import (
	"fmt"
	"io/fs"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/bundlefs"
)

// timeResolution is the coarsest resolution of a file system's modification times.
const timeResolution = 2 * time.Second

// Version returns a text that changes whenever a file is written or replaced. It returns "" if a change could go
// unnoticed: the file is in an archive, has no modification time, or was modified a moment ago.
func (t Tree) Version(name string) string {
	info, err := fs.Stat(t.FS, name)
	if err != nil || bundlefs.IsMember(info) || info.ModTime().IsZero() || time.Since(info.ModTime()) < timeResolution {
		return ""
	}
	return fmt.Sprintf("%d %d %s", info.Size(), info.ModTime().UnixNano(), inodeVersion(info))
}
