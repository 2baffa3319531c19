package repair

import (
	"fmt"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// writer is another process that has a store file open or mapped for writing. The zero value means none.
type writer struct {
	pid  int    // -1: a hidden process of another user
	name string // of the program, "" if not known
	own  bool   // no other process writes, but this one does
}

// InUse returns the id of another process that has store files open or mapped for writing. It returns 0 if there is
// none, and -1 if the process is hidden. See also [CheckUnused].
func InUse(dir string) (int, error) {
	w, _, err := findWriter(dir, nil)
	return w.pid, err
}

// IsRunning reports whether any process writes to the store, also this one. sure is as in [CheckUnused].
func IsRunning(dir string) (running, sure bool) {
	w, sure, err := findWriter(dir, nil)
	return w.pid != 0 || w.own, sure && err == nil
}

// CheckUnused returns an error that matches [mappedfile.ErrLocked] if another process has store files open or mapped
// for writing. Call it before writing: RocketMQ 3.1 takes no lock, and later versions lock only after mapping the
// files. logs names commit log directories outside the store. sure is false if the system may hide such a process.
func CheckUnused(dir string, logs ...string) (sure bool, err error) {
	w, sure, err := findWriter(dir, logs)
	switch {
	case err != nil || w.pid == 0:
		return sure, err
	case w.pid < 0:
		return true, fmt.Errorf("%s: %w: a process of another user writes to its files; stop the broker first", dir, mappedfile.ErrLocked)
	}
	return true, fmt.Errorf("%s: %w: process %d (%s) writes to its files; stop it first", dir, mappedfile.ErrLocked, w.pid, w.name)
}
