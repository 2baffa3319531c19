// Package forensics is the folder of the packages that read a store directory without changing it. They identify the store, list its
// content, find damage and explain why a message did not arrive. The reading verbs of storectl call them, and so does package inspect.
//
// Package read opens a directory. Each other job is a function of that result, such as check.Run or find.InLog. The readers take
// no lock, and share only the codecs with the engine. So they read DLedger, RocksDB and damaged stores, and check the engine independently.
//
// Damage is reported as a finding, and reading continues after it. An error from an iterator means that something could not be
// read at all. The caller may continue after an error too.
//
// Reading needs a few MiB per open file and a few hundred bytes per file and queue, even if the files are damaged. Functions that
// need more say so. The tests in this folder cover all packages beneath it.
package forensics

import "github.com/rocketstore/rocketstore/internal/forensics/read"

// Handle is the underlying type of inspect.Dir. It keeps the readers' fields and methods out of that API.
type Handle struct{ dir *read.Dir }

// NewHandle returns the handle of an opened directory.
func NewHandle(d *read.Dir) *Handle { return &Handle{d} }

// Dir returns the opened directory.
func (h *Handle) Dir() *read.Dir { return h.dir }
