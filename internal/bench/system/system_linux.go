package system

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Linux reports whether the system has the counters, and can empty the page cache.
const Linux = true

// Evict removes a file from the page cache, except for pages that are dirty or mapped.
func Evict(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // the bytes read from the disk show whether it has worked
	return f.Close()
}

// Read returns the counters. The path is a block device, or a file on one.
func Read(path string) Counters {
	const tick, block = 10 * time.Millisecond, 512
	c := Counters{At: time.Now()}
	var self unix.Rusage
	var st unix.Stat_t
	if errors.Join(unix.Getrusage(unix.RUSAGE_SELF, &self), unix.Stat(path, &st)) != nil {
		return c
	}
	c.Read, c.Own = wide(self.Inblock)*block, time.Duration(self.Utime.Nano()+self.Stime.Nano())
	// Time in the kernel is left out of the others' share, because its threads write our pages.
	if cpu := numbers("/proc/stat"); len(cpu) >= 8 {
		for _, n := range cpu[:8] {
			c.All += time.Duration(n) * tick
		}
		user, nice, stolen := cpu[0], cpu[1], cpu[7]
		c.Others = time.Duration(user+nice+stolen)*tick - time.Duration(self.Utime.Nano())
	}
	dev := uint64(wide(st.Dev))
	if st.Mode&unix.S_IFMT == unix.S_IFBLK {
		dev = uint64(wide(st.Rdev))
	}
	if disk := numbers(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(dev), unix.Minor(dev))); len(disk) >= 10 {
		c.Written, c.DiskBusy = disk[6]*block, time.Duration(disk[9])*time.Millisecond
	}
	return c
}

// wide converts a field whose width depends on the processor.
func wide[T int32 | int64 | uint32 | uint64](n T) int64 { return int64(n) }

// numbers returns the numbers in the first line of a file, or none if it cannot be read.
func numbers(file string) (all []int64) {
	b, _ := os.ReadFile(file)
	line, _, _ := strings.Cut(string(b), "\n")
	for word := range strings.FieldsSeq(line) {
		if n, err := strconv.ParseInt(word, 10, 64); err == nil {
			all = append(all, n)
		}
	}
	return all
}
