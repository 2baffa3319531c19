//go:build !linux

package osfs

import "os"

// anchor does nothing here: os.Root opens all files, and they are synced one by one.
type anchor struct{ syncs bool }

func honoursSyncfs(*os.File) bool { return false }

func openAnchor(*os.Root) anchor { return anchor{} }

func (anchor) close() {}

func (anchor) open(string, int) *os.File { return nil }

func (anchor) stat(string) os.FileInfo { return nil }

// OnDevice returns false, because SyncDevice is not available here.
func (*Dir) OnDevice(string) bool { return false }

// SyncDevice returns [ErrNoSyncAll].
func (*Dir) SyncDevice() error { return ErrNoSyncAll }
