package bench

import (
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/bench/system"
)

// Host describes the machine and disk of a measurement. Unknown fields are empty.
type Host struct {
	Dir        string `json:"dir"`
	CPU        string `json:"cpu"`
	Cores      int    `json:"cores"`
	Kernel     string `json:"kernel"`
	FileSystem string `json:"fileSystem"`
	Device     string `json:"device"`
	Kind       string `json:"deviceKind"`
	Go         string `json:"go"`
	// UnsafeMount is the mount option that keeps syncs from reaching the medium, such as "nobarrier".
	UnsafeMount string `json:"unsafeMount,omitempty"`
}

// HostOf describes the machine and the file system of a directory.
func HostOf(dir string) Host {
	h := Host{Dir: dir, Cores: runtime.GOMAXPROCS(0), Kernel: runtime.GOOS + "/" + runtime.GOARCH, Go: runtime.Version()}
	h.describe(dir)
	return h
}

// Lines returns names and values in the order in which they are printed.
func (h Host) Lines() [][2]string {
	return [][2]string{{"filesystem", h.FileSystem}, {"device", h.Device}, {"device-kind", h.Kind}, {"kernel", h.Kernel}, {"go", h.Go}}
}

// String describes the host in one line.
func (h Host) String() string {
	parts := []string{h.FileSystem, h.Device, h.Kind, h.CPU, strconv.Itoa(h.Cores) + " cores", h.Kernel, h.Go}
	return h.Dir + ": " + strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}

// counted returns the path for which the kernel counts the writes to a directory. Btrfs has no device number of its own.
func counted(dir string) string {
	if system.Read(dir).Written > 0 {
		return dir
	}
	if device := HostOf(dir).Device; strings.HasPrefix(device, "/dev/") {
		return device
	}
	return dir
}
