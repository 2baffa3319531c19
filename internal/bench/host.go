package bench

import (
	"runtime"
)

// Host describes the machine and disk of a measurement. Unknown fields are empty.
type Host struct {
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
	h := Host{Cores: runtime.GOMAXPROCS(0), Kernel: runtime.GOOS + "/" + runtime.GOARCH, Go: runtime.Version()}
	h.describe(dir)
	return h
}

// Lines returns names and values in the order in which they are printed.
func (h *Host) Lines() [][2]string {
	return [][2]string{{"filesystem", h.FileSystem}, {"device", h.Device}, {"device-kind", h.Kind}, {"kernel", h.Kernel}, {"go", h.Go}}
}
