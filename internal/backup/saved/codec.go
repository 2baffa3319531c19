package saved

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Only a state with kept files has the newer version. v0.5.0 would take it for damaged, and advise an earlier state.
const plainVersion, keptVersion = 1, 2

// The limits of a state.
const (
	maxEntries  = 1 << 20 // files and parts together
	maxName     = 1024    // bytes, as the following ones
	maxPart     = 4 << 20
	maxSegment  = 1 << 40
	maxFileSize = 1 << 40
	maxOffset   = 1 << 62
)

// Encode returns the bytes of a state. Numbers are unsigned varints, and a text follows its length.
//
//	version, LogStart, LogEnd, SegmentSize, Digest and Writer as one text, Previous, 1 for Rewound or else 0
//	for each file, up to the end: Name, 1 for a folder or else 0, Size, the number of parts
//	    for each part: At, Length, Object, and Data if Object is empty
//
// v0.4.0 reads only the digest of that text, so the writer needs no new version.
func (s *State) Encode() []byte {
	version := int64(plainVersion)
	if s.HasKept() {
		version = keptVersion
	}
	b := appendNumbers(nil, version, s.LogStart, s.LogEnd, s.SegmentSize)
	b = appendText(b, string(s.Digest[:])+s.Writer.encode(maxName-len(s.Digest)))
	b = appendNumbers(appendText(b, s.Previous), numberOf(s.Rewound))
	for _, f := range s.Files {
		b = appendNumbers(appendText(b, f.Name), numberOf(f.Folder), f.Size, int64(len(f.Parts)))
		for _, p := range f.Parts {
			b = append(appendText(appendNumbers(b, p.At, p.Length), p.Object), p.Data...)
		}
	}
	return b
}

func numberOf(flag bool) int64 {
	if flag {
		return 1
	}
	return 0
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(appendNumbers(b, int64(len(text))), text...)
}

// Decode parses an unsealed state. The result aliases b. An error is a [*mappedfile.CorruptError], or matches pack.ErrVersion.
func Decode(b []byte) (*State, error) {
	d, s := &decoder{b: b}, new(State)
	if v := d.number("the version", 1, maxOffset); v > keptVersion {
		return nil, fmt.Errorf("%w: the state has version %d; use a newer release", pack.ErrVersion, v)
	}
	s.LogStart = d.number("the start of the log", 0, maxOffset)
	s.LogEnd = d.number("the end of the log", s.LogStart, maxOffset)
	s.SegmentSize = d.number("the segment size", 1, maxSegment)
	signed := d.text()
	digestSize := copy(s.Digest[:], signed)
	s.Writer = decodeAuthor(signed[digestSize:])
	s.Previous, s.Rewound = d.text(), d.number("the flag of a rewound log", 0, 1) == 1
	for last := ""; d.err == nil && d.at < len(b); {
		f := d.file()
		if f.Name <= last {
			d.fail("%q is out of order", f.Name)
		}
		s.Files, last = append(s.Files, f), f.Name
	}
	if d.err != nil {
		return nil, d.err
	}
	return s, nil
}

// decoder keeps its first error, and returns zeros after it.
type decoder struct {
	b       []byte
	at      int
	entries int64
	err     error
}

func (d *decoder) file() File {
	f := File{Name: d.text(), Folder: d.number("the kind of a file", 0, 1) == 1, Size: d.number("the size of a file", 0, maxFileSize)}
	if !validName(f.Name) {
		d.fail("a state cannot hold the file %q", f.Name)
	}
	parts := d.number("the number of parts", 0, f.Size)
	d.entries += 1 + parts
	if d.entries > maxEntries {
		d.fail("more than %d files and parts", maxEntries)
	}
	for end := int64(0); parts > 0 && d.err == nil; parts-- {
		p := Part{At: d.number("the start of a part", end, f.Size)}
		p.Length = d.number("the length of a part", 1, min(maxPart, f.Size-p.At))
		if p.Object = d.text(); p.Object == "" {
			p.Data = d.bytes(p.Length)
		} else if !fs.ValidPath(p.Object) || path.Dir(p.Object) != string(pack.File) {
			d.fail("invalid object name %q", p.Object)
		}
		f.Parts, end = append(f.Parts, p), p.At+p.Length
	}
	return f
}

// validName reports whether a name stays inside a store, and is not one that a restore makes itself or must lack.
func validName(name string) bool {
	portable := fs.ValidPath(name) && !strings.ContainsAny(name, "\\\x00")
	inside := name != "." && filepath.IsLocal(name)
	copiedByOlderRelease := name == layout.Identity // v0.4.0 does not know the file; a restore replaces it
	allowed := layout.InState(name) || copiedByOlderRelease
	return portable && inside && allowed
}

func (d *decoder) number(what string, least, most int64) int64 {
	u, size := binary.Uvarint(d.b[d.at:])
	n := int64(u)
	if size <= 0 {
		d.fail("%s is missing", what)
	} else if n < least || n > most {
		d.fail("%s is %d, want %d to %d", what, u, least, most)
	}
	if d.err != nil {
		return 0
	}
	d.at += size
	return int64(u)
}

func (d *decoder) text() string { return string(d.bytes(d.number("the length of a text", 0, maxName))) }

func (d *decoder) bytes(n int64) []byte {
	rest := d.b[d.at:]
	if n > int64(len(rest)) {
		d.fail("%d bytes are left, want %d", len(rest), n)
		return nil
	}
	d.at += int(n)
	return rest[:n:n]
}

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = &mappedfile.CorruptError{File: "state", Offset: int64(d.at), Err: fmt.Errorf(format, args...)}
	}
}
