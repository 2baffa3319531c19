//go:build !linux

package mappedfile

import (
	"io/fs"
	"os"
)

func newReadFS(dir, _ string) fs.FS { return os.DirFS(dir) }
