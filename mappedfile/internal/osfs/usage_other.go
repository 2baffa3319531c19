//go:build !linux

package osfs

import (
	"errors"
	"os"
)

// fileSystemUsage is not available here.
func fileSystemUsage(*os.File) (Usage, error) { return Usage{}, errors.ErrUnsupported }
