// Package mapfail explains why a file could not be mapped into memory. The system's own words, "cannot allocate memory" and
// "no such device", point away from the cause.
package mapfail

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Error returns the error for a failed mapping of size bytes of a file. It adds what to change, if that is known.
func Error(file string, size int64, err error) error {
	if e, ok := err.(*fs.PathError); ok && e.Op == "map" { //nolint:errorlint // only an outermost name is repeated
		err = e.Err // a new file still has its temporary name there
	}
	switch {
	case errors.Is(err, syscall.ENODEV):
		err = remedy.Errorf("%w: this file system cannot map files into memory, which a store needs; "+
			"if it is FUSE, mount it without direct_io, or else move the store to a local disk", err)
	case errors.Is(err, syscall.ENOMEM):
		err = remedy.Errorf("%w: %v", err, shortage(size))
	}
	return &fs.PathError{Op: "map", Path: file, Err: err}
}

// Is reports whether err tells of a failed mapping.
func Is(err error) bool {
	e, ok := errors.AsType[*fs.PathError](err)
	return ok && e.Op == "map"
}

// shortage names the limit that a mapping of size bytes has met.
func shortage(size int64) remedy.Phrase {
	used, limit := addressSpace()
	if limit == 0 || used+size <= limit {
		return remedy.Textf("the process has too many mappings or too little address space; "+
			"raise vm.max_map_count or ulimit -v%v", remedy.ForGo(", or lower MaxMapped"))
	}
	const mib = 1 << 20
	return remedy.Textf("the file needs %d MiB of address space, but the process may have %d MiB (ulimit -v %d) and uses %d MiB; "+
		"raise that limit, because mapped files count against it without taking memory, "+
		"or begin a store in a new directory with a smaller %v, %v and %v",
		(size+mib-1)/mib, limit/mib, limit>>10, used/mib, remedy.Option("SegmentSize"), remedy.Option("IndexSlots"), remedy.Option("IndexEntries"))
}
