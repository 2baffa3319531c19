//go:build unix && !linux

package osfs

import "golang.org/x/sys/unix"

func msyncOnce(b []byte) error { return unix.Msync(b, unix.MS_SYNC) }
