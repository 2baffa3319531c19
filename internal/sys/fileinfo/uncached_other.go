//go:build !linux

package fileinfo

import "io"

// ReadUncached is not available here.
func ReadUncached(io.ReaderAt, []byte, int64) bool { return false }

// BypassCache is not available here.
func BypassCache(io.WriterAt) bool { return false }
