package read

import (
	"errors"
	"io"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/forensics/bundlefs"
)

// OpenArchive returns a zip or uncompressed tar archive of size bytes as a file system for [Open]. It reads only the
// headers. Uncompressed members allow random access; compressed zip members are read from their start. If the
// archive's root is not a store, the uppermost store in it becomes the root. Several such stores are an error.
//
// It needs a few hundred bytes of memory per member.
func OpenArchive(r io.ReaderAt, size int64) (fs.FS, error) {
	return bundlefs.Open(r, size, func(root fs.FS) bool {
		_, err := Open(root)
		return !errors.Is(err, ErrNoStore)
	})
}
