// Package layout is the one table of the files that a store can have. Copying, checking, identifying and converting use it.
//
// A new file needs a name in names.go, a row in table.go and a row in docs/reference/formats.md. Tests hold the table against that page,
// against the stores of real brokers, and against every file that the simulation creates.
//
// The package imports nothing of this module, so every layer may use it. Paths are relative to the store, with forward slashes.
package layout

import (
	"iter"
	"path"
	"slices"
	"strings"
)

// FormatVersion is the version that every marker states. This release reads it and all lower ones; see docs/reference/formats.md.
const FormatVersion = 9

// File is a row of the table. The zero value describes an unknown file.
type File struct {
	Name   string // a path, or a pattern of path.Match
	Owner  Owner
	Since  string // the dialect of the first line of RocketMQ that has the file; "" for 3.1 and for our own files
	Traits Trait
	Limit  int64  // the most bytes that a file may have if it is read whole; otherwise 0
	What   string // a description for people, if the file is worth a mention
}

// Owner says who uses a file.
type Owner uint8

// The owners.
const (
	RocketMQ Owner = iota // our store neither needs nor updates it
	Both
	Ours // RocketMQ ignores it
)

// Trait is a set of properties of a file.
type Trait uint16

// The traits.
const (
	Folder     Trait = 1 << iota
	Listed           // a folder whose entries have rows of their own
	Cache            // its content derives from other files
	Offsets          // it holds physical offsets, which are wrong once the records move
	Units            // its segments are units in the order of the log
	AppendOnly       // a segment never changes once a later one exists
	Outlives         // it takes over what retention deletes, or says which archive has it
	Rounds           // a round of compaction replaces it
	Member           // it belongs to one member of a broker group
	Transient        // it has meaning only for the process or the directory that it was written in
	Unsent           // the state of a continuous backup lacks it: the log gives it again, or a restore must not have it
	Archive          // it belongs to the compaction logs or to tiered storage, as all files with Rounds do
	Restless         // it may change although the store is idle
)

// Is reports whether the file has all the traits.
func (f File) Is(t Trait) bool { return f.Traits&t == t }

// Known reports whether the file is in the table.
func (f File) Known() bool { return f.Name != "" }

// All yields the rows.
func All() iter.Seq[File] { return slices.Values(table) }

// Of returns the row for a path: its own, that of the file whose sibling it is, or that of the nearest folder around it.
// The sibling [Partial] is also [Transient].
func Of(name string) File {
	if base := path.Base(name); strings.HasPrefix(base, AsidePrefix) {
		nearRoot := strings.Count(name, "/") < 2
		inOwnFolder := path.Base(path.Dir(name)) == base
		if nearRoot || inOwnFolder {
			return row(base)
		}
	}
	if f := row(name); f.Known() {
		return f
	}
	for inner := name; path.Dir(inner) != "." && path.Dir(inner) != "/"; inner = path.Dir(inner) {
		switch f := row(path.Dir(inner)); {
		case f.Is(Listed) && inner == name:
			return sibling(name)
		case f.Is(Listed):
			return File{}
		case f.Is(Folder):
			return f
		}
	}
	return File{}
}

// InState reports whether the state of a continuous backup may hold a path.
func InState(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	if IsKept(name) { // unlike the rest of their folder
		top = name
	}
	return (Of(name).Traits|Of(top).Traits)&(Unsent|Cache|Member|Transient) == 0
}

// Limit returns the most bytes that may be read from a file at once. A file without a limit of its own has [MaxSettings].
func Limit(name string) int64 {
	if f := Of(name); f.Limit > 0 {
		return f.Limit
	}
	return MaxSettings
}

func row(name string) File {
	for i := range table {
		if pattern := table[i].Name; pattern == name {
			return table[i]
		} else if strings.IndexByte(pattern, '*') >= 0 {
			if matches, _ := path.Match(pattern, name); matches { // a test checks the patterns
				return table[i]
			}
		}
	}
	return File{}
}

func sibling(name string) File {
	name, partial := strings.CutSuffix(name, Partial)
	name, _, _ = strings.Cut(name, Unreadable)
	f := row(strings.TrimSuffix(strings.TrimSuffix(name, Backup), Damaged))
	if !f.Known() || f.Is(Folder) {
		return File{}
	}
	if partial {
		f.Traits |= Transient
	}
	return f
}
