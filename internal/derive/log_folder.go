package derive

import (
	"strconv"
	"strings"
)

// IsNumberedLogFolder reports whether a name such as commitlog2 suggests a further directory of the log. A large number is
// more likely the date of a backup.
func IsNumberedLogFolder(name string) bool {
	suffix, ok := strings.CutPrefix(name, CommitLogDir)
	n, err := strconv.Atoi(strings.TrimLeft(suffix, "-_"))
	return ok && err == nil && n < 64
}
