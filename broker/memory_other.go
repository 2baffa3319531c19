//go:build !linux

package broker

// machineMemory returns the assumed memory size in bytes.
func machineMemory() int64 { return fallbackMemory }
