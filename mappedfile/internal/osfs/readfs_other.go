//go:build !linux

package osfs

import (
	"io/fs"
	"os"
)

// ReadFS is [os.DirFS] here.
func ReadFS(dir, _ string) fs.FS { return os.DirFS(dir) }
