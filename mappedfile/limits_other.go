//go:build !linux

package mappedfile

// processLimits is not available here. The budget shrinks when opening a file fails.
func processLimits() []limit { return nil }
