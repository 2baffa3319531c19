package fileinfo

import "os"

// PathOf returns the path of a regular file that another program may have opened, such as a redirected standard output.
// It returns "" for a pipe or a device, and if the system does not tell.
func PathOf(f *os.File) string {
	opened, err := f.Stat()
	if err != nil || !opened.Mode().IsRegular() {
		return ""
	}
	name := lookUp(f.Fd())
	if named, err := os.Stat(name); err != nil || !os.SameFile(opened, named) {
		return ""
	}
	return name
}
