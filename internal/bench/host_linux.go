package bench

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// openDirect opens a file for reads and writes that bypass the page cache.
func openDirect(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDWR|syscall.O_DIRECT, 0)
}

// describe adds what Linux reports about the machine and the directory.
func (h *Host) describe(dir string) {
	if b, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		h.Kernel = "Linux " + strings.TrimSpace(string(b))
	}
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range bytes.Lines(b) {
			if name, value, ok := strings.Cut(string(line), ":"); ok && strings.TrimSpace(name) == "model name" {
				h.CPU = strings.TrimSpace(value)
				break
			}
		}
	}
	h.FileSystem, h.Device, h.UnsafeMount = mountOf(dir)
	var stat syscall.Stat_t
	if syscall.Stat(dir, &stat) != nil {
		return
	}
	major, minor := stat.Dev>>8&0xfff, stat.Dev&0xff|stat.Dev>>12&0xfff00
	block := fmt.Sprintf("/sys/dev/block/%d:%d", major, minor)
	for _, queue := range []string{block + "/queue/rotational", block + "/../queue/rotational"} {
		if b, err := os.ReadFile(queue); err == nil {
			h.Kind = map[string]string{"0": "no spindle", "1": "spindle, or a virtual disk that does not say"}[strings.TrimSpace(string(b))]
			return
		}
	}
}

// mountOf finds the mount that holds a directory: the longest mount point that is a part of its path.
func mountOf(dir string) (fileSystem, device, unsafe string) {
	path, err := filepath.EvalSymlinks(dir)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	f, openErr := os.Open("/proc/self/mounts")
	if err != nil || openErr != nil {
		return "", "", ""
	}
	defer func() { _ = f.Close() }() // opened for reading only
	best := ""
	for lines := bufio.NewScanner(f); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 || len(fields[1]) < len(best) {
			continue
		}
		if point := fields[1]; point == "/" || path == point || strings.HasPrefix(path, point+"/") {
			best, device, fileSystem, unsafe = point, fields[0], fields[2], unsafeOption(fields[3])
		}
	}
	return fileSystem, device, unsafe
}
