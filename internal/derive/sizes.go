package derive

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Size is the length in bytes of the files of one kind, and one such file. It is zero if there is no file.
type Size struct {
	Bytes int64
	File  string
	Alone bool // no other file has that length, so it may be one that was cut short
}

// Or returns the size to use, given the size in the store's note. The note wins if there is no file, or if the only
// file is shorter and so was cut.
func (s Size) Or(noted int64) int64 {
	if s.Bytes == 0 || s.Alone && s.Bytes < noted {
		return noted
	}
	return s.Bytes
}

// segmentFile is one file with a segment's name.
type segmentFile struct {
	name          string // path
	start, length int64
}

func segmentFiles(fsys mappedfile.FS, dir string) ([]segmentFile, error) {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var files []segmentFile
	for _, e := range entries {
		start, ok := mappedfile.ParseSegmentName(e.Name())
		if !ok || !e.Type().IsRegular() {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted meanwhile by a live broker
		}
		if err != nil {
			return nil, err
		}
		files = append(files, segmentFile{path.Join(dir, e.Name()), start, info.Size()})
	}
	return files, nil
}

// segmentSize infers the segment size of a directory. It prefers a length that fits the file names, then the most
// common length.
func segmentSize(fsys mappedfile.FS, dir string) (Size, error) {
	files, err := segmentFiles(fsys, dir)
	if err != nil {
		return Size{}, err
	}
	return commonSize(files), nil
}

func commonSize(files []segmentFile) Size {
	count := make(map[int64]int)
	for _, f := range files {
		if f.length > 0 {
			count[f.length]++
		}
	}
	fits := func(size int64) int {
		for _, f := range files {
			if f.start%size != 0 {
				return 0
			}
		}
		return 1
	}
	sizes := slices.SortedFunc(maps.Keys(count), func(a, b int64) int {
		return cmp.Or(cmp.Compare(fits(b), fits(a)), cmp.Compare(count[b], count[a]), cmp.Compare(b, a))
	})
	if len(sizes) == 0 {
		return Size{}
	}
	for _, f := range files {
		if f.length == sizes[0] {
			return Size{f.length, f.name, count[f.length] == 1}
		}
	}
	return Size{}
}

// queueSize infers the size of consume queue files from the first queues that have any.
func queueSize(fsys mappedfile.FS) (Size, error) {
	const enough = 16 // files
	var files []segmentFile
	topics, err := fsys.ReadDir(QueueDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Size{}, err
	}
	for _, t := range topics {
		if !t.IsDir() || !fs.ValidPath(t.Name()) { // no topic has such a name, and io/fs cannot list it
			continue
		}
		ids, err := fsys.ReadDir(path.Join(QueueDir, t.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Size{}, err
		}
		for _, i := range ids {
			if !i.IsDir() {
				continue
			}
			more, err := segmentFiles(fsys, path.Join(QueueDir, t.Name(), i.Name()))
			if err != nil {
				return Size{}, err
			}
			if files = append(files, more...); len(files) >= enough {
				return commonSize(files), nil
			}
		}
	}
	return commonSize(files), nil
}
