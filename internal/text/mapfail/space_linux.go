package mapfail

import (
	"fmt"
	"math"
	"os"
	"syscall"
)

// addressSpace returns the bytes of address space that the process uses, and its limit. Either is 0 if it is unknown.
func addressSpace() (used, limit int64) {
	var l syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_AS, &l)
	if err != nil || l.Cur > math.MaxInt64 {
		return 0, 0
	}
	var pages int64
	statm, _ := os.ReadFile("/proc/self/statm") // without it, pages stays 0
	_, _ = fmt.Sscan(string(statm), &pages)
	return pages * int64(os.Getpagesize()), int64(l.Cur)
}
