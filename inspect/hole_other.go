//go:build !linux

package inspect

// nextData reports that holes are unknown. Only the Linux version looks for them.
func nextData(*file, int64) (off int64, known bool) { return 0, false }
