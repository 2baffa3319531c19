package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Names of the directories of a store.
const (
	QueueDir = derive.QueueDir

	IndexDir = derive.IndexDir
)

// CheckWritable returns a [*RefusedError] if a store uses a format that this library only reads.
func CheckWritable(id *derive.Identity) error {
	convert := remedy.Textf(", which this library only reads; nothing was changed: make a plain store with %v", remedy.Run("convert", "--to", "NEW"))
	const orMove = ", or move this folder away if the broker no longer uses it"
	switch {
	case id.DLedger != "":
		return refuse(kinds.DLedger, id.DLedger, 0, "the log, or its newest part, is in DLedger format%v"+orMove, convert)
	case id.BatchQueues:
		return &RefusedError{Kind: kinds.BatchQueue, File: derive.BatchQueueDir, Text: "the store has batch queues, which are read but not written; open it read-only"}
	case id.RocksDB: // even beside plain queues, because new messages would be missing from the database
		return refuse(kinds.RocksDB, id.QueueDatabase, 0, "the queues are in a RocksDB database%v", convert)
	case id.RocksDBConfig != "":
		return refuse(kinds.RocksDBConfig, id.RocksDBConfig, 0, "topics, groups and offsets are in a RocksDB database%v"+orMove, convert)
	}
	return nil
}

// CheckPlaces returns a [*mappedfile.CorruptError] if an entry of the store has the wrong type, such as a folder
// named checkpoint. Without this check the error would come halfway through recovery or at Close. files names
// further paths that must be regular files. Symbolic links inside the store are followed, except for index files.
func CheckPlaces(fsys mappedfile.FS, files ...string) error {
	files = append(files, derive.CheckpointFile, layout.Abort, LockFile)
	for _, dir := range []string{".", layout.Config, IndexDir} {
		entries, err := fsys.ReadDir(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if dir == "." && derive.IsLedgerFolder(entries) {
			return derive.ErrLedgerFolder
		}
		for _, e := range entries {
			if err := checkPlace(fsys, path.Join(dir, e.Name()), e.Type(), files); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkPlace(fsys mappedfile.FS, name string, kind fs.FileMode, files []string) error {
	folders := []string{derive.CommitLogDir, QueueDir, IndexDir, layout.Config, path.Dir(derive.StateTableDir), layout.LostAndFound, layout.OwnLostAndFound}
	isFolder := slices.Contains(folders, name)
	isFile := slices.Contains(files, strings.TrimSuffix(strings.TrimSuffix(name, ".bak"), ".tmp")) // config files have these siblings
	dir, base := path.Split(name)
	_, isIndex := index.ParseFileName(base)
	isIndex = isIndex && dir == IndexDir+"/"
	mayBeLink, mustBeRegular := isFolder || isFile, isFile || isIndex
	switch {
	case name == layout.Import:
		return &mappedfile.CorruptError{File: name, Err: derive.ErrImportUnfinished}
	case name == layout.Restore:
		return &mappedfile.CorruptError{File: name, Err: derive.ErrRestoreUnfinished}
	case kind&fs.ModeSymlink != 0 && mayBeLink:
		return checkLink(fsys, name, isFolder)
	case isFolder && !kind.IsDir():
		return &mappedfile.CorruptError{File: name, Err: fmt.Errorf("is not a folder but %s", mappedfile.KindOf(kind))}
	case mustBeRegular && !kind.IsRegular():
		return &mappedfile.CorruptError{File: name, Err: fmt.Errorf("is not a regular file but %s", mappedfile.KindOf(kind))}
	}
	return nil
}

// checkLink checks the target of a symbolic link. The target may not exist yet.
func checkLink(fsys mappedfile.FS, name string, folder bool) (err error) {
	if folder {
		_, err = fsys.ReadDir(name)
	} else {
		_, err = safefile.Exists(fsys, name)
	}
	return volume.UnlessMissing(err)
}
