//go:build !linux

package inspect

import "io/fs"

// inodeVersion has no portable form.
func inodeVersion(fs.FileInfo) string { return "" }
