//go:build !linux

package presence

func mark(string, int64) func() { return func() {} }

func gone(string, int64) bool { return false }
