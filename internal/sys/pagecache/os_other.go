//go:build !linux

package pagecache

// supported is false, so nobody makes a Map, and nothing below is called.
const supported = false

func resident([]byte) uint32 { return allPages }

func cachedPages(uintptr, int, int) int { return -1 }

func hidesCache(uintptr) bool { return false }

func readInOrder(uintptr) {}

func willNeed([]byte) {}

func dontNeed([]byte, uintptr, int64) {}

func discard(uintptr, int64, int, bool) bool { return false }
