package jobdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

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
	for range 4 { // the depth of consumequeue/TOPIC/QUEUE/FILE
		path = filepath.Join(path, "..")
		candidates = append(candidates, path)
	}
	for _, dir := range candidates {
		if exists(filepath.Join(dir, recovery.CommitLogDir)) {
			return fmt.Errorf("%w\n%s: %s", err, hint, dir)
		}
	}
	return err
}
