//go:build !linux

package osfs

// ProcessLimits is not available here. The budget shrinks when opening a file fails.
func ProcessLimits() []Limit { return nil }
