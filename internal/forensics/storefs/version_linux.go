package storefs

import (
	"fmt"
	"io/fs"
	"syscall"
)

// inodeVersion returns a file's inode number and change time. Unlike the modification time, no copying tool keeps them.
func inodeVersion(info fs.FileInfo) string {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return fmt.Sprint(s.Ino, s.Ctim.Nano())
	}
	return ""
}
