//go:build !linux

package main

import (
	"io/fs"
	"os"
)

// dirFS is os.DirFS. Only the Linux version saves system calls.
func dirFS(dir string) fs.FS { return os.DirFS(dir) }
