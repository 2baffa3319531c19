package osfs

import (
	"math"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ProcessLimits returns the limits that mapped files count against.
func ProcessLimits() []Limit {
	var limits []Limit
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) == nil {
		limits = append(limits, Limit{"open files (ulimit -n)", int(min(files.Cur, math.MaxInt32)), false})
	}
	b, err := os.ReadFile("/proc/sys/vm/max_map_count")
	if err != nil {
		return limits
	}
	if n, err := strconv.Atoi(strings.TrimSpace(string(b))); err == nil {
		limits = append(limits, Limit{"memory mappings (vm.max_map_count)", n, true})
	}
	return limits
}
