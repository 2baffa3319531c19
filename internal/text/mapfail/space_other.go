//go:build !linux

package mapfail

// addressSpace is not known here.
func addressSpace() (used, limit int64) { return 0, 0 }
