// Package inuse describes the file layers on which an open or mapped file cannot be removed, replaced or cut, as on Windows.
package inuse

import (
	"errors"
	"runtime"
	"syscall"
)

// Err means that a file stays as it is because somebody has it open. The call may work later.
var Err = errors.New("the file is open or mapped")

// Pins reports whether a file layer has this rule. One without the method PinsOpenFiles has the rule of the operating system.
func Pins(fsys any) bool {
	if p, ok := fsys.(interface{ PinsOpenFiles() bool }); ok {
		return p.PinsOpenFiles()
	}
	return runtime.GOOS == "windows"
}

// Is reports whether err is [Err], or an error that Windows returns for it.
func Is(err error) bool {
	const accessDenied, sharingViolation, userMappedFile = 5, 32, 1224
	code, _ := errors.AsType[syscall.Errno](err)
	switch code {
	case accessDenied, sharingViolation, userMappedFile:
		if runtime.GOOS == "windows" {
			return true
		}
	}
	return errors.Is(err, Err)
}
