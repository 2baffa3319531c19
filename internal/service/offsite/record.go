package offsite

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Unnamed stands in the record for a bucket without a URL.
const Unnamed = "(a bucket without a URL)"

// Recorded returns the URLs of the backups with which a store was ever opened.
func Recorded(fsys mappedfile.FS) ([]string, error) {
	b, err := safefile.Read(fsys, layout.Backups, layout.Limit(layout.Backups))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.FieldsFunc(string(b), func(r rune) bool { return r == '\n' || r == '\r' }), err
}

// Record durably adds a URL to those of [Recorded].
func Record(fsys mappedfile.FS, url string) error {
	urls, err := Recorded(fsys)
	if url = cmp.Or(url, Unnamed); err != nil || slices.Contains(urls, url) {
		return err
	}
	return safefile.Replace[mappedfile.File](fsys, layout.Backups, []byte(strings.Join(append(urls, url, ""), "\n")), 0o640)
}
