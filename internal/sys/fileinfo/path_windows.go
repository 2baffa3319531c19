package fileinfo

import "golang.org/x/sys/windows"

func lookUp(fd uintptr) string {
	name := make([]uint16, windows.MAX_LONG_PATH)
	if _, err := windows.GetFinalPathNameByHandle(windows.Handle(fd), &name[0], uint32(len(name)), 0); err != nil {
		return ""
	}
	return windows.UTF16ToString(name)
}
