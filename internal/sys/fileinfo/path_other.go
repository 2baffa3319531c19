//go:build !darwin && !windows

package fileinfo

import (
	"os"
	"strconv"
)

func lookUp(fd uintptr) string {
	name, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(fd))) // empty after an error
	return name
}
