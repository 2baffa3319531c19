package consumer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/text/textfile"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// A broadcast consumer keeps these files in <directory>/<client id>/<group>, as Java does. The backup is the previous
// version.
const (
	localOffsetsFile   = "offsets.json"
	localOffsetsBackup = "offsets.json.bak"
	localOffsetsPerm   = 0o640
)

// maxLocalOffsets limits the size of an offset file, in bytes.
const maxLocalOffsets = 64 << 20

// localOffsets keeps the offsets of a broadcast consumer in a file.
type localOffsets struct{ dir string }

// newLocalOffsets locates the offsets of a client and group in dir, by default ~/.rocketmq_offsets. It rejects names that
// would escape dir.
func newLocalOffsets(dir, clientID, group string) (*localOffsets, error) {
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, err
		}
		dir = filepath.Join(home, ".rocketmq_offsets")
	}
	for _, name := range []string{clientID, group} {
		if name == "" || name == "." || name == ".." || strings.ContainsAny(name, `/\`+"\x00") {
			return nil, fmt.Errorf("%q is not a valid folder name for broadcast offsets", name)
		}
	}
	return &localOffsets{filepath.Join(dir, clientID, group)}, nil
}

// load reads the offset file, or the backup if the file is missing, empty or damaged, or finally the file other, if it exists.
// A new consumer has none of them.
func (l *localOffsets) load(other string) (map[Queue]int64, error) {
	var errs []error
	for _, name := range []string{filepath.Join(l.dir, localOffsetsFile), filepath.Join(l.dir, localOffsetsBackup), other} {
		offsets, err := l.read(name)
		if err == nil {
			return offsets, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return map[Queue]int64{}, errors.Join(errs...)
}

func (l *localOffsets) read(name string) (map[Queue]int64, error) {
	b, err := textfile.Read(name, maxLocalOffsets)
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(string(b)) == "" {
		return nil, fmt.Errorf("%s: the file is empty", name)
	}
	offsets, err := route.ParseOffsets(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return offsets, nil
}

// save replaces the offset file atomically and keeps the previous version as the backup.
func (l *localOffsets) save(offsets map[Queue]int64) error {
	if err := volume.MkdirAll(l.dir, 0o750); err != nil {
		return err
	}
	name := filepath.Join(l.dir, localOffsetsFile)
	old, err := safefile.ReadFile(name, maxLocalOffsets)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, safefile.ErrTooLarge) { // too large counts as damaged
		return err
	}
	b := route.AppendOffsets(nil, offsets)
	if slices.Equal(old, b) {
		return nil
	}
	if len(b) > maxLocalOffsets { // read would refuse it
		return fmt.Errorf("%s was not changed: %d bytes for %d queues, at most %d can be read again", name, len(b), len(offsets), maxLocalOffsets)
	}
	if len(old) > 0 {
		if _, err := route.ParseOffsets(old); err == nil { // a damaged file must not replace a good backup
			if err := safefile.WriteFile(filepath.Join(l.dir, localOffsetsBackup), old, localOffsetsPerm); err != nil {
				return err
			}
		}
	}
	return safefile.WriteFile(name, b, localOffsetsPerm)
}
