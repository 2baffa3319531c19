//go:build !linux

package storefs

import "io/fs"

// inodeVersion has no portable form.
func inodeVersion(fs.FileInfo) string { return "" }
