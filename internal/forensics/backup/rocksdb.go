package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
)

// errDatabaseChanged means that RocksDB flushed or compacted while its files were being opened.
var errDatabaseChanged = errors.New("the RocksDB database keeps changing; try again, or stop the broker")

func isDatabaseFile(e snapshot.Entry) bool { return e.Info.Mode().IsRegular() && rocksdb.Owns(e.Name) }

// copyDatabase copies the files of a RocksDB database in dir as they are at one moment. It returns the other entries.
func (s *source) copyDatabase(dir string, entries []snapshot.Entry, copyFile func(string, *snapshot.File) error) ([]snapshot.Entry, error) {
	if !slices.ContainsFunc(entries, func(e snapshot.Entry) bool { return read.IsRocksDB([]storefs.Entry{{Name: e.Name, Info: e.Info}}) }) {
		return entries, nil
	}
	if _, err := s.dir.OpenDatabase(dir); err != nil && s.out.Clean {
		s.report(finding.Finding{
			Kind: finding.NotRead, Severity: finding.Warning, File: dir,
			Text: "the RocksDB database is copied, but cannot be read: " + err.Error(),
		})
	}
	const attempts = 10
	for range attempts {
		if err := s.tryCopyDatabase(dir, copyFile); !errors.Is(err, errDatabaseChanged) {
			return slices.DeleteFunc(entries, isDatabaseFile), err
		}
	}
	return nil, fmt.Errorf("%s: %w", dir, errDatabaseChanged)
}

// tryCopyDatabase opens all files before it copies any, because an open file survives its deletion.
func (s *source) tryCopyDatabase(dir string, copyFile func(string, *snapshot.File) error) error {
	before, err := s.List(dir)
	if err != nil {
		return err
	}
	files := make(map[string]*snapshot.File)
	for _, e := range before {
		if !isDatabaseFile(e) {
			continue
		}
		f, err := s.Open(path.Join(dir, e.Name))
		if errors.Is(err, fs.ErrNotExist) {
			return errDatabaseChanged
		}
		if err != nil {
			return err
		}
		defer f.Close()
		files[path.Join(dir, e.Name)] = f
	}
	after, err := s.List(dir)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(before, after, func(a, b snapshot.Entry) bool {
		manifestChanged := strings.HasPrefix(a.Name, "MANIFEST-") && a.Info.Size() != b.Info.Size()
		return a.Name == b.Name && !manifestChanged
	}) {
		return errDatabaseChanged
	}
	for name, f := range files {
		if err := copyFile(name, f); err != nil {
			return err
		}
	}
	return nil
}
