package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/rocksdb"
)

// errDatabaseChanged means that RocksDB flushed or compacted while its files were being opened.
var errDatabaseChanged = errors.New("the RocksDB database keeps changing; try again, or stop the broker")

func isDatabaseFile(e entry) bool { return e.info.Mode().IsRegular() && rocksdb.Owns(e.name) }

// copyDatabase copies the files of the RocksDB database in dir as they are at one moment.
func (s *snapshotter) copyDatabase(dir string) error {
	if _, err := s.dir.openDatabase(dir); err != nil && s.out.Clean {
		s.report(Finding{Kind: NotRead, Severity: Warning, File: dir, Text: "the RocksDB database is copied, but cannot be read: " + err.Error()})
	}
	const attempts = 10
	for range attempts {
		if err := s.tryCopyDatabase(dir); !errors.Is(err, errDatabaseChanged) {
			return err
		}
	}
	return fmt.Errorf("%s: %w", dir, errDatabaseChanged)
}

// tryCopyDatabase opens all files before it copies any, because an open file survives its deletion.
func (s *snapshotter) tryCopyDatabase(dir string) error {
	before, err := s.dir.list(dir)
	if err != nil {
		return err
	}
	files := make(map[string]*file)
	for _, e := range before {
		if !isDatabaseFile(e) {
			continue
		}
		f, err := s.dir.open(path.Join(dir, e.name))
		if errors.Is(err, fs.ErrNotExist) {
			return errDatabaseChanged
		}
		if err != nil {
			return err
		}
		defer f.close()
		files[path.Join(dir, e.name)] = f
	}
	after, err := s.dir.list(dir)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(before, after, func(a, b entry) bool {
		return a.name == b.name && (!strings.HasPrefix(a.name, "MANIFEST-") || a.info.Size() == b.info.Size())
	}) {
		return errDatabaseChanged
	}
	for name, f := range files {
		if _, err := s.copyBytes(name, f, f.size, f.size); err != nil {
			return err
		}
	}
	return nil
}
