package archive

import (
	"bufio"
	"errors"
	"io"
	"math"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Save durably writes the sound records of a compaction log that keep accepts, from a queue offset on, and counts them.
// Without any it creates no file.
func Save(fsys mappedfile.FS, name string, log *compactlog.Log, from int64, keep func(*compactlog.Entry) bool) (n int, _ error) {
	write := func(w io.Writer) error {
		n = 0
		return log.Scan(from, math.MaxInt64, 0, func(e *compactlog.Entry) bool {
			if e.Err == nil && keep(e) {
				n++
				_, _ = w.Write(e.Raw) // Flush reports it
			}
			return true
		})
	}
	if err := write(io.Discard); err != nil || n == 0 {
		return 0, err
	}
	if err := fsys.MkdirAll(path.Dir(name), 0o750); err != nil {
		return 0, err
	}
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return 0, err
	}
	w := bufio.NewWriter(io.NewOffsetWriter(f, 0))
	err = write(w)
	if err == nil {
		err = w.Flush()
	}
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return n, err
	}
	if err := fsys.SyncDir(path.Dir(name)); err != nil {
		return n, err
	}
	return n, fsys.SyncDir(".")
}
