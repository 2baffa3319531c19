package repair

import (
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// ErrOpened reports that the store changed after a repair. Files derived from the repaired log would not match the
// log that an undo restores.
var ErrOpened = errors.New("the store was changed since this repair, for example by opening it for writing, so queues, index and transactions would " +
	"not match the restored files: undo comes before recover")

// smallFile is the largest file, in bytes, whose content is hashed. It covers the checkpoint and most config files.
const smallFile = 64 << 10

// checkUnchanged returns an error that matches ErrOpened if the store changed after the repair. It ignores file times, so
// it also works on a copy.
func (j *Journal) checkUnchanged(fsys mappedfile.FS) error {
	if j.State != Done {
		return j.checkNotOvertaken(fsys)
	}
	if j.After == "" {
		return nil
	}
	for _, ignores := range []func(string) bool{isUnsynced, isTemporary, func(string) bool { return false }} { // older releases ignored less
		if now, err := fingerprint(fsys, ignores); err != nil || now == j.After {
			return err
		}
	}
	return fmt.Errorf("%s: %w", j.Dir(), ErrOpened)
}

// moveNewerFiles moves newer files into the journal's folder if an undo needs their names.
func (j *Journal) moveNewerFiles(fsys mappedfile.FS) error {
	placed := map[string]bool{} // the undo removes these files itself
	for _, s := range j.Steps {
		placed[s.File] = placed[s.File] || s.Op == Place
	}
	for _, s := range j.Steps {
		if s.Op != Move || placed[s.File] {
			continue
		}
		aside, err := safefile.Exists(fsys, s.To)
		if err != nil {
			return err
		}
		if !aside {
			continue
		}
		if err := rename(fsys, s.File, path.Join(j.Dir(), "later", s.File)); err != nil {
			return err
		}
	}
	return nil
}

// isUnsynced reports whether a power cut may change a file of a stopped store.
func isUnsynced(name string) bool { return isTemporary(name) || name == timerindex.CacheFile }

func isTemporary(name string) bool {
	return strings.HasSuffix(name, ".tmp") || strings.HasPrefix(name, layout.AsidePrefix)
}

// fingerprint hashes the names and lengths of all store files and the content of the small ones. It ignores
// lost+found, the lock, dot files, the index of compacted keys, and the files that the caller names.
func fingerprint(fsys mappedfile.FS, ignores func(name string) bool) (string, error) {
	h := fnv.New128a()
	err := fs.WalkDir(readfs.Of(fsys), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // gone meanwhile
			return nil
		case err != nil || name == ".":
			return err
		case name == layout.LostAndFound, name == layout.OwnLostAndFound, name == recovery.LockFile, name == layout.Reserve, name == compactlog.OwnRoot,
			strings.HasPrefix(e.Name(), "."):
			if e.IsDir() {
				return fs.SkipDir
			}
			return nil
		case !e.Type().IsRegular(), ignores(name):
			return nil
		}
		if err := addFile(h, fsys, name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

func addFile(h io.Writer, fsys mappedfile.FS, name string) error {
	size, err := safefile.Size(fsys, name)
	if err != nil {
		return err
	}
	var content []byte
	if size <= smallFile {
		content, err = safefile.ReadPrefix(fsys, name, size)
	}
	fmt.Fprintf(h, "%q %d\n%s", name, size, content)
	return err
}
