package derive

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// IsNumberedLogFolder reports whether a name such as commitlog2 suggests a further directory of the log. A large number is
// more likely the date of a backup.
func IsNumberedLogFolder(name string) bool {
	suffix, ok := strings.CutPrefix(name, CommitLogDir)
	n, err := strconv.Atoi(strings.TrimLeft(suffix, "-_"))
	return ok && err == nil && n < 64
}

// RenamedSegment returns the start of the segment that a file such as NAME.bak or NAME.gz is named after.
func RenamedSegment(file string) (start int64, ok bool) {
	name := path.Base(file)
	if len(name) <= mappedfile.NameLength {
		return 0, false
	}
	return mappedfile.ParseSegmentName(name[:mappedfile.NameLength])
}

// Bounds of the search for a misplaced log.
const (
	maxLogSearchDepth   = 8
	maxLogSearchFolders = 10_000
	maxLogSearchFiles   = 8 // of one folder
)

// findMisplacedLogs returns the folders in a store, other than commitlog, whose segments begin with records. Each element lists
// the folders that form one log together. Folders that repeat a segment are copies, and each is an element of its own.
func findMisplacedLogs(fsys mappedfile.FS) [][]string {
	// The last two hold records too, but never the log.
	skip := []string{QueueDir, ExtensionDir, BatchQueueDir, path.Dir(StateTableDir), layout.Compaction, layout.LostAndFound, layout.OwnLostAndFound}
	var found [][]string
	var folders []os.FileInfo
	starts, disjoint := make(map[int64]bool), true
	todo := []string{"."}
	for i := 0; i < min(len(todo), maxLogSearchFolders); i++ {
		dir := todo[i]
		entries, _ := fsys.ReadDir(dir) // this is only a hint, so unreadable folders are passed over
		for _, e := range entries {
			name := path.Join(dir, e.Name())
			mayBeFolder := e.IsDir() || e.Type() == fs.ModeSymlink
			if mayBeFolder && !slices.Contains(skip, name) && strings.Count(name, "/") < maxLogSearchDepth {
				todo = append(todo, name)
			}
		}
		files, _ := segmentFiles(fsys, dir)
		first := slices.IndexFunc(files[:min(len(files), maxLogSearchFiles)], func(f Segment) bool { return beginsWithRecord(fsys, f) })
		if dir == CommitLogDir || first < 0 {
			continue
		}
		info := infoOf(entries, path.Base(files[first].File))
		if slices.ContainsFunc(folders, func(seen os.FileInfo) bool { return os.SameFile(seen, info) }) {
			continue // reached again through a link
		}
		found, folders = append(found, []string{dir}), append(folders, info)
		for _, f := range files {
			disjoint = disjoint && !starts[f.Start]
			starts[f.Start] = true
		}
	}
	if disjoint && len(found) > 1 {
		return [][]string{slices.Concat(found...)}
	}
	return found
}

func infoOf(entries []fs.DirEntry, name string) fs.FileInfo {
	for _, e := range entries {
		if e.Name() == name {
			info, _ := fileinfo.Identified(e) // nil equals no file
			return info
		}
	}
	return nil
}

func beginsWithRecord(fsys mappedfile.FS, f Segment) bool {
	b, _ := safefile.ReadPrefix(fsys, f.File, commitlog.BlankSize)
	return BeginsRecord(b)
}

// BeginsRecord reports whether bytes begin with a size and the magic number of a record.
func BeginsRecord(b []byte) bool {
	if len(b) < commitlog.BlankSize {
		return false
	}
	magic := binary.BigEndian.Uint32(b[4:])
	return magic == commitlog.MagicV1 || magic == commitlog.MagicV2
}

// maxLogHints limits the copies of a log that a message names.
const maxLogHints = 4

// MisplacedLogHint returns a text that starts with "; " and names the folders that look like the log, each with the advice of use.
// Without such folders it returns otherwise.
func MisplacedLogHint(fsys mappedfile.FS, use func(folders []string) remedy.Phrase, otherwise *remedy.Text) *remedy.Text {
	logs := findMisplacedLogs(fsys)
	if len(logs) == 0 {
		return otherwise
	}
	hint := remedy.Textf("")
	for _, folders := range logs[:min(len(logs), maxLogHints)] {
		what := "the folder " + folders[0] + " looks"
		switch {
		case len(folders) > 1:
			what = "the folders " + strings.Join(folders, ", ") + " look"
		case folders[0] == ".":
			what = "the store directory itself looks"
		}
		todo := use(folders)
		if strings.ContainsFunc(what, func(c rune) bool { return c == '\'' || !unicode.IsPrint(c) }) || slices.Contains(folders, ".") { // not safe in a printed flag
			todo = remedy.Textf("move the segments into %s", CommitLogDir)
		}
		hint = remedy.Textf("%v; %s like the log: %v", hint, what, todo)
	}
	return hint
}

// AddLog is the advice of [MisplacedLogHint] for a command that can be repeated.
func AddLog(folders []string) remedy.Phrase { return remedy.AddLog(folders) }

// OpenWithLogDirs is the advice of [MisplacedLogHint] for an opening that was refused.
func OpenWithLogDirs(folders []string) remedy.Phrase {
	return remedy.Textf("%v to use it", remedy.Reopen{LogFolders: folders})
}
