package faultfs

import (
	"os"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Fail returns a hook that fails each call with *err while that is not nil.
func Fail(err *error) Hook {
	return func(c Call) error {
		if *err != nil {
			return *err
		}
		return c.Do()
	}
}

// Count returns a hook that adds 1 to n before each call.
func Count(n *atomic.Int64) Hook {
	return func(c Call) error {
		n.Add(1)
		return c.Do()
	}
}

// MountLog puts the folder commitlog on another device: nothing can be renamed into it or out of it.
func MountLog(fsys mappedfile.FS) mappedfile.FS {
	return On(fsys, Rename, func(c Call) error {
		if strings.HasPrefix(c.Name, "commitlog/") != strings.HasPrefix(c.NewName, "commitlog/") {
			return &os.LinkError{Op: "rename", Old: c.Name, New: c.NewName, Err: syscall.EXDEV}
		}
		return c.Do()
	})
}

// Gate blocks calls while it is shut. The zero value is open.
type Gate struct {
	opened atomic.Pointer[chan struct{}] // nil while the gate is open
}

// Shut blocks later calls until Open.
func (g *Gate) Shut() { g.opened.CompareAndSwap(nil, new(make(chan struct{}))) }

// Open releases the blocked calls. It does nothing if the gate is open.
func (g *Gate) Open() {
	if opened := g.opened.Swap(nil); opened != nil {
		close(*opened)
	}
}

// IsShut reports whether Wait would block.
func (g *Gate) IsShut() bool { return g.opened.Load() != nil }

// Wait blocks while the gate is shut.
func (g *Gate) Wait() {
	if opened := g.opened.Load(); opened != nil {
		<-*opened
	}
}

// Pass is a hook that waits for the gate before each call.
func (g *Gate) Pass(c Call) error {
	g.Wait()
	return c.Do()
}

// PassLog is like Pass for the files of the commit log. Calls for other files do not wait.
func (g *Gate) PassLog(c Call) error {
	if !strings.Contains(c.Name, "commitlog") {
		return c.Do()
	}
	return g.Pass(c)
}

// FileLimit is a file layer that allows a limited number of open files. Further opens fail with EMFILE.
type FileLimit struct {
	mappedfile.FS
	Most   atomic.Int64 // the limit, which a test may change
	Open   atomic.Int64 // files that are open now
	Opened atomic.Int64 // successful opens so far
}

// LimitFiles returns a file layer that allows most open files.
func LimitFiles(fsys mappedfile.FS, most int64) *FileLimit {
	l := &FileLimit{}
	l.Most.Store(most)
	l.FS = Wrap(fsys, func(c Call) error {
		switch {
		case c.Op == Open && l.Open.Load() >= l.Most.Load():
			return &os.PathError{Op: "open", Path: c.Name, Err: syscall.EMFILE}
		case c.Op == Close:
			l.Open.Add(-1)
		}
		err := c.Do()
		if c.Op == Open && err == nil {
			l.Open.Add(1)
			l.Opened.Add(1)
		}
		return err
	})
	return l
}
