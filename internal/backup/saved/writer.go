package saved

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"hash"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// maxInline is the longest part that lies in the state itself, in bytes.
const maxInline = 32 << 10

// Writer is the snapshot.Target that makes a state. It takes one file at a time, and keeps one large part in memory.
type Writer struct {
	store   func(content []byte) (object string, err error)
	files   map[string]entry
	earlier map[string]entry
	buffer  []byte
}

type entry struct {
	File
	digest  string // of the content that matters
	version string // see snapshot.Keeper
}

// NewWriter returns a writer that passes large parts to store, which must not keep their bytes. It may reuse the files of an
// earlier writer, unless that is nil.
func NewWriter(earlier *Writer, store func(content []byte) (object string, err error)) *Writer {
	w := &Writer{store: store, files: map[string]entry{}}
	if earlier != nil {
		w.earlier, w.buffer = earlier.files, earlier.buffer
	}
	return w
}

// KeptOf returns an earlier writer that has the kept files of a stored state. A new uploader then need not read them again.
func KeptOf(s *State, fetch Fetch) (*Writer, error) {
	list, err := s.KeptList(fetch)
	if err != nil {
		return nil, err
	}
	w := NewWriter(nil, nil)
	for _, f := range list.Files {
		if stored := s.File(f.Name()); stored.Size == f.Size() {
			w.files[f.Name()] = entry{File: *stored, version: snapshot.KeptVersion(f)}
		}
	}
	return w, nil
}

// Share implements snapshot.Target.
func (w *Writer) Share(string) error { return errors.ErrUnsupported }

// Open implements snapshot.Target. Only queues and the index need it.
func (w *Writer) Open(string) (snapshot.TargetFile, error) { return nil, errors.ErrUnsupported }

// Mkdir implements snapshot.Target.
func (w *Writer) Mkdir(name string) error {
	w.files[name] = entry{Name: name, Folder: true}
	return nil
}

// Remove implements snapshot.Target.
func (w *Writer) Remove(name string) error {
	delete(w.files, name)
	return nil
}

// Create implements snapshot.Target. The file must be written in ascending order.
func (w *Writer) Create(name string, size int64) (snapshot.TargetFile, error) {
	w.buffer = w.buffer[:0]
	return &openFile{writer: w, Name: name, Size: size, digest: sha256.New()}, nil
}

// WriteFile adds or replaces a whole file.
func (w *Writer) WriteFile(name string, content []byte) error {
	f, err := w.Create(name, int64(len(content)))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	return errors.Join(err, f.Close())
}

// Reuse implements snapshot.Keeper.
func (w *Writer) Reuse(name, version string) bool {
	e := w.earlier[name]
	if e.version == version {
		w.files[name] = e
	}
	return e.version == version
}

// Copied implements snapshot.Keeper.
func (w *Writer) Copied(name, version string) error {
	e := w.files[name]
	e.version = version
	w.files[name] = e
	return nil
}

// KeepArchives takes the compaction logs and tiered storage from the earlier writer.
func (w *Writer) KeepArchives() {
	for name, e := range w.earlier {
		if snapshot.InArchives(name) {
			w.files[name] = e
		}
	}
}

// Digest returns a text that changes with the meaning of a file. While RocketMQ rewrites a file, its backup stands for it.
func (w *Writer) Digest(name string) string {
	if backup, ok := w.files[name+layout.Backup]; ok && w.files[name].Size == 0 {
		return backup.digest
	}
	if e := w.files[name]; e.IsKept() { // [KeptOf] knows only the version
		return cmp.Or(e.version, e.digest)
	}
	return w.files[name].digest
}

// State returns the files so far as a state.
func (w *Writer) State(logStart, logEnd, segmentSize int64) *State {
	s := &State{LogStart: logStart, LogEnd: logEnd, SegmentSize: segmentSize}
	counted := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(w.files)) {
		s.Files = append(s.Files, w.files[name].File)
		if !layout.Of(name).Is(layout.Restless) {
			counted[strings.TrimSuffix(name, layout.Backup)] = true
		}
	}
	all := appendNumbers(nil, logStart)
	for _, name := range slices.Sorted(maps.Keys(counted)) {
		all = appendText(appendText(all, name), w.Digest(name))
	}
	s.Digest = sha256.Sum256(all)
	return s
}

// openFile cuts a file at the multiples of maxPart, so that an append changes only its last part.
type openFile struct {
	File
	writer *Writer
	at     int64 // where the writer's buffer begins
	digest hash.Hash
}

func (f *openFile) ReadAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }

func (f *openFile) WriteAt(b []byte, at int64) (int, error) {
	for w, rest := f.writer, b; len(rest) > 0; {
		if at/maxPart != f.at/maxPart {
			if err := f.endPart(); err != nil {
				return 0, err
			}
			f.at = at - at%maxPart
		}
		n := min(int64(len(rest)), f.at+maxPart-at)
		w.buffer = append(append(w.buffer, make([]byte, int(at-f.at)-len(w.buffer))...), rest[:n]...)
		rest, at = rest[n:], at+n
	}
	return len(b), nil
}

// restless matches the members of JSON files that change in an idle store: the counters of saves, and the last checkpoint.
var restless = regexp.MustCompile(`"dataVersion":\s*\{[^{}]*\}|"settled": \d+`)

func (f *openFile) endPart() (err error) {
	data := f.writer.buffer
	f.writer.buffer = data[:0]
	if len(data) == 0 {
		return nil
	}
	p := Part{At: f.at, Length: int64(len(data))}
	isOneOfMany := snapshot.InArchives(f.Name) || strings.HasPrefix(f.Name, layout.KeptPrefix) // each state would repeat them
	if len(data) <= maxInline && !isOneOfMany {
		p.Data = bytes.Clone(data)
	} else {
		p.Object, err = f.writer.store(data)
	}
	if path.Ext(layout.Of(f.Name).Name) == ".json" {
		data = restless.ReplaceAll(data, nil)
	}
	f.digest.Write(appendNumbers(nil, f.at))
	f.digest.Write(data)
	f.Parts = append(f.Parts, p)
	return err
}

func (f *openFile) Close() error {
	err := f.endPart()
	f.writer.files[f.Name] = entry{File: f.File, digest: string(f.digest.Sum(nil))}
	return err
}
