package acl

import (
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// File holds the access rules and reloads them when their file changes.
type File struct {
	path string

	mu      sync.Mutex
	current *Rules
	checked time.Time // when the file was last checked
	changed time.Time // the modification time of the loaded file
	size    int64
	loads   int64 // since startup

	text        []byte // of current
	fingerprint string // of current; empty until it is needed
	unsaved     bool   // current was adopted, and the file lacks it
}

// checkInterval is the interval between checks of the file.
const checkInterval = time.Second

// maxFile bounds the bytes of the file. An account takes a few hundred.
const maxFile = 16 << 20

// Open reads the rules. An error names the file and the line.
func Open(file string) (*File, error) {
	f := &File{path: file}
	return f, f.read()
}

func (f *File) read() error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	r, text, err := f.parseFile()
	if err != nil {
		return err
	}
	f.use(r, text)
	f.changed, f.size, f.unsaved = info.ModTime(), info.Size(), false
	return nil
}

func (f *File) use(r *Rules, text []byte) {
	f.current, f.text, f.fingerprint = r, text, ""
	f.loads++
}

// parseFile returns the rules in the file, and its text.
func (f *File) parseFile() (r *Rules, text []byte, err error) {
	if text, err = safefile.ReadFile(f.path, maxFile); err != nil {
		return nil, nil, err
	}
	r, err = Parse(string(text))
	if err == nil && f.current != nil {
		err = refuseNewUnknown(f.current, r)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", f.path, err)
	}
	return r, text, nil
}

// refuseNewUnknown keeps a typing error from locking out running clients. The unknown rights that are in force may stay,
// or the file that the broker has started with could not be changed.
func refuseNewUnknown(inForce, next *Rules) error {
	old := map[UnknownRight]bool{}
	for _, u := range inForce.Unknown {
		u.Line = 0
		old[u] = true
	}
	for _, u := range next.Unknown {
		if !old[UnknownRight{AccessKey: u.AccessKey, Field: u.Field, Text: u.Text}] {
			return fmt.Errorf("line %d: %s: %w", u.Line, u.Field, unknownRightsError{u.Text})
		}
	}
	return nil
}

// Unknown returns the unknown rights of the rules in force.
func (f *File) Unknown() []UnknownRight {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current.Unknown
}

// Rules returns the current rules. If the file cannot be read, it returns the previous rules and the error.
func (f *File) Rules(now time.Time) (*Rules, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.checked) < checkInterval {
		return f.current, nil
	}
	f.checked = now
	err := f.reload()
	return f.current, err
}

// Reload reads the file now, if it has changed. After an error, the previous rules stay.
func (f *File) Reload() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reload()
}

// reload is Reload for a caller that holds mu.
func (f *File) reload() error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	if info.ModTime().Equal(f.changed) && info.Size() == f.size {
		return nil
	}
	return f.read()
}

// Version identifies the rules in force.
type Version struct {
	Path    string
	Changed time.Time // the file's modification time
	Loads   int64     // since startup
}

// Version returns the version of the loaded rules.
func (f *File) Version() Version {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Version{f.path, f.changed, f.loads}
}
