// Package folders decides which topics can have a folder of their own. The default file systems of macOS and Windows ignore letter
// case, and Windows forbids some names. The package asks the directory, because any system can mount another's file system.
package folders

import (
	"errors"
	"io/fs"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// FS is the part of a file layer that a [Registry] needs. Only [Registry.Reserve] writes.
type FS interface {
	ReadDir(name string) ([]fs.DirEntry, error)
	MkdirAll(name string, perm fs.FileMode) error
	SyncDir(name string) error
}

// The answers of a directory.
const (
	unknown int32 = iota
	no
	yes
)

// Registry gives each folder of a directory to the first topic that asks for it. It is safe for concurrent use. Where letter case
// counts, it keeps no names.
type Registry struct {
	fsys FS
	dir  string

	unreachable []string

	ignoresCase atomic.Int32 // stored under mu
	allowsAll   atomic.Bool  // the directory has accepted a name that Windows forbids

	mu       sync.Mutex
	owners   map[string]string // by Fold of the topic
	reserved map[string]bool   // has every owner; true if its folder is durable
}

// New returns the registry of the folder dir in a store. entries is the content of that folder, which may be missing.
func New(fsys FS, dir string, entries []fs.DirEntry) *Registry {
	r := &Registry{fsys: fsys, dir: dir, owners: map[string]string{}, reserved: map[string]bool{}}
	if i := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() && otherCase(e.Name()) != e.Name() }); i >= 0 {
		if name := entries[i].Name(); has(entries, otherCase(name)) {
			r.ignoresCase.Store(no)
		} else {
			_ = r.lookUpOtherCase(path.Join(dir, name)) // the first claim tries again
		}
	}
	for _, e := range entries {
		if r.ignoresCase.Load() != no && e.IsDir() {
			r.add(e.Name())
		}
		if e.IsDir() && Forbidden(fsys, e.Name()) != nil {
			r.unreachable = append(r.unreachable, e.Name())
		}
	}
	return r
}

// Unreachable returns the folders that the directory lists but cannot open, because another system has given them forbidden names.
func (r *Registry) Unreachable() []string { return r.unreachable }

// Open is [New] that lists the folder itself.
func Open(fsys FS, dir string) *Registry {
	entries, _ := fsys.ReadDir(dir) // the code that needs the files reports an error
	return New(fsys, dir, entries)
}

func has(entries []fs.DirEntry, name string) bool {
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
}

func (r *Registry) add(topic string) {
	topic = strings.Clone(topic)
	r.owners[Fold(topic)], r.reserved[topic] = topic, false
}

// IgnoresCase reports whether the directory is known to ignore letter case.
func (r *Registry) IgnoresCase() (bool, error) {
	var err error
	if r.ignoresCase.Load() == unknown {
		r.mu.Lock()
		defer r.mu.Unlock()
		err = r.learnCase()
	}
	return r.ignoresCase.Load() == yes, err
}

// TakesAnyName reports whether the directory is known to give every topic its own folder, as is usual on Linux.
func (r *Registry) TakesAnyName() bool {
	ignoresCase, err := r.IgnoresCase()
	return err == nil && !ignoresCase && r.checkAllowed("NUL") == nil
}

// learnCase leaves the answer unknown while the store has no folder to look up.
func (r *Registry) learnCase() error {
	for _, dir := range [...]string{r.dir, layout.Config} {
		if r.ignoresCase.Load() != unknown {
			break
		}
		if _, err := r.fsys.ReadDir(dir); err == nil {
			return r.lookUpOtherCase(dir)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// lookUpOtherCase asks for an existing folder by another spelling.
func (r *Registry) lookUpOtherCase(dir string) error {
	switch _, err := r.fsys.ReadDir(otherCase(dir)); {
	case err == nil:
		r.ignoresCase.Store(yes)
	case errors.Is(err, fs.ErrNotExist):
		r.ignoresCase.Store(no)
	default:
		return err
	}
	return nil
}

// Forbidden returns an [*Error] if no folder of a file layer can have a name, and otherwise nil.
func Forbidden(fsys FS, name string) error {
	if refusal, ok := errors.AsType[*Error]((&Registry{fsys: fsys}).checkAllowed(name)); ok {
		return refusal
	}
	return nil
}

// checkAllowed refuses a name that Windows forbids, if the directory has that rule.
func (r *Registry) checkAllowed(topic string) error {
	why := ForbiddenOnWindows(topic)
	if why == "" || r.allowsAll.Load() {
		return nil
	}
	const invalidName = syscall.Errno(123)
	// The topic itself would not do, because Windows takes some forbidden names for a device or for another file.
	switch _, err := r.fsys.ReadDir("a|b?"); {
	case err == nil, errors.Is(err, fs.ErrNotExist):
		r.allowsAll.Store(true)
		return nil
	case errors.Is(err, fs.ErrInvalid), errors.Is(err, syscall.EINVAL), runtime.GOOS == "windows" && errors.Is(err, invalidName):
		return &Error{Topic: strings.Clone(topic), Why: why}
	default:
		return err
	}
}

// Claim gives a topic its folder for the life of the registry, or returns an [*Error]. Any other error is a failed read.
// It does not allocate for a topic that it has accepted before.
func (r *Registry) Claim(topic string) error {
	if err := r.checkAllowed(topic); err != nil || r.ignoresCase.Load() == no {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, owns := r.reserved[topic]; owns {
		return nil
	}
	if err := r.learnCase(); err != nil {
		return err
	}
	if r.ignoresCase.Load() == yes {
		if err := r.checkFree(topic); err != nil {
			return err
		}
	}
	r.add(topic)
	return nil
}

// checkFree refuses a topic whose folder belongs to another.
func (r *Registry) checkFree(topic string) error {
	if twin, taken := r.owners[Fold(topic)]; taken {
		return &Error{Topic: strings.Clone(topic), Twin: twin}
	}
	if IsASCII(topic) {
		return nil
	}
	if _, err := r.fsys.ReadDir(path.Join(r.dir, topic)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if entries, err := r.fsys.ReadDir(r.dir); err != nil || has(entries, topic) {
		return err
	}
	return &Error{Topic: strings.Clone(topic), Why: "another topic has the same letters in another Unicode form"}
}

// Reserve is Claim that outlasts a restart, for a topic whose first message comes later. Where another topic could take the folder,
// it creates the folder durably.
func (r *Registry) Reserve(topic string) error {
	if err := r.Claim(topic); err != nil || r.ignoresCase.Load() == no {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reserved[topic] {
		return nil
	}
	if err := r.fsys.MkdirAll(path.Join(r.dir, topic), 0o750); err != nil {
		return err
	}
	err := r.fsys.SyncDir(r.dir)
	if err == nil {
		err = r.fsys.SyncDir(path.Dir(r.dir))
	}
	r.reserved[strings.Clone(topic)] = err == nil
	return err
}
