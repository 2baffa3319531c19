//go:build !linux

package fileinfo

import "io"

// ReadUncached is not available here.
func ReadUncached(io.ReaderAt, []byte, int64) bool { return false }
