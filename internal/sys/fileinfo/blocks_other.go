//go:build !unix

package fileinfo

import "io/fs"

func systemBlocks(i fs.FileInfo) int64 { return i.Size() }
