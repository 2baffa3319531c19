package golden

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// Blocks returns the bytes of disk that a file or a directory takes. Files may come and go meanwhile.
func Blocks(tb testing.TB, name string) (bytes int64) {
	tb.Helper()
	require.NoError(tb, filepath.Walk(name, func(found string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += fileinfo.Blocks(info)
		} else if found != name && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}))
	return bytes
}
