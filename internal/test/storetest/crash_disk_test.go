package storetest

import (
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
)

// call is one changing operation on its way to the disk.
type call struct {
	op   crashfs.Op
	name string
	n    int    // length of an msync, which a hook may change
	data []byte // of a write, which a hook may replace
	skip bool   // set by a hook: claim success and do nothing
}

// hooked is a file system that passes each changing operation to its hooks first.
type hooked struct {
	mappedfile.FS
	inner   mappedfile.FS
	hooks   []func(*call)
	renamed sync.Map // name at creation -> name now
}

func withHooks(fsys mappedfile.FS, hooks ...func(*call)) *hooked {
	h := &hooked{inner: fsys, hooks: hooks}
	h.FS = faultfs.Wrap(fsys, h.intercept)
	return h
}

func (h *hooked) see(op crashfs.Op, name string, n int, data []byte) *call {
	if now, ok := h.renamed.Load(name); ok {
		name = now.(string)
	}
	c := &call{op: op, name: name, n: n, data: data}
	for _, hook := range h.hooks {
		hook(c)
	}
	return c
}

func (h *hooked) intercept(c faultfs.Call) error {
	switch c.Op {
	case faultfs.Open:
		if c.Flag&os.O_CREATE != 0 {
			h.see(crashfs.OpCreate, c.Name, 0, nil)
			h.renamed.Delete(c.Name)
		}
	case faultfs.ReadDir, faultfs.Read, faultfs.Map, faultfs.Advise, faultfs.Close: // they change nothing
	default:
		seen := h.see(c.Op, c.Name, int(c.N), c.Data)
		if seen.skip || c.Op == faultfs.SyncRange && seen.n <= 0 {
			return nil
		}
		switch c.Op {
		case faultfs.Rename:
			h.renamed.Store(c.Name, c.NewName)
		case faultfs.Write:
			c.Data = seen.data
		case faultfs.SyncRange:
			c.N = int64(seen.n)
		}
	}
	return c.Do()
}

// SyncAll is the method that mappedfile.SyncAll prefers.
func (h *hooked) SyncAll() error {
	if h.see(crashfs.OpSyncAll, ".", 0, nil).skip {
		return nil
	}
	return mappedfile.SyncAll(h.inner)
}

// kind is the role of a goroutine.
type kind int

const (
	foreground kind = iota // the test itself, and the delay service
	ahead                  // preallocates segments and writes staged bytes
	dispatcher
)

// callerKind finds the kind of the calling goroutine in its stack.
func callerKind() kind {
	var pcs [80]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		f, more := frames.Next()
		switch {
		case strings.HasSuffix(f.Function, "mappedfile.(*background).run"):
			return ahead
		case strings.HasSuffix(f.Function, "dispatch.(*Dispatcher).Run"):
			return dispatcher
		}
		if !more {
			return foreground
		}
	}
}

// turns orders the disk operations of the store's goroutines, so that a seed replays exactly. In a synctest bubble, a
// sleep ends only when all other goroutines are idle, and the shortest sleep ends first.
type turns struct {
	dispatcherFirst bool
	staged          bool
}

func (t turns) hook(c *call) {
	switch k := callerKind(); {
	case k == foreground && c.op == crashfs.OpAllocate && strings.HasPrefix(c.name, "commitlog/") && !t.staged:
		// The first append has just woken the preallocating goroutine, and may need the next segment at once.
		time.Sleep(time.Millisecond)
	case k == foreground:
	case (k == dispatcher) == t.dispatcherFirst:
		time.Sleep(time.Nanosecond)
	default:
		time.Sleep(time.Microsecond)
	}
}
