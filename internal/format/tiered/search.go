package tiered

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// IndexFile is an index with its place.
type IndexFile struct {
	Index
	FS   mappedfile.FS // the store's for a local index, else [Dir.FS]
	Path string
	Size int64
	Err  error // damage that makes the whole file useless
}

type indexSet struct {
	files   []IndexFile
	notices []Notice
}

// KeyHash returns the hash under which an index lists a key.
func KeyHash(topic, key string) int32 { return message.AbsHash(index.KeyHash(topic, key)) }

// Indexes lists the uploaded and then the local indexes, with notices about missing ones.
func (d *Dir) Indexes() ([]IndexFile, []Notice, error) {
	set, err := d.indexes.get(d.loadIndexes)
	return set.files, set.notices, err
}

func (d *Dir) loadIndexes() (set indexSet, err error) {
	var uploaded []File
	if d.root != "" {
		if uploaded, set.notices, err = d.listChecked(folder{Name{Topic: indexTopic}, Keys}, "RocketMQ cannot find their keys"); err != nil {
			return set, err
		}
	}
	for _, f := range uploaded {
		set.files = append(set.files, IndexFile{file: d.Show(f.Path), FS: d.fsys, Path: f.Path})
	}
	entries, err := d.store.ReadDir(IndexDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return set, err
	}
	for _, e := range entries {
		if _, err := strconv.ParseUint(e.Name(), 10, 63); err == nil && !e.IsDir() {
			name := path.Join(IndexDir, e.Name())
			set.files = append(set.files, IndexFile{file: name, Local: true, FS: d.store, Path: name})
		}
	}
	for i := range set.files {
		f := &set.files[i]
		f.Err = f.With(func(r mappedfile.File) (err error) {
			if f.Size, err = r.Size(); err == nil {
				f.Index, err = ReadIndex(f.file, r, f.Size, f.Local)
			}
			return err
		})
		if f.Err != nil && !errors.Is(f.Err, mappedfile.ErrCorrupt) {
			return set, f.Err
		}
	}
	return set, nil
}

// With opens the file for the duration of a call.
func (f *IndexFile) With(use func(mappedfile.File) error) error {
	r, err := f.FS.OpenFile(f.Path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // nothing was written
	return use(r)
}

// Search visits the messages of a topic that have a key, as a word of KEYS or as UNIQ_KEY. It goes queue by queue, oldest
// first, within [Queue.Bounds], until visit returns false. Entry.Err is set if the body is damaged.
// If an index is missing or damaged, Search reads the whole topic instead.
func (d *Dir) Search(topic, key string, visit func(*Entry) bool) error {
	positions, indexed, err := d.lookup(KeyHash(topic, key))
	if err != nil {
		return err
	}
	more := true
	match := func(e *Entry) bool {
		more = !hasKey(&e.Record, key) || visit(e)
		return more
	}
	for _, n := range d.names {
		lacksKey := indexed && positions[n.QueueID] == nil
		if !more || n.Topic != topic || lacksKey {
			continue
		}
		q, err := d.Open(n)
		if err != nil {
			return err
		}
		first, end := q.Bounds()
		if indexed {
			err = q.visitAt(positions[n.QueueID], match)
		} else {
			err = q.Scan(first, end, 0, match)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lookup returns the positions for a hash by queue id, if all indexes are readable.
func (d *Dir) lookup(hash int32) (positions map[int32][]int64, ok bool, err error) {
	files, notices, err := d.Indexes()
	if err != nil || len(notices) > 0 || !slices.ContainsFunc(files, func(f IndexFile) bool { return f.Items > 0 }) {
		return nil, false, err
	}
	positions = map[int32][]int64{}
	for _, f := range files {
		if err = f.Err; err == nil {
			err = f.With(func(r mappedfile.File) error {
				return f.Lookup(r, hash, func(i Item) bool {
					positions[i.QueueID] = append(positions[i.QueueID], i.Position)
					return true
				})
			})
		}
		if errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
			return nil, false, nil
		} else if err != nil {
			return nil, false, err
		}
	}
	return positions, true, nil
}

// visitAt visits the messages at some positions, each one once.
func (q *Queue) visitAt(positions []int64, visit func(*Entry) bool) error {
	c := q.cursor()
	defer c.release()
	slices.Sort(positions)
	from, end := q.Bounds()
	for _, position := range positions {
		if e := &c.entry; c.readAt(position) && from <= e.Record.QueueOffset && e.Record.QueueOffset < end && c.load(e.Record.QueueOffset) {
			from = e.Next
			if !visit(e) {
				break
			}
		}
	}
	return c.err
}

func hasKey(r *commitlog.Record, key string) bool {
	found := property(r, message.PropertyUniqueKey) == key
	for word := range strings.SplitSeq(property(r, message.PropertyKeys), " ") {
		found = found || word == key
	}
	return found && key != ""
}
