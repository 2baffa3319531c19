package jobdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/workdir"
	"github.com/rocketstore/rocketstore/recovery"
)

// IsBelow reports whether name is dir or a path inside it.
func IsBelow(name, dir string) bool {
	name, _ = filepath.Abs(name) // after an error the path is empty, and Rel fails
	dir, _ = filepath.Abs(dir)
	rel, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(rel)
}

func absolutePath(name string) string {
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name
}

func exists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}

// WithStoreHint adds the right directory to an error about a path that is inside a store, or just above one. For a
// work directory, it names the unfinished command instead.
func WithStoreHint(path string, err error) error {
	const hint = "give the folder that holds commitlog"
	if errors.Is(err, fs.ErrPermission) || strings.Contains(err.Error(), hint) {
		return err
	}
	if job, ok := workdir.Unfinished(path); ok {
		return fmt.Errorf("%s holds an unfinished %s: repeat that command to complete it", path, job)
	}
	candidates := []string{filepath.Join(path, "store")}
	entries, _ := os.ReadDir(path) // it may be a file
	for _, e := range entries {
		candidates = append(candidates, filepath.Join(path, e.Name()))
	}
	given := path
	for range 4 { // the depth of consumequeue/TOPIC/QUEUE/FILE
		path = filepath.Join(path, "..")
		candidates = append(candidates, path)
	}
	for _, dir := range candidates {
		if exists(filepath.Join(dir, recovery.CommitLogDir)) {
			return fmt.Errorf("%w\n%s: %s", err, hint, dir)
		}
	}
	if beginsWithRecord(given) {
		return fmt.Errorf("%s is one file of a commit log, not a store: %s; put it into a folder of that name, "+
			"under its name of 20 digits, or read it with: storectl carve %s", given, hint, remedy.Quote(given))
	}
	return err
}

// beginsWithRecord reports whether a path names a file that begins as a segment of a commit log does.
func beginsWithRecord(name string) bool {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // read-only
	var head [8]byte
	_, err = io.ReadFull(f, head[:])
	magic := binary.BigEndian.Uint32(head[4:])
	return err == nil && (magic == commitlog.MagicV1 || magic == commitlog.MagicV2)
}
