package resume

import (
	"path/filepath"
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
