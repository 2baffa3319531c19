//go:build !linux

package repair

// findWriter cannot see other processes on this system. Only the lock guards the store.
func findWriter(string, []string) (w writer, sure bool, err error) { return writer{}, false, nil }
