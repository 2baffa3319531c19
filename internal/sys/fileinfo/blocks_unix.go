//go:build unix

package fileinfo

import (
	"io/fs"
	"syscall"
)

func systemBlocks(i fs.FileInfo) int64 {
	if s, ok := i.Sys().(*syscall.Stat_t); ok {
		return s.Blocks * 512
	}
	return i.Size()
}
