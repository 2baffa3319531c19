package kept

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The list exists before the first kept file, and until the last one is gone. So a file without a list shows damage, and a file
// that the list lacks is the rest of a crash.

const filePerm fs.FileMode = 0o640

// Create makes a new file durable, with the bytes that fill writes. It belongs to the store only after [Shelf.Commit].
// After a failure of either, call [Shelf.Tidy].
func (s *Shelf) Create(fill func(to io.Writer, number int64) error) error {
	if s.List().IsEmpty() {
		if err := safefile.Replace(s.fsys, layout.KeptList, s.List().Encode(), filePerm); err != nil {
			return err
		}
	}
	number := s.next
	s.next++
	f, err := s.fsys.OpenFile(Name(number), os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	if err = fill(&syncingWriter{file: f}, number); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return s.fsys.SyncDir(layout.CommitLog)
}

// syncingWriter writes a file from its start, and syncs it in small parts. One large sync would hold up those of the log.
type syncingWriter struct {
	file            mappedfile.File
	written, synced int64
}

const syncEvery = 1 << 20 // bytes

func (w *syncingWriter) Write(b []byte) (int, error) {
	n, err := w.file.WriteAt(b, w.written)
	w.written += int64(n)
	if err == nil && w.written-w.synced >= syncEvery {
		w.synced, err = w.written, w.file.Sync()
	}
	return n, err
}

// Commit replaces the list durably. [Shelf.Tidy] then deletes the files that it no longer has.
func (s *Shelf) Commit(l *List) error {
	if err := safefile.Replace(s.fsys, layout.KeptList, l.Encode(), filePerm); err != nil {
		return err
	}
	s.use(l)
	return nil
}

// Tidy deletes the files that the stored list does not have, and that list too if it is empty. It returns them, even after an error.
func (s *Shelf) Tidy() (deleted []fs.FileInfo, _ error) {
	clear(s.received)
	entries, err := s.fsys.ReadDir(layout.CommitLog)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !hasAny(entries) {
		return nil, nil
	}
	if err == nil { // a commit that has failed may have replaced the list, but not durably
		err = s.fsys.SyncDir(layout.CommitLog)
	}
	if err != nil {
		return nil, err
	}
	list, err := ReadList(s.fsys)
	if err != nil {
		return nil, err
	}
	s.use(list)
	for _, e := range entries {
		number, isFile := ParseName(e.Name())
		if _, listed := list.places[number]; !isFile || listed {
			continue
		}
		s.next = max(s.next, number+1)
		info, err := e.Info()
		if err == nil {
			err = safefile.Remove(s.fsys, Name(number))
		}
		if err != nil {
			return deleted, err
		}
		deleted = append(deleted, info)
	}
	err = safefile.Remove(s.fsys, layout.KeptList+layout.Partial)
	if err == nil && list.IsEmpty() {
		err = safefile.Remove(s.fsys, layout.KeptList)
	}
	return deleted, err
}

func hasAny(entries []fs.DirEntry) bool {
	for _, e := range entries {
		if layout.IsKept(path.Join(layout.CommitLog, e.Name())) {
			return true
		}
	}
	return false
}
