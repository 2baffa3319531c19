package index

import (
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// nameLength is the number of digits in the name of an index file.
const nameLength = 17

const (
	nameLayout = "20060102150405.000"
	nameDot    = 14 // position of the dot in the layout, which the name omits
)

// fileName returns the name of an index file that is created at t, milliseconds since 1970: yyyyMMddHHmmssSSS in UTC. (Java
// uses the local time.) Times outside the years 0 to 9999 become the nearest time that has a name.
func fileName(t int64) string {
	first, last := time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(9999, 12, 31, 23, 59, 59, 999e6, time.UTC)
	t = min(max(t, first.UnixMilli()), last.UnixMilli())
	s := time.UnixMilli(t).UTC().Format(nameLayout)
	return s[:nameDot] + s[nameDot+1:]
}

// ParseFileName returns the time in an index file's name, as if it were UTC, and false if the name is not valid.
func ParseFileName(name string) (int64, bool) {
	if len(name) != nameLength {
		return 0, false
	}
	for i := range len(name) {
		if name[i] < '0' || name[i] > '9' {
			return 0, false
		}
	}
	t, err := time.Parse(nameLayout, name[:nameDot]+"."+name[nameDot:])
	return t.UnixMilli(), err == nil
}

// nextName returns the name for a new file whose first message was stored at t. It is greater than every existing name.
func nextName(t int64, newest string) (string, error) {
	name := fileName(t)
	if name > newest {
		return name, nil
	}
	was, ok := ParseFileName(newest)
	if name = fileName(was + 1); !ok || name <= newest {
		return "", fmt.Errorf("no name for an index file comes after %q", newest)
	}
	return name, nil
}

// listing is the content of an index directory.
type listing struct {
	names   []string // of index files, oldest first
	foreign []string // all other names
}

// list reads the directory. A missing one is empty.
func list(fsys mappedfile.FS, dir string) (listing, error) {
	var l listing
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return l, volume.UnlessMissing(err)
	}
	for _, e := range entries {
		if _, ok := ParseFileName(e.Name()); ok && e.Type().IsRegular() {
			l.names = append(l.names, e.Name())
		} else {
			l.foreign = append(l.foreign, e.Name())
		}
	}
	return l, nil
}
