package fileinfo

import "io/fs"

// Blocks returns the bytes of disk that a file takes. Where the system does not tell, that is its length.
func Blocks(i fs.FileInfo) int64 {
	if n, ok := i.Sys().(blocks); ok {
		return int64(n)
	}
	return systemBlocks(i)
}

// Taking describes the same file with the bytes of disk that it takes.
func Taking(i fs.FileInfo, bytes int64) fs.FileInfo { return taking{i, blocks(bytes)} }

type blocks int64

type taking struct {
	fs.FileInfo
	blocks blocks
}

func (t taking) Sys() any { return t.blocks }
