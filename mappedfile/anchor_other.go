//go:build !linux

package mappedfile

import "os"

// anchor is empty here: os.Root opens all files, and they are synced one by one.
type anchor struct{}

func openAnchor(*os.Root) anchor { return anchor{} }

func (anchor) close() {}

func (anchor) open(string, int) *os.File { return nil }

func (anchor) stat(string) os.FileInfo { return nil }
