package tiered

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Options say where tiered storage is. The zero value looks inside the store.
type Options struct {
	Dir string        // tieredStoreFilePath, or the folder of a cluster or broker in it
	FS  mappedfile.FS // if set, the content of Dir, which is then only a name
}

// Notice is something unusual that opening has found. Its file is as [Dir.Show] returns it.
type Notice = compactlog.Notice

// Dir is the tiered storage of one store.
type Dir struct {
	store, fsys mappedfile.FS
	closer      io.Closer
	outside     string // Options.Dir
	root        string
	listed      listing
	current     bool // the metadata is neither missing, damaged nor a backup

	names, leftover []Name
	queues          map[Name]*lazy[*Queue]
	indexes         lazy[indexSet]
	notices         []Notice
	floors          floors
}

// lazy keeps the first successful result of a function. A network disk may fail only for a while.
type lazy[T any] struct {
	mu    sync.Mutex
	done  bool
	value T
}

func (l *lazy[T]) get(load func() (T, error)) (_ T, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.done {
		l.value, err = load()
		l.done = err == nil
	}
	return l.value, err
}

// Open finds the tiered storage of a store. It returns nil and no error for a store without any. If the folder is missing,
// belongs to another store or is one of several, the error is a [*NotFoundError].
func Open(store mappedfile.FS, o Options) (_ *Dir, err error) {
	d := &Dir{store: store, fsys: cmp.Or(o.FS, store), outside: o.Dir, queues: map[Name]*lazy[*Queue]{}}
	if o.Dir != "" && o.FS == nil {
		if d.fsys, err = mappedfile.OpenDir(o.Dir, &mappedfile.DirOptions{ReadOnly: true}); err != nil {
			return nil, &NotFoundError{Reason: err.Error()}
		}
		d.closer, _ = d.fsys.(io.Closer)
	}
	candidates := d.candidates()
	if d.Inside() && len(candidates) == 0 && !HasSigns(store) {
		return nil, nil
	}
	if err := d.load(candidates); err != nil {
		_ = d.Close() // nothing was written
		return nil, err
	}
	return d, nil
}

func (d *Dir) load(candidates []string) error {
	m, problem := loadMetadata(d.store)
	d.current = problem == nil
	if problem != nil {
		d.notices = append(d.notices, Notice{File: MetadataFile, Text: fmt.Sprintf(
			"cannot be read (%v); all files of tiered storage count, but RocketMQ knows only those that it or its backup lists", problem)})
	}
	if err := d.choose(candidates, m); err != nil || d.root == "" {
		return err
	}
	names, err := queuesIn(d.fsys, d.root)
	if err != nil {
		return fmt.Errorf("tiered storage %s: %w", d.Show(d.root), err)
	}
	if d.current {
		names = append(names, d.listed.queues()...)
	}
	slices.SortFunc(names, Name.Compare)
	for _, n := range slices.Compact(names) {
		if err := d.addQueue(n); err != nil {
			return err
		}
	}
	return d.floors.load(d.store)
}

func (d *Dir) addQueue(n Name) error {
	known := d.listed[folder{n, Records}] != nil
	if !known || !d.current {
		if files, _, err := d.list(d.root, folder{n, Records}); len(files) == 0 {
			return err // a deleted topic leaves its empty folders
		}
	}
	d.queues[n] = new(lazy[*Queue])
	if known || !d.current {
		d.names = append(d.names, n)
		return nil
	}
	d.leftover = append(d.leftover, n)
	d.notices = append(d.notices, Notice{
		File: d.Show(path.Join(d.root, n.String())),
		Text: "is not served, because " + MetadataFile + " does not list it: the topic was deleted, or is newer than this store",
	})
	return nil
}

// FS returns the file layer that holds the files: the store's or the named folder's.
func (d *Dir) FS() mappedfile.FS { return d.fsys }

// Inside reports whether the folder was found inside the store, rather than named.
func (d *Dir) Inside() bool { return d.outside == "" }

// Root returns the broker's folder in [Dir.FS]. It is "" if nothing was uploaded, and "." if the folder itself was named.
func (d *Dir) Root() string { return d.root }

// Show turns a path in [Dir.FS] into one for people.
func (d *Dir) Show(name string) string {
	if d.Inside() {
		return name
	}
	return filepath.Join(d.outside, name)
}

// Queues lists the queues in sorted order. Some may be empty.
func (d *Dir) Queues() []Name { return d.names }

// Has reports whether a queue is one of [Dir.Queues].
func (d *Dir) Has(n Name) bool {
	_, ok := slices.BinarySearchFunc(d.names, n, Name.Compare)
	return ok
}

// Leftover lists the queues that have files, but that RocketMQ does not know. They can be opened, but must not be served.
func (d *Dir) Leftover() []Name { return d.leftover }

// Notices returns what is unusual about the whole. Each queue has its own notices.
func (d *Dir) Notices() []Notice { return d.notices }

// Open returns a queue, which needs no closing. The error for an unknown queue matches [fs.ErrNotExist].
func (d *Dir) Open(n Name) (*Queue, error) {
	if d.queues[n] == nil {
		return nil, fmt.Errorf("tiered storage, queue %s: %w", n, fs.ErrNotExist)
	}
	return d.queues[n].get(func() (*Queue, error) { return openQueue(d, n) })
}

// Close releases a named folder. d may be nil.
func (d *Dir) Close() error {
	if d == nil || d.closer == nil {
		return nil
	}
	return d.closer.Close()
}

// list returns the files of a folder that are not empty, sorted by position, and notices about other names.
func (d *Dir) list(root string, f folder) (files []File, notices []Notice, err error) {
	dir := path.Join(root, f.String(), string(f.kind))
	entries, err := d.fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("list %s: %w", d.Show(dir), err)
	}
	for _, e := range entries {
		file, ok := ParsePath(path.Join(dir, e.Name()))
		if !ok || e.IsDir() {
			notices = append(notices, Notice{File: d.Show(file.Path), Text: "is not a file of tiered storage, and is ignored"})
			continue
		}
		if file.Size, err = safefile.Size(d.fsys, file.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, nil, fmt.Errorf("%s: %w", d.Show(file.Path), err)
		}
		if file.Size > 0 {
			files = append(files, file)
		}
	}
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Start, b.Start) })
	return files, notices, nil
}

// listChecked is like list, but also records the bytes that are missing between the files, or that the metadata lists.
func (d *Dir) listChecked(f folder, effect string) ([]File, []Notice, error) {
	files, notices, err := d.list(d.root, f)
	at, end := int64(maxStart), int64(0)
	if l := d.listed[f]; d.current && len(l) > 0 {
		at, end = l[0].start, d.listed.end(f)
	}
	last := at
	for _, file := range append(slices.Clip(files), File{Start: end}) {
		if file.Start > at {
			if !slices.ContainsFunc(d.listed[f], func(l listed) bool { return l.start == last && l.start+l.size > at }) {
				last = at // the file before is whole
			}
			notices = append(notices, Notice{
				File: d.Show(path.Join(d.root, f.String(), string(f.kind), FileName(last))), Loss: f.kind == Records,
				Text: fmt.Sprintf("the bytes from position %d to %d are missing; %s", at, file.Start, effect),
			})
		}
		last, at = file.Start, file.End()
	}
	return files, notices, err
}
